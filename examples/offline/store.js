// Values that a user can edit offline. `cells` is the server's state, and `outbox` contains the unconfirmed edits.
import { Clock } from "./flocktime.js";

const BATCH_SIZE = 25;
const MAX_LENGTH = 10_000; // With this limit, an upload stays below 1 MB, which proxies accept.

export const EMPTY = { cells: new Map(), outbox: [], rejected: [], since: 0, offset: 0 };

export async function openStore(url, storage) {
  const { offset } = await storage.read(); // corrects the device's clock until the first response
  const clock = new Clock({ date: () => Date.now() + offset });

  async function get(key) {
    const { cells, outbox } = await storage.read();
    const latest = outbox.findLast((edit) => edit.key === key) ?? cells.get(key);
    return latest?.value;
  }

  async function set(key, value) {
    const { length } = JSON.stringify([key, value]);
    if (length > MAX_LENGTH) throw new RangeError(`Shorten this edit from ${length} to ${MAX_LENGTH} characters.`);
    await storage.update(({ cells, outbox }) => {
      const previous = outbox.findLast((edit) => edit.key === key);
      const at = clock.nowAfter(cells.get(key)?.at, previous?.at);
      outbox.push({ key, value, at, series: previous?.series ?? at });
    });
  }

  async function sync() {
    const { outbox, since } = await storage.read();
    const edits = outbox.slice(0, BATCH_SIZE);
    const headers = { "content-type": "application/json" };
    const response = await clock.fetch(url, { method: "POST", headers, body: JSON.stringify({ edits, since }) });
    if (!response.ok) throw new Error(`${url} responded with status ${response.status}`);
    const { cells, more, errors } = await response.json();
    const next = cells.at(-1)?.position ?? since;
    const state = await storage.update((state) => {
      if (clock.synchronised) state.offset = clock.interval().earliest - Date.now();
      if (state.since !== since) return; // Another call was faster, so this response may be stale.
      for (const cell of cells) state.cells.set(cell.key, cell);
      state.since = next;
      if (more) return; // An edit stays in the outbox until its cell has been downloaded.
      for (const [index, edit] of edits.entries()) {
        if (state.outbox[0]?.at !== edit.at) continue; // Another call has confirmed this edit.
        state.outbox.shift();
        if (errors[index]) state.rejected.push({ ...edit, error: errors[index] });
      }
    });
    if (more || state.since < next || state.outbox.length > 0) await sync();
  }

  return { get, set, sync };
}
