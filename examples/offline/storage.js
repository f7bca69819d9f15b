// One value in IndexedDB. Each update is a transaction, so tabs cannot overwrite each other's changes.

function finished(request) {
  return new Promise((resolve, reject) => {
    request.onsuccess = request.oncomplete = () => resolve(request.result);
    request.onerror = request.onabort = (event) => reject(event.target.error);
  });
}

export async function openStorage(name, initial) {
  const opening = indexedDB.open(name);
  opening.onupgradeneeded = () => opening.result.createObjectStore("state").put(initial, "state");
  const database = await finished(opening);
  return {
    read: () => finished(database.transaction("state").objectStore("state").get("state")),

    /** Let a synchronous function change the value in place. Returns the value after the commit. */
    async update(change) {
      const table = database.transaction("state", "readwrite").objectStore("state");
      const state = await finished(table.get("state"));
      change(state);
      table.put(state, "state");
      await finished(table.transaction);
      return state;
    },
  };
}
