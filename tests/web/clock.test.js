import assert from "node:assert/strict";
import { test } from "node:test";

import { Clock, fields, hex, stamp } from "../../python/flocktime/web/flocktime.js";
import { vectors } from "./support.js";

const NOW_MS = Date.UTC(2026, 0);

/** A clock in the state of a row of merge.json, on a device that shows its reading. */
function prepared(row) {
  const [epoch, physicalUs, logical] = [+row.state_epoch, +row.state_physical_us, +row.state_logical];
  let date = physicalUs / 1000;
  const clock = new Clock({ now: () => 0, date: () => date });
  let node;
  if (physicalUs) { // otherwise it is the state of a new clock
    if (row.gate === "shut") clock.update(stamp({ epoch: epoch - 1 }), { trusted: true }); // so that the next line raises the epoch by one
    const before = logical ? { physicalUs, logical: logical - 1 } : { physicalUs: physicalUs - 1 };
    const state = fields(clock.update(stamp({ epoch, ...before }), { trusted: row.gate !== "shut" }));
    assert.deepEqual(state, { epoch, physicalUs, logical, node: state.node }, row.name);
    node = state.node;
  }
  date = +row.reading_us / 1000;
  return { clock, node };
}

const withoutNode = (timestamp) => hex(timestamp).slice(0, 20);

test("each step of the clock is the same as in Python and Rust", (t) => {
  const policies = { max_drift_us: "500000", on_drift: "reject", on_collision: "reject" }; // this clock has only these
  const errors = { drift: "DriftError", epoch: "EpochError", collision: "NodeCollision" };
  const isPolicy = (name) => name.startsWith("max_") || name.startsWith("on_");
  const hasItsPolicies = (row) =>
    Object.keys(row).filter(isPolicy).every((name) => row[name] === (policies[name] ?? null));
  const rows = vectors("merge").filter((row) => row.rule === "tick" || (row.rule === "receive" && hasItsPolicies(row)));
  for (const row of rows) {
    const { clock, node } = prepared(row);
    const step = () => {
      if (row.rule === "tick") return clock.now();
      const sender = row.remote_node === row.node ? node : +row.remote_node;
      const remote = { epoch: +row.remote_epoch, physicalUs: +row.remote_physical_us, logical: +row.remote_logical };
      return clock.update(stamp({ ...remote, node: sender }), { trusted: row.gate === "open" });
    };
    if (row.error) {
      assert.throws(step, { name: errors[row.error] }, row.name);
      assert.equal(withoutNode(clock.now()), withoutNode(prepared(row).clock.now()), "a refusal changes nothing");
    } else {
      const expected = { epoch: +row.epoch, physicalUs: +row.physical_us, logical: +row.logical };
      assert.equal(withoutNode(step()), withoutNode(stamp(expected)), row.name);
    }
  }
  t.diagnostic(`${rows.length} steps`);
});

const HOUR_MS = 3_600_000;

/** A server, and a device with a `clock`. A test moves their times by hand. */
class World {
  constructor(seed) {
    this.random = () => ((seed = (seed * 48271) % 2147483647) - 1) / 2147483646;
    this.server = NOW_MS;
    this.elapsed = this.random() * 1000; // performance.now() of the device, before rounding
    this.date = NOW_MS + HOUR_MS;
    this.rate = 1 + (this.random() - 0.5) * 1e-4;
    this.rounding = [0.1, 1, 16.667, 100][Math.floor(this.random() * 4)]; // as browsers do, the last two for privacy
    this.lie = 0; // how far the next answers are wrong, in ms
    this.clock = new Clock({
      now: () => Math.round(this.elapsed / this.rounding) * this.rounding,
      date: () => Math.floor(this.date),
      fetch: async (_, { headers }) => {
        this.pass(this.random() * 20);
        const reading = Math.floor((this.server + this.lie) * 1000);
        const { physicalUs } = fields(headers.get("flocktime") ?? stamp({})); // which the server merges up to its limit
        const isMerged = physicalUs > reading && physicalUs <= reading + 500_000;
        const flocktime = stamp({ physicalUs: isMerged ? physicalUs : reading, node: 1 });
        this.pass(this.random() * 20);
        return new Response("", { headers: { flocktime } });
      },
    });
  }

  pass(ms) {
    this.server += ms;
    this.date += ms * this.rate;
    this.elapsed += ms * this.rate;
  }

  sleep(ms) {
    this.server += ms;
    this.date += ms;
  }

  /** How far the clock's range for the server's time is wrong: 0 if that time is inside. */
  get error() {
    const { earliest, latest } = this.clock.interval();
    return Math.max(earliest - this.server, this.server - latest, 0);
  }
}

test("the server's time is always in the interval, also after sleep and if the device's clock is set", async () => {
  for (let seed = 1; seed <= 50; seed++) {
    const world = new World(seed);
    const holds = (step) => assert.deepEqual([world.error, world.clock.problem], [0, null], `seed ${seed}, step ${step}`);
    for (let step = 0; step < 30; step++) {
      const choice = world.random();
      if (choice < 0.2) world.sleep(world.random() * 10 * HOUR_MS);
      else if (choice < 0.5) world.pass(world.random() * HOUR_MS);
      else await world.clock.fetch("/");
      holds(step);
      if (choice > 0.8) {
        world.date += (world.random() - 0.5) * HOUR_MS;
        holds(step);
        await world.clock.fetch("/");
        holds(step);
      }
    }
  }
});

test("a response without a new timestamp does not count, and the clock says why", async () => {
  const timestamp = stamp({ physicalUs: NOW_MS * 1000 });
  const answers = {
    "no header": {},
    "from a cache": { flocktime: timestamp, age: "7" },
    "is no timestamp": { flocktime: `${timestamp}, ${timestamp}` },
  };
  for (const [reason, headers] of Object.entries(answers)) {
    const clock = new Clock({ fetch: async () => new Response("", { headers }) });
    await clock.fetch("/");
    assert.match(clock.problem, new RegExp(reason));
    assert.deepEqual([clock.synchronised, clock.interval()], [false, { earliest: -Infinity, latest: Infinity }]);
  }
});

test("a clock that has issued timestamps joins the epoch of its server with the first response", async () => {
  const flocktime = stamp({ epoch: 700, physicalUs: NOW_MS * 1000 });
  const clock = new Clock({ fetch: async () => new Response("", { headers: { flocktime } }) });
  clock.now();
  await clock.fetch("/");
  assert.equal(fields(clock.now()).epoch, 700);
});

test("a request keeps its own headers, and has a timestamp as soon as the server's time is known", async () => {
  const sent = [];
  const flocktime = stamp({ epoch: 3, physicalUs: NOW_MS * 1000 });
  const clock = new Clock({
    fetch: async (_, { headers }) => {
      sent.push(headers);
      return new Response("", { headers: { flocktime } });
    },
  });
  await clock.fetch(new Request("http://localhost/", { headers: { accept: "text/plain" } }));
  await clock.fetch("/", { headers: [["accept", "text/html"]] });
  assert.deepEqual(sent.map((headers) => headers.get("accept")), ["text/plain", "text/html"]);
  assert.equal(sent[0].get("flocktime"), null);
  assert.match(sent[1].get("flocktime"), /^[0-9a-f]{32}$/, "servers of 0.15 read only this form");
  assert.ok(sent[1].get("flocktime") > hex(flocktime));
});

test("one wrong server does not move the clock, and three answers in a row that agree do", async () => {
  const world = new World(1);
  await world.clock.fetch("/");
  for (let answers = 1; answers <= 6; answers++) {
    world.lie = answers % 3 ? HOUR_MS : 0;
    await world.clock.fetch("/");
    assert.match(world.clock.problem ?? "", answers % 3 ? /contradicts earlier ones/ : /^$/);
    assert.equal(world.error, 0);
  }
  const before = world.clock.now();
  world.lie = -HOUR_MS; // for example after the operator has corrected the server's clock
  for (let answers = 1; answers <= 3; answers++) await world.clock.fetch("/");
  assert.equal(world.clock.problem, null);
  assert.ok(Math.abs(world.error - HOUR_MS) < 50);
  assert.ok(world.clock.now() < before, "other clocks would refuse a timestamp that is an hour ahead");
});

test("timestamps from before the first response get their true time and keep their order", async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const world = new World(seed);
    world.date += (world.random() - 0.5) * 100 * HOUR_MS;
    assert.throws(() => world.clock.restamp([]), { name: "NotReady" });
    const [issued, times] = [[], []];
    for (let count = 0; count < 100; count++) {
      if (count % 3) world.pass(world.random() * 1000);
      issued.push(world.clock.now());
      times.push(world.server);
    }
    for (let answers = 0; answers < 5; answers++) await world.clock.fetch("/");
    const corrected = world.clock.restamp([...issued].reverse()).reverse();
    assert.deepEqual([...new Set(corrected)].sort(), corrected, `seed ${seed}`);
    assert.ok(corrected.at(-1) < world.clock.now());
    const { earliest, latest } = world.clock.interval();
    corrected.forEach((timestamp, index) => {
      const error = Math.abs(fields(timestamp).physicalUs / 1000 - times[index]);
      assert.ok(error <= (latest - earliest) / 2 + 5, `seed ${seed}: ${error} ms`);
    });
  }
});

/** The clock of a device that is `skewMs` ahead. Its server has the time `NOW_MS`, and both times stand still. */
function device(skewMs) {
  const flocktime = hex(stamp({ physicalUs: NOW_MS * 1000, node: 1 }));
  const fetch = async () => new Response("", { headers: { flocktime } });
  return new Clock({ fetch, now: () => 0.05, date: () => NOW_MS + skewMs });
}

const errorMs = (timestamp) => Math.abs(fields(timestamp).physicalUs / 1000 - NOW_MS);

test("after a reload, restamp moves only provisional timestamps, and only once", async () => {
  for (const skewMs of [-HOUR_MS, HOUR_MS]) {
    const earlier = device(skewMs);
    const provisional = [earlier.now(), earlier.update(stamp({ node: 1 }))];
    const unmarked = earlier.nowAfter(null);
    await earlier.fetch("/");
    const right = [earlier.now(), earlier.update(stamp({ node: 1 })), stamp({ physicalUs: NOW_MS * 1000, node: 1 })];

    const reloaded = device(skewMs);
    await reloaded.fetch("/");
    const outbox = reloaded.restamp([...provisional, unmarked, ...right]);
    assert.ok(outbox.slice(0, 2).every((timestamp) => errorMs(timestamp) < 1) && outbox[0] < outbox[1], String(outbox));
    assert.deepEqual(outbox.slice(2), [unmarked, ...right]);
    assert.deepEqual(reloaded.restamp(outbox), outbox);
  }
});

test("restamp corrects an outbox that version 0.15 has stored, once, whatever its node id", async () => {
  const clock = device(HOUR_MS);
  await clock.fetch("/");
  const physical = ((NOW_MS + HOUR_MS) * 1000).toString(16);
  for (const node of ["000000000000", "12345678abcd", "ffff5678abcd"]) {
    const outbox = clock.restamp([`0000${physical}000${node}`]);
    assert.ok(errorMs(outbox[0]) < 1, node);
    assert.deepEqual(clock.restamp(outbox), outbox, node);
  }
});

test("on a slow device, nowAfter beats stored timestamps of both forms, and the clock does not merge them", () => {
  const clock = device(-365 * 24 * HOUR_MS);
  const older = stamp({ physicalUs: (NOW_MS + HOUR_MS) * 1000 });
  for (const logical of [0, 4095]) {
    const cached = stamp({ epoch: 2, physicalUs: NOW_MS * 1000, logical, node: 2 ** 48 - 1 });
    const edits = [clock.nowAfter(cached), clock.nowAfter(undefined, hex(cached), null, older), clock.nowAfter(older, cached)];
    assert.ok(edits.every((edit) => edit > cached && errorMs(edit) < 1), String(edits));
    assert.equal(new Set(edits).size, 3);
    assert.ok(clock.nowAfter(edits[0]) > edits[0]);
  }
  assert.ok(clock.now() < stamp({ physicalUs: NOW_MS * 1000 }));
});

test("nowAfter has the clock's time if the stored timestamps are older, and refuses what nothing can follow", () => {
  const clock = device(0);
  const issued = [clock.now(), clock.nowAfter(), clock.nowAfter(stamp({ physicalUs: 7 })), clock.now()];
  assert.deepEqual([...new Set(issued)].sort(), issued);
  for (const stored of ["", "noon", NOW_MS, new Date(NOW_MS), [issued[0]], "f".repeat(32)]) {
    assert.throws(() => clock.nowAfter(stored), { name: "InvalidTimestamp" }, String(stored));
  }
});

test("a clock merges its own provisional timestamps in both forms, and its timestamps compare with Python's JSON", () => {
  const clock = device(0);
  const issued = [clock.now()];
  issued.push(clock.update(issued[0]));
  issued.push(clock.update(hex(issued[1])));
  assert.deepEqual([...new Set(issued)].sort(), issued);
  assert.ok(issued[0] > "00000_2025-12-31T23:59:59.999999Z_0000_00000000002a");
  assert.ok(issued[2] < "00000_2026-01-01T00:00:00.000001Z_0000_00000000002a");
});

test("a new clock joins an epoch up to 1,440, and a later epoch only if the sender is trusted", () => {
  const clock = device(0);
  assert.throws(() => clock.update(stamp({ epoch: 1441 })), { name: "EpochError" });
  assert.equal(fields(clock.update(stamp({ epoch: 1440 }))).epoch, 1440);
  assert.equal(fields(clock.update(stamp({ epoch: 1441 }))).epoch, 1441, "joining starts no pause");
  assert.equal(fields(device(0).update(stamp({ epoch: 65535 }), { trusted: true })).epoch, 65535);
});

test("requests to servers whose clocks differ within the drift limit keep their order", async () => {
  for (let seed = 1; seed <= 50; seed++) {
    const world = new World(seed);
    for (let step = 0, previous = ""; step < 40; step++) {
      world.lie = world.random() < 0.5 ? 0 : 450;
      const saved = (await world.clock.fetch("/")).headers.get("flocktime");
      assert.ok(saved >= previous && world.clock.now() > saved, `seed ${seed}, step ${step}`);
      assert.equal(world.clock.problem, null);
      previous = saved;
      world.pass(world.random() * 500);
    }
  }
});

test("a fresh event is merged after idle hours, and an event from the future is not", async () => {
  const world = new World(1);
  await world.clock.fetch("/");
  world.pass(8 * HOUR_MS);
  const at = (ahead) => stamp({ physicalUs: Math.floor((world.server + ahead) * 1000), node: 1 });
  assert.ok(world.clock.update(at(0)) > at(0));
  assert.throws(() => world.clock.update(at(60_000)), { name: "DriftError" });
});

test("a date or a number does not become the zero timestamp", () => {
  for (const value of [new Date(NOW_MS), NOW_MS, BigInt(NOW_MS), true, null, undefined, [], { physical_us: 1 }]) {
    assert.throws(() => stamp(value), { name: "InvalidTimestamp", message: /physicalUs: date/ });
  }
  assert.equal(hex(stamp({})), "0".repeat(32));
});
