// The devices, the network and the checks of test_histories.py, which serves the requests that this program prints.
// Arguments: the first seed, and the number of histories. The last line of the output is the result.
import { createInterface } from "node:readline";
import { setImmediate as settled } from "node:timers/promises";
import { fields, stamp } from "./flocktime.js";
import { EMPTY, openStore } from "./store.js";

const SECOND = 1000;
const MINUTE = 60 * SECOND;
const DAY = 86_400 * SECOND;
const YEAR = 365 * DAY;
const SKEWS = [0, 300, 2 * SECOND, 5 * MINUTE, DAY, YEAR];
const PAUSES = [0, 1, 50, 50, SECOND, SECOND, MINUTE, 10 * MINUTE, DAY];
const KEYS = ["a", "b", "__proto__"];
const UNSTORABLE = ["\0", "\ud800"];
const DRIFT_LIMIT_MS = 500;
const SERVER_SKEW_MS = 200;

const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const violations = {};
const counts = {};
let time;
let tab; // the tab whose code is running

const count = (name, amount = 1) => (counts[name] = (counts[name] ?? 0) + amount);
Date.now = () => Math.floor(time + tab.device.skew);
performance.now = () => time - tab.opened;

/** What storage.js provides in a browser. */
function storageOf(device) {
  return {
    read: async () => structuredClone(device.state),
    async update(change) {
      change(device.state);
      return structuredClone(device.state);
    },
  };
}

async function history(seed) {
  let state = (seed % 2147483646) + 1;
  const random = () => (state = (state * 48271) % 2147483647) / 2147483647;
  const pick = (list) => list[Math.floor(random() * list.length)];
  const take = (list) => list.splice(Math.floor(random() * list.length), 1)[0];
  const skew = () => pick(SKEWS) * pick([1, -1]);
  const check = (holds, promise) => holds || (violations[promise] ??= seed);
  Math.random = random;

  const edits = []; // An edit's value begins with its index here.
  const arrived = new Set();
  const requests = [];
  const responses = [];
  const served = [];
  let epoch = 0;
  let server = { cells: {}, receipts: [] };
  const cellOf = (key) => new Map(Object.entries(server.cells)).get(key);

  globalThis.fetch = (_, { headers, body }) =>
    new Promise((resolve, reject) => requests.push({ tab, headers: Object.fromEntries(headers), body, resolve, reject }));

  async function ask(order) {
    console.log(JSON.stringify({ ...order, user: `user${seed}`, us: Math.round(time * 1000) }));
    return JSON.parse((await lines.next()).value);
  }

  const restart = () => ask({ do: "start", epoch, skewUs: pick([0, 1000, -1000]) * SERVER_SKEW_MS });

  async function open(device, index) {
    tab = { device, opened: time };
    device.tabs[index] = tab;
    tab.store = await openStore("/sync", storageOf(device));
  }

  async function newDevice(saved) {
    const device = { skew: skew(), online: true, tabs: [], state: structuredClone(saved) };
    await open(device, 0);
    await open(device, 1);
    return device;
  }

  /** The value of a new edit, whose author sees the value `shown`. */
  function record(key, shown, isValid = true) {
    const seen = new Set();
    if (shown !== undefined) {
      const id = parseInt(shown);
      for (const each of [id, ...edits[id].seen]) seen.add(each);
    }
    count("edits");
    return String(edits.push({ key, seen, isValid }) - 1);
  }

  async function serve({ headers, body }) {
    const before = server;
    const ids = JSON.parse(body).edits.map((edit) => parseInt(edit?.value)).filter((id) => edits[id]?.isValid);
    const isRetry = ids.every((id) => arrived.has(id));
    server = await ask({ do: "post", headers, body });
    for (const id of ids) arrived.add(id);

    check(server.status === 200, "the server accepts each upload");
    check(!isRetry || JSON.stringify(before.cells) === JSON.stringify(server.cells), "a retry changes nothing");
    check(server.epoch === epoch, "the server's epoch stays");
    check(server.aheadMs <= DRIFT_LIMIT_MS, "the server's clock stays within the drift limit");
    for (const { value, at } of Object.values(server.cells)) {
      const isFuture = fields(at).physicalUs / 1000 > time + SERVER_SKEW_MS + DRIFT_LIMIT_MS + 1;
      check(!isFuture && fields(at).epoch <= epoch, "nothing beyond the drift limit is stored");
      check(edits[parseInt(value)].isValid, "no invalid edit is stored");
      check(![...arrived].some((id) => edits[id].seen.has(+value)), "no edit loses to an edit that it has seen");
    }
    for (const { key, sent } of server.receipts) check(sent > cellOf(key).at, "no needless receipt is kept");

    const kept = new Set(server.receipts.map(({ series }) => series));
    count("pruned receipts", before.receipts.filter(({ series }) => !kept.has(series)).length);
    count("requests");
    if (isRetry && ids.length > 0) count("repeated uploads");
    if (server.status === 200 && JSON.parse(server.body).more) count("full pages");
    return server;
  }

  async function respond({ request, answer }, isLost) {
    tab = request.tab;
    if (!tab.device.tabs.includes(tab)) return; // The page was closed.
    if (isLost || !tab.device.online) request.reject(new Error("lost"));
    else request.resolve({ ok: answer.status === 200, headers: new Headers(answer.headers), json: async () => JSON.parse(answer.body) });
    await settled();
  }

  async function beginSync() {
    tab.store.sync().catch((error) => check(error.message === "lost", `sync does not throw ${error}`));
    await settled();
  }

  async function completeSync() {
    const waiting = requests.length;
    await beginSync();
    for (let round = 0; requests.length > waiting; round++) {
      const request = requests.pop();
      if (round === 100) return check(false, "a sync ends");
      time += 10;
      const answer = await serve(request);
      served.push(request);
      time += 10;
      await respond({ request, answer }, false);
    }
  }

  async function edit() {
    const key = pick(KEYS);
    await tab.store.set(key, record(key, await tab.store.get(key)));
  }

  async function editUnstorably() {
    const key = pick([...KEYS, "long".repeat(1000), ...UNSTORABLE]);
    const suffix = KEYS.includes(key) ? pick(UNSTORABLE) : "";
    await tab.store.set(key, record(key, await tab.store.get(key), false) + suffix);
  }

  async function sendNonsense() {
    const physicalUs = pick([0, Math.round((time + YEAR) * 1000), 2 ** 52 - 1]);
    const at = stamp({ epoch: pick([0, epoch, epoch + 1, 7, 65535]), physicalUs, node: edits.length });
    const key = pick(KEYS);
    const junk = pick([null, 7, {}, { key, value: "x", at: "\ud800", series: at }]);
    const body = JSON.stringify({ since: 0, edits: [junk, { key, value: record(key), at, series: at }] });
    served.push({ body, headers: { "content-type": "application/json", flocktime: pick(["f".repeat(32), at, "?"]) } });
    await serve(served.at(-1));
  }

  async function deliverRequest() {
    const request = take(requests);
    responses.push({ request, answer: await serve(request) });
    served.push(request);
  }

  async function advanceEpoch() {
    epoch += 1;
    await restart();
  }

  async function clearStorage() {
    await completeSync(); // Otherwise, the user would discard edits.
    reported.push(...tab.device.state.rejected);
    tab.device.state = structuredClone(EMPTY);
  }

  time = Date.UTC(2027, 0, 9);
  await restart();
  const reported = [];
  const devices = [await newDevice(EMPTY), await newDevice(EMPTY), await newDevice(EMPTY)];
  const always = () => true;
  const isOnline = () => tab.device.online;
  // Each action has a name, a weight, a condition and an effect.
  const actions = [
    ["valid edits", 30, always, edit],
    ["unstorable edits", 3, always, editUnstorably],
    ["complete syncs", 6, isOnline, completeSync],
    ["overlapping syncs", 10, isOnline, beginSync],
    ["delayed requests", 11, () => requests.length > 0, deliverRequest],
    ["delayed responses", 6, () => responses.length > 0, () => respond(take(responses), false)],
    ["lost responses", 3, () => responses.length > 0, () => respond(take(responses), true)],
    ["replayed requests", 5, () => served.length > 0, () => serve(pick(served))],
    ["network changes", 7, always, () => (tab.device.online = !tab.device.online)],
    ["reloads", 7, always, () => open(tab.device, tab.device.tabs.indexOf(tab))],
    ["restarts", 2, always, restart],
    ["new epochs", 1, () => seed % 2 === 1, advanceEpoch],
    ["changed clocks", 3, always, () => (tab.device.skew = skew())],
    ["nonsense", 2, always, sendNonsense],
    ["copied storage", 2, () => devices.length < 5, async () => devices.push(await newDevice(tab.device.state))],
    ["cleared storage", 1, isOnline, clearStorage],
    ["idle years", 1, () => time < Date.UTC(2035, 0), () => (time += YEAR)],
  ];
  const weighted = actions.flatMap((action) => Array(action[1]).fill(action));
  for (const [name] of actions) count(name, 0);

  for (let step = 0; step < 100; step++) {
    time += random() * pick(PAUSES);
    tab = pick(pick(devices).tabs);
    const [name, , isPossible, act] = pick(weighted);
    if (!isPossible()) continue;
    count(name);
    await act();
  }

  for (const device of [...devices, ...devices]) {
    device.online = true;
    tab = device.tabs[0];
    await completeSync();
  }
  for (const device of devices) {
    reported.push(...device.state.rejected);
    check(device.state.outbox.length === 0, "each outbox is emptied");
    for (const key of KEYS) check((await device.tabs[1].store.get(key)) === cellOf(key)?.value, "all clients converge");
  }
  const rejected = new Set(reported.map(({ value }) => parseInt(value)));
  for (const [id, { isValid }] of edits.entries()) {
    check(arrived.has(id) === isValid, "each valid edit arrives");
    check(rejected.has(id) !== isValid, "the user learns of exactly the rejected edits");
  }
  count("remaining receipts", server.receipts.length);
  time += 2 * YEAR;
  for (const _ of [1, 2, 3]) await serve(pick(served));
}

const [first, histories] = process.argv.slice(2).map(Number);
for (let seed = first; seed < first + histories; seed++) await history(seed);
console.log(JSON.stringify({ do: "end", violations, counts }));
process.stdin.destroy();
