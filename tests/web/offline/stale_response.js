// Two syncs overlap, and the response with the older value arrives last. Prints the value that the device then shows.
import { stamp } from "./flocktime.js";
import { EMPTY, openStore } from "./store.js";

const state = structuredClone(EMPTY);
const storage = {
  read: async () => structuredClone(state),
  async update(change) {
    change(state);
    return state;
  },
};

function responseWith(value, position) {
  const cell = { key: "title", value, position, at: stamp({ physicalUs: position }) };
  return Response.json({ cells: [cell], more: false, errors: {} });
}

const delayed = Promise.withResolvers();
const responses = [delayed.promise, responseWith("new", 2)];
globalThis.fetch = async () => responses.shift();

const store = await openStore("/sync", storage);
const slowSync = store.sync();
await store.sync();
delayed.resolve(responseWith("old", 1));
await slowSync;
console.log(await store.get("title"));
