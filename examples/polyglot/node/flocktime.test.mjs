// The test vectors, and the behaviour of the middleware on real connections. Run it with `node --test`.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, get } from "node:http";
import { test } from "node:test";
import * as flocktime from "./flocktime.mjs";

const { Clock, InvalidTimestamp, Refused, Timestamp, logFields, middleware, wrapFetch } = flocktime;
const NOW_US = 1_767_225_600_000_000;
const DAY_US = 86_400_000_000;

function vectors(name) {
  const rows = JSON.parse(readFileSync(new URL(`../../../tests/vectors/${name}`, import.meta.url), "utf8"));
  assert.ok(rows.length > 0);
  return rows;
}

function stateOf(row, prefix = "") {
  const field = (name) => Number(row[prefix + name]);
  return { epoch: field("epoch"), physicalUs: field("physical_us"), logical: field("logical") };
}

/** A clock whose time moves only if the test changes `time.elapsedMs`. */
function manualClock() {
  const time = { elapsedMs: 0, wallUs: () => NOW_US + time.elapsedMs * 1000, monotonicMs: () => time.elapsedMs };
  const warnings = [];
  return { clock: new Clock({ time, warn: (message) => warnings.push(message) }), time, warnings };
}

const ahead = (epoch, offsetUs, node = 7) => new Timestamp({ epoch, physicalUs: NOW_US + offsetUs, logical: 0 }, node);

async function serve(t, clock, handler) {
  const stamp = middleware(clock);
  const server = createServer((request, response) => stamp(request, response, () => handler(request, response)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

function applyRule(row) {
  const own = new Timestamp(stateOf(row, "state_"), Number(row.node));
  const reading = Number(row.reading_us);
  if (row.rule !== "receive") {
    const rule = { tick: flocktime.tick, advance_epoch: flocktime.advanceEpoch, reset: flocktime.reset }[row.rule];
    return { state: rule(own, reading), counted: null };
  }
  const remote = new Timestamp(stateOf(row, "remote_"), Number(row.remote_node));
  const maxDriftUs = Number(row.max_drift_us ?? Infinity);
  const policy = { maxDriftUs, onDrift: row.on_drift, onCollision: row.on_collision };
  return flocktime.receive(own, remote, reading, row.gate, policy);
}

test("each rule gives the state or the error of its row", () => {
  for (const row of vectors("merge.json")) {
    if (row.error === null) {
      assert.deepEqual(applyRule(row), { state: stateOf(row), counted: row.counted }, row.name);
      continue;
    }
    const details = {
      drift: { offsetUs: Number(row.offset_us), limitUs: Number(row.limit_us) },
      epoch: { why: row.why, proposed: Number(row.proposed) },
    };
    assert.throws(() => applyRule(row), { kind: row.error, ...details[row.error] }, row.name);
  }
});

test("each timestamp is written as in its row, and is read back", () => {
  for (const row of vectors("timestamps.json")) {
    const stamp = new Timestamp(stateOf(row), Number(row.node));
    assert.deepEqual([stamp.toHex(), String(stamp), JSON.stringify(stamp)], [row.hex, row.str, row.json]);
    assert.deepEqual([Timestamp.fromHex(row.hex), Timestamp.parse(row.str)], [stamp, stamp]);
  }
});

test("timestamps compare like their ranks", () => {
  const rows = vectors("ordering.json");
  for (const a of rows) {
    for (const b of rows) {
      assert.equal(Timestamp.compare(Timestamp.fromHex(a.hex), Timestamp.parse(b.str)), Math.sign(a.rank - b.rank));
    }
  }
});

test("each invalid input of the two forms is refused", () => {
  for (const [decoder, parse] of Object.entries({ from_hex: Timestamp.fromHex, from_str: Timestamp.parse })) {
    const rows = vectors("invalid.json").filter((row) => row.decoder === decoder);
    assert.ok(rows.length > 0);
    for (const row of rows) assert.throws(() => parse(row.input), InvalidTimestamp, row.name);
  }
});

test("a running clock follows a distant epoch by one step a minute, and refuses until it has arrived", () => {
  const { clock, time } = manualClock();
  clock.now();
  for (const epoch of [1, 2]) {
    for (const waitMs of [59_999, 1]) {
      assert.throws(() => clock.update(ahead(3, 0)), Refused);
      assert.equal(clock.now().epoch, epoch);
      time.elapsedMs += waitMs;
    }
  }
  assert.equal(clock.update(ahead(3, 0)).epoch, 3);
});

test("only a plausible timestamp of another node makes a clock catch up", () => {
  const cases = [
    [() => ahead(1440, 0), 1],
    [() => ahead(1441, 0), 0],
    [() => ahead(2, -DAY_US), 1],
    [() => ahead(2, -DAY_US - 1), 0],
    [() => ahead(2, 500_001), 0],
    [(node) => ahead(2, 0, node), 0],
  ];
  for (const [remote, epoch] of cases) {
    const { clock } = manualClock();
    assert.throws(() => clock.update(remote(clock.now().node)), Refused);
    assert.equal(clock.now().epoch, epoch, String(remote));
  }
});

test("a new clock accepts an epoch up to 1,440, and that does not shut its gate", () => {
  const { clock } = manualClock();
  assert.throws(() => clock.update(ahead(1441, 0)), { kind: "epoch" });
  for (const epoch of [1440, 1441]) assert.equal(clock.update(ahead(epoch, 0)).epoch, epoch);
});

test("both ways to recover return to the host's time, and a reset changes the node id", () => {
  const { clock } = manualClock();
  const { node } = clock.update(ahead(0, 400_000));
  assert.deepEqual({ ...clock.advanceEpoch() }, { epoch: 1, physicalUs: NOW_US, logical: 1, node });
  clock.update(ahead(1, 400_000));
  assert.equal(clock.reset().physicalUs, NOW_US);
  assert.notEqual(clock.now().node, node);
});

test("however a handler responds, the client's clock ends up after the handler's work", async (t) => {
  const old = ahead(0, 0).toHex();
  const ways = [
    (response) => response.setHeader("other", "1, 2").end(),
    (response) => response.setHeader("other", "1, 2").setHeader("flocktime", old).writeHead(204).end(),
    (response) => response.setHeader("other", "1, 2").flushHeaders(),
    (response) => response.setHeader("flocktime", old).writeHead(200, { other: "1, 2", Flocktime: old }).end(),
    (response) => response.writeHead(200, "Fine", ["other", "1", "Flocktime", old, "other", "2"]).end(),
    (response) => response.writeHead(200, [["other", "1, 2"], ["flocktime", old]]).end(),
  ];
  for (const respond of ways) {
    const [server, client] = [manualClock().clock, manualClock().clock];
    const events = [client.update(ahead(0, 100_000))];
    const url = await serve(t, server, (_, response) => {
      events.push(server.now(), server.update(ahead(0, 300_000)));
      respond(response);
    });
    const response = await wrapFetch(client)(url);
    events.push(client.now());
    assert.deepEqual(events.toSorted(Timestamp.compare), events, String(respond));
    assert.equal(response.headers.get("other"), "1, 2");
  }
});

test("a part of a stream arrives before its end, and a Request keeps its headers and body", async (t) => {
  const url = await serve(t, new Clock(), (request, response) => {
    response.setHeader("other", request.headers.other);
    request.pipe(response, { end: false });
  });
  const response = await wrapFetch(new Clock())(new Request(url, { method: "POST", headers: { other: "1" }, body: "x" }));
  const reader = response.body.getReader();
  assert.equal(Buffer.from((await reader.read()).value).toString(), "x");
  assert.equal(response.headers.get("other"), "1");
  await reader.cancel();
});

test("a bad header neither fails the request nor moves the clock, and is reported unless it is missing", async (t) => {
  const valid = ahead(0, 1000).toHex();
  for (const value of [undefined, "", "nonsense", [valid, valid], ahead(0, 500_001).toHex()]) {
    const { clock, warnings } = manualClock();
    const url = await serve(t, clock, (_, response) => response.end());
    const headers = value === undefined ? {} : { flocktime: value };
    const [response] = await once(get(url, { headers }), "response");
    await once(response.resume(), "end");
    assert.equal(response.statusCode, 200);
    assert.equal(Timestamp.fromHex(response.headers.flocktime).physicalUs, NOW_US);
    assert.equal(warnings.length, value === undefined ? 0 : 1);
  }
});

test("a flood of refusals gives one warning in each interval, and the next warning counts the others", () => {
  const { clock, time, warnings } = manualClock();
  for (; time.elapsedMs <= 10_000; time.elapsedMs += 100) clock.extract("nonsense", "test");
  assert.equal(warnings.length, 2);
  assert.match(warnings[1], /99 earlier warnings/);
});

test("the field for log lines is a new timestamp in text form", () => {
  const { clock } = manualClock();
  const before = clock.now();
  assert.equal(Timestamp.compare(Timestamp.parse(logFields(clock).flocktime), before), 1);
});
