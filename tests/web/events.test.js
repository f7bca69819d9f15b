import assert from "node:assert/strict";
import { test } from "node:test";

import { events, hex, inOrder, stamp } from "../../python/flocktime/web/flocktime.js";
import { serve } from "./support.js";

const stamps = (count) => Array.from({ length: count }, (_, index) => stamp({ physicalUs: index + 1 }));
const message = (id, data, type = "event") => `id: ${hex(id)}\nevent: ${type}\ndata: ${JSON.stringify(data)}\n\n`;

/** The first items of a stream, which is then cancelled. */
async function take(stream, count) {
  const items = [];
  for await (const item of stream) if (items.push(item) === count) break;
  return items;
}

test("a feed continues after the last complete event when its connection is cut", async (t) => {
  t.mock.method(Math, "random", () => 0); // connects again at once
  const all = stamps(200);
  let connections = 0;
  const url = await serve(t, (response, after) => {
    connections++;
    const start = all.map(hex).indexOf(after) + 1;
    const text = all.slice(start, start + 51).map((id) => message(id, { id })).join("");
    response.end(text.slice(0, -20)); // in the middle of the 51st event
  });
  const reasons = [];
  const received = await take(events(url, { onretry: (reason) => reasons.push(reason.message) }), 199);
  assert.deepEqual(received, all.slice(0, 199).map((id) => ({ stamp: id, type: "event", data: { id } })));
  assert.equal(reasons.length, connections - 1);
});

test("events are read by the rules of server-sent events, wherever the network splits them", async (t) => {
  const [id] = stamps(1);
  const lines = ["retry: 1", "", ": a comment", `id:${id}`, "event: pane", 'data: {"n":', "data: 1}", "unknown", "", ""];
  const expected = [{ stamp: id, type: "pane", data: { n: 1 } }];
  for (const end of ["\n", "\r\n", "\r"]) {
    const bytes = new TextEncoder().encode(`\ufeff${lines.join(end)}:`);
    const fetch = async () => {
      const body = new ReadableStream({ start: (controller) => bytes.forEach((byte) => controller.enqueue(Uint8Array.of(byte))) });
      return new Response(body, { headers: { "content-type": "text/event-stream" } });
    };
    assert.deepEqual(await take(events("http://localhost/events", { fetch }), 1), expected, JSON.stringify(end));
  }
});

test("a number that JavaScript would round becomes a string, and everything else is what JSON.parse returns", async (t) => {
  const [id] = stamps(1);
  const lossless = String.raw`{"id": 1234567890123456789, "ids": [-9007199254740993,9007199254740992 , 1e400], "99999999999999999": "\"99999999999999999, \\"}`;
  const same = '[9007199254740991, -9007199254740991, 0.12345678901234568, 1.0e+22, -1234567890123456789.5, "1234567890123456789", "\\\\", 7]';
  const url = await serve(t, (response) => response.end([lossless, same].map((data) => `id: ${id}\ndata: ${data}\n\n`).join("")));
  const [first, second] = await take(events(url), 2);
  assert.deepEqual(first.data, {
    id: "1234567890123456789",
    ids: ["-9007199254740993", "9007199254740992", Infinity],
    "99999999999999999": '"99999999999999999, \\',
  });
  assert.deepEqual(second.data, JSON.parse(same));
});

test("what is no feed ends the stream with an error that says why", async (t) => {
  const [id] = stamps(1);
  const answers = {
    "status 403": (response) => response.writeHead(403).end(),
    "text/html": (response) => response.setHeader("content-type", "text/html").end("please log in"),
    "more than 100000 characters": (response) => response.write("data: ".padEnd(200_000, "x")), // a line without end
    "more than 100000 characters ": (response) => response.write("data: x\n".repeat(20_000)), // an event without end
    "invalid event: .* is no timestamp": (response) => response.write("id: 7\ndata: null\n\n"),
    "invalid event: .*JSON": (response) => response.write(`id: ${id}\ndata: {\n\n`),
  };
  for (const [reason, answer] of Object.entries(answers)) {
    const url = await serve(t, answer);
    await assert.rejects(take(events(url), 1), { name: "FeedError", message: new RegExp(reason.trim()) });
  }
  assert.throws(() => events("http://localhost/events", { after: "7" }), { name: "InvalidTimestamp" });
});

test("an invalid URL throws at once, and a server that is down is named once", async (t) => {
  assert.throws(() => events("/events"), { name: "TypeError", message: /\/events/ });
  t.mock.method(Math, "random", () => 0); // connects again at once
  const warn = t.mock.method(console, "warn", () => {});
  const url = "http://localhost/events";
  let attempts = 0;
  const fetch = async () => {
    if (attempts++ < 3) throw new TypeError("fetch failed");
    return new Response(message(...stamps(1), 7), { headers: { "content-type": "text/event-stream" } });
  };
  await take(events(url, { fetch }), 1);
  assert.deepEqual(warn.mock.calls.map((call) => String(call.arguments)), [`${url} is tried again:,TypeError: fetch failed`]);
});

test("a server stops sending when the reader does, and notices when it leaves", async (t) => {
  const all = stamps(1);
  const text = message(all[0], "x".repeat(60_000));
  let sent = 0, closed;
  const left = new Promise((resolve) => (closed = resolve));
  const url = await serve(t, (response) => {
    response.on("close", closed);
    const write = () => {
      do sent += text.length;
      while (response.write(text));
    };
    response.on("drain", write);
    write();
  });
  const reader = events(url).getReader();
  await reader.read();
  for (let before = -1; before !== sent && sent <= 8e6; ) {
    before = sent;
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  t.diagnostic(`the server has sent ${sent / 1e6} MB to a reader that has stopped`);
  assert.ok(sent <= 8e6, `${sent} bytes`);
  await reader.cancel();
  await left;
});

test("a silent connection is replaced", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const [id] = stamps(1);
  const bodies = [() => {}, (controller) => controller.enqueue(new TextEncoder().encode(message(id, 7)))];
  const fetch = async (_, { signal }) => {
    const send = bodies.shift();
    const start = (controller) => {
      signal.addEventListener("abort", () => controller.error(signal.reason));
      send(controller);
    };
    return new Response(new ReadableStream({ start }), { headers: { "content-type": "text/event-stream" } });
  };
  const reasons = [];
  const event = take(events("http://localhost/events", { fetch, onretry: ({ message }) => reasons.push(message) }), 1);
  for (const ms of [10_000, 1000]) {
    await new Promise(setImmediate); // everything that does not wait for a timer happens
    t.mock.timers.tick(ms);
  }
  assert.equal((await event)[0].data, 7);
  assert.deepEqual(reasons, ["the server was silent for 10 s"]);
});

/** A feed whose items a test sends one by one. */
function feed() {
  let controller;
  const stream = new ReadableStream({ start: (started) => (controller = started) });
  const send = (number, type = "event") => controller.enqueue({ stamp: stamp({ physicalUs: number }), type, data: number });
  return { stream, send, close: () => controller.close(), fail: (error) => controller.error(error) };
}

test("feeds are merged by timestamp, and an event waits until all feeds have reached it", async () => {
  const [a, b] = [feed(), feed()];
  const merged = inOrder([a.stream, b.stream]).getReader();
  [2, 4, 6].forEach((number) => a.send(number));
  [1, 5].forEach((number) => b.send(number));
  for (const data of [1, 2, 4, 5]) assert.equal((await merged.read()).value.data, data);
  const next = merged.read();
  assert.equal(await Promise.race([next, new Promise((resolve) => setImmediate(resolve, "waits"))]), "waits");
  b.send(7, "watermark");
  assert.deepEqual((await next).value, { stamp: stamp({ physicalUs: 6 }), type: "event", data: 6, feed: 0, late: false, missing: [] });
  a.close(), b.close();
  assert.equal((await merged.read()).done, true);
});

test("an event does not wait for a silent feed, and says so", async () => {
  const [a, b] = [feed(), feed()];
  const merged = inOrder([a.stream, b.stream], { maxSilence: 1 }).getReader();
  a.send(2);
  assert.deepEqual((await merged.read()).value.missing, [1]);
  b.send(1);
  const { data, late, missing } = (await merged.read()).value;
  assert.deepEqual([data, late, missing], [1, true, []]);
});

test("an event does not wait for a feed that sends the same watermark again and again", async () => {
  const a = feed();
  const watermark = { stamp: stamp({ physicalUs: 1 }), type: "watermark", data: null };
  const stuck = new ReadableStream({
    async pull(controller) {
      await new Promise(setImmediate);
      controller.enqueue(watermark);
    },
  });
  a.send(2);
  assert.deepEqual((await take(inOrder([a.stream, stuck], { maxSilence: 100 }), 1))[0].missing, [1]);
});

test("if a feed fails, the merged stream fails and the other feeds are cancelled", async () => {
  const [a, b] = [feed(), feed()];
  const merged = inOrder([a.stream, b.stream]);
  a.fail(new Error("no such feed"));
  await assert.rejects(take(merged, 1), /no such feed/);
  assert.throws(() => b.send(1), /closed/i);
});

test("a stream can be iterated where the browser cannot do it by itself", async (t) => {
  const native = ReadableStream.prototype[Symbol.asyncIterator];
  t.after(() => (ReadableStream.prototype[Symbol.asyncIterator] = native));
  delete ReadableStream.prototype[Symbol.asyncIterator];
  const { stream, send } = feed();
  send(1);
  assert.equal((await take(inOrder([stream]), 1))[0].data, 1);
});

const responding = (body) => new Response(body, { headers: { "content-type": "text/event-stream" } });

test("a planned end is no failure, and only a received position is sent for verification", async (t) => {
  let ms = 0;
  t.mock.method(performance, "now", () => (ms += 10_000));
  const [ids, queries] = [stamps(3), []];
  const fetch = async (url) => responding(`${message(ids[queries.push(url.search)], 1)}: reconnect\n\n`);
  await take(events("http://localhost/events", { after: ids[0], fetch, onretry: assert.fail }), 2);
  assert.deepEqual(queries, [`?after=${hex(ids[0])}`, `?after=${hex(ids[1])}&resume=1`]);
});

test("a position that version 0.15 has saved resumes a feed, and the bounds of a gap compare with its events", async () => {
  const [saved, until] = stamps(2);
  const fetch = async (url) => {
    assert.equal(url.search, `?after=${hex(saved)}&resume=1`);
    return responding(message(until, { after: hex(saved), until: hex(until) }, "gap"));
  };
  const feed = events("http://localhost/events", { after: hex(saved), resume: true, fetch, onretry: assert.fail });
  assert.deepEqual(await take(feed, 1), [{ stamp: until, type: "gap", data: { after: saved, until } }]);
});

test("feeds are merged in order if one of them has hexadecimal timestamps", async () => {
  const all = stamps(4);
  const streamOf = (ids) => ReadableStream.from(ids.map((id) => ({ stamp: id, type: "event" })));
  const merged = await take(inOrder([streamOf([all[0], all[2]].map(hex)), streamOf([all[1], all[3]])]), 4);
  assert.deepEqual(merged.map((event) => [event.stamp, event.late]), all.map((id) => [id, false]));
});

test("a message keeps the previous id, and its default type is message", async () => {
  const [id] = stamps(1);
  const fetch = async () => responding(`id: ${id}\n\nevent: ping\ndata: 1\n\ndata: 2\n\n`);
  const expected = [{ stamp: id, type: "ping", data: 1 }, { stamp: id, type: "message", data: 2 }];
  assert.deepEqual(await take(events("http://localhost/events", { fetch }), 2), expected);
});

test("a signal closes the feed: before the first read, with unread events, and while it waits", async (t) => {
  assert.deepEqual(await take(events("http://localhost/events", { signal: AbortSignal.abort(), fetch: assert.fail }), 1), []);
  for (const isWaiting of [false, true]) {
    let left;
    const url = await serve(t, (response) => {
      left = new Promise((resolve) => response.on("close", resolve));
      response.write(stamps(isWaiting ? 1 : 5).map((id) => message(id, 1)).join(""));
    });
    const controller = new AbortController();
    for await (const _ of events(url, { signal: controller.signal })) {
      assert.ok(!controller.signal.aborted);
      if (isWaiting) setImmediate(() => controller.abort());
      else controller.abort();
    }
    await left;
  }
});

test("maxWait limits the wait for a lagging feed, and the waits of many events do not add up", async (t) => {
  let ms = 1;
  t.mock.method(performance, "now", () => ms);
  const [a, b] = [feed(), feed()];
  for (let number = 100; number < 200; number++) a.send(number);
  const all = take(inOrder([a.stream, b.stream], { maxWait: 1000 }), 100);
  assert.equal(await Promise.race([all, new Promise((resolve) => setImmediate(resolve, "waits"))]), "waits");
  ms += 1000;
  b.send(1, "watermark");
  assert.deepEqual((await all).map(({ missing }) => missing), Array(100).fill([1]));
  assert.throws(() => inOrder([], { maxWait: -1 }), RangeError);
});
