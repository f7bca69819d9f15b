// Timestamps, a clock that follows the server's time, and feeds of events. `docs/guide/browser.md` shows how to use them.
// A timestamp is the same text as in Python's JSON, so `<` and `sort()` compare timestamps.
// Headers and feeds carry 32 hexadecimal digits instead. Every function accepts both forms, and only `hex()` returns the digits.

const fault = (name, message) => Object.assign(new Error(message), { name });

// Timestamps

const MAX_US = 2 ** 52 - 1;
const MAX_LOGICAL = 4095;
const LIMITS = { epoch: 65535, physicalUs: MAX_US, logical: MAX_LOGICAL, node: 2 ** 48 - 1 };
const ZERO = { epoch: 0, physicalUs: 0, logical: 0, node: 0 };
const HEX = /^([0-9a-f]{4})([0-9a-f]{13})([0-9a-f]{3})([0-9a-f]{12})$/;
const TEXT = /^(\d{5})_(\d{4}-\d\d-(\d\d)T\d\d:\d\d:[0-5]\d)\.(\d{6})Z_(\d{4})_([0-9a-f]{12})$/;

function invalid(value, expected) {
  return fault("InvalidTimestamp", `${JSON.stringify(String(value).slice(0, 64))} is no timestamp: expected ${expected}`);
}

/** The fields of a timestamp. */
export function fields(timestamp) {
  const found = typeof timestamp === "string" && (parseHex(timestamp) ?? parseText(timestamp));
  if (!found) throw invalid(timestamp, `a text such as ${toText(ZERO)}, or 32 lower-case hexadecimal digits`);
  return found;
}

/** The timestamp with these fields. A string is converted as by `text()`. */
export function stamp(value) {
  if (typeof value === "string") return text(value);
  if (!hasFields(value)) throw invalid(value, "a text, or fields such as { physicalUs: date.getTime() * 1000 }");
  const { epoch, physicalUs, logical, node } = value;
  return toText(checked({ epoch: epoch ?? 0, physicalUs: physicalUs ?? 0, logical: logical ?? 0, node: node ?? 0 }));
}

/** The text form of a timestamp. Use it for hexadecimal digits from a header or from storage, before you compare them. */
export function text(timestamp) {
  return toText(fields(timestamp));
}

/** The 32 hexadecimal digits of a timestamp, as in a header. Never compare them with the text form. */
export function hex(timestamp) {
  return toHex(fields(timestamp));
}

/** A number, a `Date` or an unrelated object has no field, and would become the zero timestamp. Only `{}` means that. */
function hasFields(value) {
  if (typeof value !== "object" || value === null) return false;
  const isEmpty = Object.prototype.toString.call(value) === "[object Object]" && Object.keys(value).length === 0;
  return isEmpty || Object.keys(LIMITS).some((name) => name in value);
}

function checked(given) {
  for (const name in LIMITS) {
    const number = given[name];
    if (!Number.isInteger(number) || number < 0 || number > LIMITS[name]) throw invalid(number, `${name} from 0 to ${LIMITS[name]}`);
  }
  return given;
}

function parseHex(value) {
  const match = HEX.exec(value);
  if (!match) return null;
  const [, epoch, physicalUs, logical, node] = match;
  return { epoch: parseInt(epoch, 16), physicalUs: parseInt(physicalUs, 16), logical: parseInt(logical, 16), node: parseInt(node, 16) };
}

function parseText(value) {
  const match = TEXT.exec(value);
  if (!match) return null;
  const [, epoch, time, day, us, logical, node] = match;
  const date = new Date(`${time}Z`);
  if (date.getUTCDate() !== Number(day)) return null; // Date accepts the 30th of February, and hour 24
  const physicalUs = date.getTime() * 1000 + Number(us);
  return checked({ epoch: Number(epoch), physicalUs, logical: Number(logical), node: parseInt(node, 16) });
}

const decimal = (number, width) => String(number).padStart(width, "0");
const hexadecimal = (number, width) => number.toString(16).padStart(width, "0");

function toHex({ epoch, physicalUs, logical, node }) {
  return hexadecimal(epoch, 4) + hexadecimal(physicalUs, 13) + hexadecimal(logical, 3) + hexadecimal(node, 12);
}

function toText({ epoch, physicalUs, logical, node }) {
  const toMilliseconds = new Date(Math.floor(physicalUs / 1000)).toISOString().slice(0, -1);
  const time = `${toMilliseconds}${decimal(physicalUs % 1000, 3)}Z`;
  return [decimal(epoch, 5), time, decimal(logical, 4), hexadecimal(node, 12)].join("_");
}

/** Whether the first fields are later than the second. The node ids do not count. */
function isLater(one, other) {
  return (one.epoch - other.epoch || one.physicalUs - other.physicalUs || one.logical - other.logical) > 0;
}

/** The fields that directly follow the given fields, with another node id. */
function successor({ epoch, physicalUs, logical }, node) {
  if (logical < MAX_LOGICAL) return { epoch, physicalUs, logical: logical + 1, node };
  return { epoch, physicalUs: physicalUs + 1, logical: 0, node };
}

// The clock

const HORIZON_US = MAX_US - 86_400_000_000; // the last day stays free, so that the counter cannot carry into the epoch
const MAX_LEAD_US = 500_000;
const EPOCH_STEP_MS = 60_000;
const MAX_JOINED_EPOCH = 1440; // for a new clock, so that one timestamp cannot use up all epochs
const DRIFT = 0.0002; // two quartz clocks, each up to 100 ppm wrong
const NOTICEABLE_SLEEP_MS = 100;
const GRAINS_MS = [100, 16.667, 1]; // browsers round performance.now(), those that protect privacy by more
const SLEEP_ERROR_MS = 1000; // the clock of a device that sleeps is less exact

// A provisional timestamp has the device's time. Its mark is a node id that begins with ffff, which survives storage and reloads.
const MARKED_NODES = 2 ** 32;
const FIRST_MARKED_NODE = 2 ** 48 - MARKED_NODES;

const randomNode = () => Math.floor(Math.random() * FIRST_MARKED_NODE);
const marked = (node) => FIRST_MARKED_NODE + (node % MARKED_NODES);

/** Version 0.15 marked nothing, but only that version issued hexadecimal digits. Devices may still have them in storage. */
const isProvisional = (timestamp) => HEX.test(timestamp) || fields(timestamp).node >= FIRST_MARKED_NODE;

const widened = ({ low, high }, by) => ({ low: low - by, high: high + by });

function common(one, other) {
  const [low, high] = [Math.max(one.low, other.low), Math.min(one.high, other.high)];
  return low <= high ? { low, high } : null;
}

/**
 * A hybrid logical clock that follows the server's time, whatever the clock of the device says.
 *
 * A request is sent at t0, and its response with the server's time S arrives at t3. So the server is ahead of
 * performance.now() by S - t3 to S - t0. What all responses have in common is the range of `#server`.
 */
export class Clock {
  #now;
  #date;
  #node = randomNode();
  #last = ZERO; // the fields of the latest timestamp
  #merged = ZERO; // the greatest that was received
  #first; // the first with the server's time
  #steppedAt = -Infinity; // when a received timestamp has raised the epoch
  #server; // `low` to `high`, `at` a time when Date.now() was ahead by `lead`; all in ms
  #doubt; // the range of the latest answers, if they contradict `#server`, and their `count`

  /** Why the latest response did not count, or `null`. */
  problem = null;

  constructor({ fetch = globalThis.fetch, now = () => performance.now(), date = Date.now } = {}) {
    this.#now = now;
    this.#date = date;
    /** `fetch` with timestamps in both directions. The browser's cache has old ones, and is not used. */
    this.fetch = async (input, init) => {
      const headers = new Headers(init?.headers ?? input?.headers);
      if (this.synchronised) headers.set("flocktime", toHex(this.#tick()));
      const sent = now();
      const response = await fetch(input, { ...init, headers, cache: "no-store" });
      try {
        this.#learn(response.headers, sent, now());
        this.problem = null;
      } catch (error) {
        this.problem = error.message;
      }
      return response;
    };
  }

  /** Whether a response has told the server's time. */
  get synchronised() {
    return Boolean(this.#first);
  }

  /** The range in which the server's time lies, in ms since 1970. */
  interval() {
    const now = this.#now();
    const ranges = this.#ranges(now);
    return { earliest: now + ranges[0].low, latest: now + ranges.at(-1).high };
  }

  /** A new timestamp, greater than all that this clock has issued or merged. */
  now() {
    const issued = this.#tick();
    return toText(this.synchronised ? issued : { ...issued, node: marked(issued.node) });
  }

  /** A new timestamp that is greater than the stored timestamps, however wrong any clock is. The clock does not merge them. */
  nowAfter(...stored) {
    const known = stored.filter((each) => each !== null && each !== undefined).map(fields);
    const greatest = known.reduce((one, other) => (isLater(one, other) ? one : other), ZERO);
    const issued = this.#tick(); // without the mark, because `restamp` could move it before a stored timestamp
    if (isLater(issued, greatest)) return toText(issued);
    return stamp(successor(greatest, randomNode())); // with a new node id, because two edits of one stored value must differ
  }

  /** Merge a received timestamp, and return a new one that is greater. An error changes nothing. */
  update(timestamp, { trusted = false } = {}) {
    const received = fields(timestamp);
    const { epoch, physicalUs, node } = received;
    const own = this.#last.epoch;
    if (epoch < own) return this.now();
    const lead = physicalUs - this.#latest();
    if (lead > MAX_LEAD_US || physicalUs > HORIZON_US) {
      const remedy = this.synchronised ? "Check the clock of its sender" : "Call clock.fetch first";
      throw fault("DriftError", `timestamp ${timestamp} is ${lead / 1e6} s ahead; the limit is 0.5 s. ${remedy}.`);
    }
    const now = this.#now();
    const joins = this.#last === ZERO && epoch <= MAX_JOINED_EPOCH;
    const steps = trusted || joins ? 0 : epoch - own;
    if (steps > 1 || (steps && now < this.#steppedAt + EPOCH_STEP_MS)) {
      throw fault("EpochError", `timestamp ${timestamp} is beyond epoch ${own}, which rises by one, and once a minute.`);
    }
    const isOwn = node === this.#node || node === marked(this.#node);
    if (isOwn && isLater(received, this.#last)) {
      throw fault("NodeCollision", `timestamp ${timestamp} has the node id of this clock, which has not issued it.`);
    }
    if (steps) this.#steppedAt = now;
    if (isLater(received, this.#merged)) this.#merged = received;
    if (isLater(received, this.#last)) this.#last = received;
    return this.now();
  }

  /** Give provisional timestamps their true time, and keep their order. Other timestamps stay as they are. */
  restamp(timestamps) {
    if (!this.synchronised) throw fault("NotReady", "the server's time is not known. Call clock.fetch first.");
    const { epoch, physicalUs: end } = this.#first;
    const { earliest, latest } = this.interval();
    const error = Math.round(((earliest + latest) / 2 - this.#date()) * 1000);
    const provisional = timestamps.filter(isProvisional).map(fields);
    const shift = provisional.reduce((least, { physicalUs }) => Math.min(least, end - 1 - physicalUs), error);
    return timestamps.map((timestamp) => {
      if (!isProvisional(timestamp)) return timestamp;
      const { physicalUs, logical, node } = fields(timestamp);
      const unmarked = node >= FIRST_MARKED_NODE ? node - MARKED_NODES : node;
      return stamp({ epoch, physicalUs: physicalUs + shift, logical, node: unmarked });
    });
  }

  /** Advance the clock, and return the fields of the new timestamp. */
  #tick() {
    const reading = this.#read();
    if (reading > this.#last.physicalUs) this.#last = { epoch: this.#last.epoch, physicalUs: reading, logical: 0, node: this.#node };
    else this.#last = successor(this.#last, this.#node);
    return this.#last;
  }

  /**
   * The earliest time that the server may have, in microseconds; before the first response, that of the device.
   *
   * If this clock ran ahead of the server, it would move the server's clock, and then measure its own error.
   */
  #read() {
    const now = this.#now();
    const ms = this.#server ? now + this.#ranges(now).at(-1).low : this.#date();
    return Math.min(Math.max(Math.round(ms * 1000), 0), HORIZON_US);
  }

  /** The latest time that the server may have, in microseconds. The drift limit is measured from there. */
  #latest() {
    return this.#server ? Math.round(this.interval().latest * 1000) : this.#read();
  }

  /** The range of `#server` now. If the device may have slept since then, a second range is for that case. */
  #ranges(now) {
    if (!this.#server) return [{ low: -Infinity, high: Infinity }];
    const { at, lead } = this.#server;
    const slept = this.#date() - now - lead; // performance.now() stands still meanwhile
    const awake = widened(this.#server, (now - at + Math.abs(slept)) * DRIFT);
    if (slept < NOTICEABLE_SLEEP_MS) return [awake];
    return [awake, widened({ low: awake.low + slept, high: awake.high + slept }, SLEEP_ERROR_MS)];
  }

  /** Measure the server's time, and merge its timestamp. An error says why not. */
  #learn(headers, sent, at) {
    const timestamp = headers.get("flocktime");
    if (!timestamp) throw new Error("the response has no header flocktime, or its origin does not expose it");
    const time = fields(timestamp).physicalUs / 1000;
    if (headers.get("age") > 0) {
      if (this.synchronised) this.update(timestamp, { trusted: true });
      throw new Error("the response comes from a cache, so its timestamp is old");
    }
    const isRounded = (grain) => [sent, at].every((ms) => (ms / grain + 1e-5) % 1 < 2e-5);
    const rounding = 2 * (GRAINS_MS.find(isRounded) ?? 0.1); // here, and when the clock is read
    const range = this.#judge({ ...widened({ low: time - at, high: time - sent }, rounding), at });
    if (!range) {
      // The response does not change the estimate of the time, but later requests must still be ordered after it.
      const isFarAhead = time * 1000 > this.#latest() + MAX_LEAD_US;
      const isFarBehind = (time + at - sent) * 1000 < this.#read() - MAX_LEAD_US;
      if (!isFarAhead) this.update(timestamp, { trusted: true });
      if (isFarAhead || isFarBehind) throw new Error(`the time of the response, ${text(timestamp)}, contradicts earlier ones`);
      return;
    }

    this.#server = { ...range, at, lead: this.#date() - at };
    this.#doubt = null;
    // If the device was far ahead, the clock goes back, because others would refuse its timestamps.
    // It stays after a merged timestamp within the drift limit, whose counter may have carried into the next microsecond.
    let latest = this.#read() + MAX_LEAD_US;
    const merged = this.#merged.physicalUs;
    if (merged <= this.#latest() + MAX_LEAD_US) latest = Math.max(latest, merged + 1);
    this.#last = [this.#last, this.#merged, ZERO].find((each) => each.physicalUs <= latest);
    this.update(timestamp, { trusted: true });
    this.#first ??= this.#tick();
  }

  /** The new range of `#server` after an answer, or nothing if the answer is probably wrong. */
  #judge(answer) {
    const range = this.#ranges(answer.at).map((known) => common(known, answer)).find(Boolean);
    if (range) return range;
    // One wrong server must not move the clock, but three answers in a row that agree do.
    const { at, count } = this.#doubt ?? answer;
    const agreed = this.#doubt && common(widened(this.#doubt, (answer.at - at) * DRIFT), answer);
    this.#doubt = { ...(agreed ?? answer), at: answer.at, count: agreed ? count + 1 : 1 };
    return this.#doubt.count === 3 && this.#doubt;
  }
}

// Feeds

const MAX_EVENT = 100_000; // characters
const SILENCE_MS = 10_000; // a feed sends something each second
const MAX_PAUSE_MS = 30_000;
const MIN_RESPONSE_MS = 1000; // a server that ends its responses sooner is not asked more often
const READ_AHEAD = 10_000; // events of one feed whose `maxWait` runs at the same time
const END = "g"; // greater than all timestamps

/** A stream of what a generator yields, read one by one. It has the async iterator that the streams of Safari lack. */
function streamOf(generator, cancel) {
  const pull = async (controller) => {
    const { done, value } = await generator.next();
    if (done) controller.close();
    else controller.enqueue(value);
  };
  const stream = new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
  stream[Symbol.asyncIterator] = async function* () {
    const reader = stream.getReader();
    try {
      for (let item; !(item = await reader.read()).done; ) yield item.value;
    } finally {
      await reader.cancel();
    }
  };
  return stream;
}

/** The events of an `EventFeed` as a stream. If the connection is lost, it continues after the last event. */
export function events(url, { after, resume = false, fetch = globalThis.fetch, onretry, signal, ...init } = {}) {
  after &&= text(after);
  const feed = new URL(new Request(url).url); // complete, or an error
  let connection;
  let cancelled = false;

  function cancel() {
    cancelled = true;
    connection?.abort();
    signal?.removeEventListener("abort", cancel);
  }

  /** The events of one connection. It throws unless the server has asked the client to reconnect. */
  async function* connect() {
    if (after) feed.searchParams.set("after", hex(after));
    const request = new URL(feed);
    // Without `after`, there is no position to verify, and the parameter only tells the server that this client reconnects.
    if ((after && resume) || !feed.searchParams.has("after")) request.searchParams.set("resume", "1");
    const response = await alive(fetch(request, { ...init, cache: "no-store", signal: connection.signal }), connection);
    yield* received(response, connection, after);
  }

  async function* follow() {
    for (let failures = 0, delay = 0; !cancelled; ) {
      connection = new AbortController();
      try {
        if (delay > 0) await pause(delay, connection.signal);
        if (cancelled) return;
        const started = performance.now();
        for await (const event of connect()) {
          if (cancelled) return;
          failures = 0;
          resume ||= event.stamp !== after;
          after = event.stamp;
          yield event;
          if (cancelled) return;
        }
        delay = started + MIN_RESPONSE_MS - performance.now();
      } catch (error) {
        if (cancelled) return;
        if (error.name === "FeedError") {
          cancel();
          throw error;
        }
        if (onretry) onretry(error);
        else if (failures === 1) console.warn(`${feed} is tried again:`, error);
        failures += 1;
        delay = Math.random() * Math.min(MAX_PAUSE_MS, 100 * 2 ** failures);
      } finally {
        connection.abort();
      }
    }
  }

  if (signal?.aborted) cancel();
  else signal?.addEventListener("abort", cancel);
  return streamOf(follow(), cancel);
}

/** Wait until the time has passed or the signal is aborted. */
function pause(ms, signal) {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms);
    signal.addEventListener("abort", () => resolve(clearTimeout(timer)));
  });
}

/** Wait for the server, but abort a connection on which nothing comes. */
async function alive(answer, connection) {
  const silence = new Error(`the server was silent for ${SILENCE_MS / 1000} s`);
  const timer = setTimeout(() => connection.abort(silence), SILENCE_MS);
  try {
    return await answer;
  } finally {
    clearTimeout(timer);
  }
}

/** The events of one response. A message without an id keeps the previous `id`. */
async function* received({ status, url, headers, body }, connection, id) {
  const type = headers.get("content-type");
  const answer = `${url} answers with status ${status} and content type ${type}`;
  if (status >= 500 || status === 408 || status === 429) throw new Error(answer);
  if (status !== 200 || !type?.startsWith("text/event-stream")) throw fault("FeedError", `${answer}, so it is no feed`);

  const reader = body.getReader();
  const decoder = new TextDecoder();
  let [rest, size, message] = ["", 0, { id }]; // the beginning of a line, and of an event
  let isEndPlanned = false;
  for (let chunk; !(chunk = await alive(reader.read(), connection)).done; ) {
    const lines = (rest + decoder.decode(chunk.value, { stream: true })).split(/\r\n|\r(?!$)|\n/);
    rest = lines.pop();
    for (const line of lines) {
      limit((size += line.length));
      isEndPlanned ||= line === ": reconnect";
      const [, name, value] = /^([^:]*):? ?(.*)$/s.exec(line);
      if (line) message[name] = name === "data" && message.data ? `${message.data}\n${value}` : value;
      else {
        if (message.data) yield parseEvent(message);
        [size, message] = [0, { id: message.id }];
      }
    }
    limit(size + rest.length);
  }
  if (!isEndPlanned) throw new Error("the server has closed the connection");
}

function limit(size) {
  if (size > MAX_EVENT) throw fault("FeedError", `an event has more than ${MAX_EVENT} characters`);
}

function parseEvent({ id, event, data }) {
  try {
    const parsed = { stamp: text(id), type: event || "message", data: parseJson(data) };
    if (event === "gap") {
      parsed.data.after &&= text(parsed.data.after); // both are empty if the feed has no position yet
      parsed.data.until &&= text(parsed.data.until);
    }
    return parsed;
  } catch (error) {
    throw fault("FeedError", `the server sent an invalid event: ${error.message}`);
  }
}

/** Parse JSON without losing digits: an integer beyond 2 ** 53 - 1, which a number would round, becomes a string. */
function parseJson(json) {
  const keep = (part) => (/^-?\d+$/.test(part) && !Number.isSafeInteger(+part) ? `"${part}"` : part);
  return JSON.parse(/\d{16}/.test(json) ? json.replace(/"(\\.|[^"\\])*"|-?\d[\d.eE+-]*/g, keep) : json);
}

/**
 * Merge feeds into one stream in the order of their timestamps.
 *
 * An event waits until all feeds have reached its timestamp, except those that have not advanced for `maxSilence` ms.
 * It waits for at most `maxWait` ms.
 */
export function inOrder(feeds, { maxSilence = 5000, maxWait = Infinity } = {}) {
  if (typeof maxWait !== "number" || !(maxWait >= 0)) throw new RangeError(`maxWait must be 0 or more milliseconds, got ${maxWait}`);
  // Without reading ahead, the waits would add up, and only one event would be released per `maxWait`.
  const capacity = maxWait === Infinity ? 1 : READ_AHEAD;
  const inputs = feeds.map((feed, index) => ({ index, reader: feed.getReader(), reached: "", queue: [] }));
  const cancel = () => Promise.allSettled(inputs.map(({ reader }) => reader.cancel()));
  const firstStamp = ({ queue }) => queue[0].stamp;
  let changed = () => {};
  let failure;

  /** Read the next event or watermark of a feed. */
  async function read(input) {
    input.isRead = true;
    input.since ??= performance.now();
    try {
      const { done, value } = await input.reader.read();
      let reached = done ? END : value.stamp;
      if (HEX.test(reached)) reached = text(reached); // from a stream that the application has made
      if (reached > input.reached) input.since = null;
      input.reached = reached;
      if (!done && value.type !== "watermark") input.queue.push({ event: value, stamp: reached, due: performance.now() + maxWait });
    } catch (error) {
      failure = error;
    }
    input.isRead = false;
    changed();
  }

  async function* merge() {
    for (let released = ""; ; ) {
      if (failure) {
        await cancel();
        throw failure;
      }
      for (const input of inputs) if (input.queue.length < capacity && !input.isRead && input.reached !== END) read(input);
      const waiting = inputs.filter(({ queue }) => queue.length);
      const [next] = waiting.sort((one, other) => (firstStamp(one) < firstStamp(other) ? -1 : 1));
      if (!next && inputs.every(({ reached }) => reached === END)) return;

      const behind = inputs.filter(({ queue, reached }) => next && !queue.length && reached < firstStamp(next));
      const silentAt = Math.max(0, ...behind.map(({ since }) => since + maxSilence));
      const patience = Math.min(silentAt, ...waiting.map(({ queue }) => queue[0].due)) - performance.now();
      if (next && patience <= 0) {
        const { index, queue } = next;
        const { event, stamp } = queue.shift();
        const paused = performance.now();
        yield { ...event, stamp, feed: index, late: stamp < released, missing: behind.map((input) => input.index) };
        for (const input of inputs) if (input.since) input.since += performance.now() - paused; // no feed was read
        if (stamp > released) released = stamp;
      } else {
        const timer = next && setTimeout(() => changed(), patience);
        await new Promise((resolve) => (changed = resolve));
        clearTimeout(timer);
      }
    }
  }
  return streamOf(merge(), cancel);
}
