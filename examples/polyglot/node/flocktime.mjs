// A hybrid logical clock for Node services that exchange HTTP messages with Python services.
//
// Copy this file into your service. It needs only Node 26 or newer, and implements flocktime's docs/reference/wire-format.md.
// Use one Clock for the server, the client and the logger:
//
//   const clock = new Clock();
//   app.use(middleware(clock));
//   const fetchInOrder = wrapFetch(clock);
//   console.log(JSON.stringify({ ...logFields(clock), msg: "started" }));
//
// No method of a clock awaits anything, so concurrent requests can share it. Each worker thread needs its own clock.
//
// HAZARD: the header is not signed. Remove it at the edge of your network, and call other hosts with the plain fetch.
//
// SPDX-License-Identifier: Apache-2.0

import { randomBytes } from "node:crypto";

/** The name of the HTTP header and of the field in log lines. */
export const NAME = "flocktime";

// Each field has at most 52 bits, so an ordinary number holds it exactly.
const MAX_EPOCH = 2 ** 16 - 1;
const MAX_PHYSICAL_US = 2 ** 52 - 1;
const MAX_LOGICAL = 2 ** 12 - 1;

const DAY_US = 86_400_000_000;
// The horizon is a day before the end of the range, so that a carry never reaches the epoch.
const HORIZON_US = MAX_PHYSICAL_US - DAY_US;

const MAX_EPOCHS_TO_CATCH_UP = 1440;
const EPOCH_INTERVAL_MS = 60_000;
const REPORT_INTERVAL_MS = 10_000;

// Timestamps

const HEX_FORM = /^([0-9a-f]{4})([0-9a-f]{13})([0-9a-f]{3})([0-9a-f]{12})$/;
const TEXT_FORM = /^(\d{5})_(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3})(\d{3})Z_(\d{4})_([0-9a-f]{12})$/;

const digits = (value, width, base = 10) => value.toString(base).padStart(width, "0");

/** Compares two states. A state is a timestamp without its node id: `{ epoch, physicalUs, logical }`. */
const compareStates = (a, b) => a.epoch - b.epoch || a.physicalUs - b.physicalUs || a.logical - b.logical;

/** The input is not a timestamp. */
export class InvalidTimestamp extends Error {
  name = "InvalidTimestamp";

  constructor(text, reason) {
    super(`invalid timestamp ${JSON.stringify(String(text).slice(0, 64))}: ${reason}`);
  }
}

/** The time of an event. An effect has a greater timestamp than its cause. */
export class Timestamp {
  constructor({ epoch, physicalUs, logical }, node) {
    Object.assign(this, { epoch, physicalUs, logical, node });
    Object.freeze(this);
  }

  /** Returns -1, 0 or 1 if `a` is less than, equal to or greater than `b`. */
  static compare(a, b) {
    return Math.sign(compareStates(a, b) || a.node - b.node);
  }

  /** The inverse of `toHex`. Throws `InvalidTimestamp`. */
  static fromHex(text) {
    const fields = HEX_FORM.exec(text);
    if (!fields) throw new InvalidTimestamp(text, "expected 32 lower-case hexadecimal digits");
    const [epoch, physicalUs, logical, node] = fields.slice(1).map((field) => parseInt(field, 16));
    return new Timestamp({ epoch, physicalUs, logical }, node);
  }

  /** The inverse of `toString`. Throws `InvalidTimestamp`. */
  static parse(text) {
    const fields = TEXT_FORM.exec(text);
    if (!fields) throw new InvalidTimestamp(text, "expected eeeee_YYYY-MM-DDThh:mm:ss.uuuuuuZ_llll_nnnnnnnnnnnn");
    const [, epoch, instant, microseconds, logical, node] = fields;
    const date = new Date(`${instant}Z`);
    // Date accepts 30 February and hour 24, but writes them differently.
    if (date.toJSON() !== `${instant}Z`) throw new InvalidTimestamp(text, "no such date or time");
    const physicalUs = date.getTime() * 1000 + Number(microseconds);
    const state = { epoch: Number(epoch), physicalUs, logical: Number(logical) };
    if (state.epoch > MAX_EPOCH || state.logical > MAX_LOGICAL || physicalUs < 0 || physicalUs > MAX_PHYSICAL_US) {
      throw new InvalidTimestamp(text, "the epoch, time or counter is out of range");
    }
    return new Timestamp(state, parseInt(node, 16));
  }

  /** Returns the form for headers: 32 hexadecimal digits. */
  toHex() {
    const { epoch, physicalUs, logical, node } = this;
    return digits(epoch, 4, 16) + digits(physicalUs, 13, 16) + digits(logical, 3, 16) + digits(node, 12, 16);
  }

  /** Returns the text form, for log lines. Texts sort like their timestamps. */
  toString() {
    const microseconds = this.physicalUs % 1000;
    const date = new Date((this.physicalUs - microseconds) / 1000);
    const instant = date.toISOString().replace("Z", `${digits(microseconds, 3)}Z`);
    return [digits(this.epoch, 5), instant, digits(this.logical, 4), digits(this.node, 12, 16)].join("_");
  }

  toJSON() {
    return this.toString();
  }
}

// The rules of a clock, as pure functions. They are exported for the test vectors.

/** A clock has refused a timestamp. `kind` is "drift", "epoch" or "collision". */
export class Refused extends Error {
  name = "Refused";

  constructor(kind, message, details = {}) {
    super(message);
    Object.assign(this, { kind }, details);
  }
}

function driftError(offsetUs, limitUs) {
  const message = `the timestamp is ${offsetUs} us ahead, and the limit is ${limitUs} us; check the clocks of both hosts`;
  return new Refused("drift", message, { offsetUs, limitUs });
}

function epochError(why, proposed) {
  const message = `epoch ${proposed} is refused (${why}); the epoch rises by one step a minute, up to ${MAX_EPOCH}`;
  return new Refused("epoch", message, { why, proposed });
}

export function tick({ epoch, physicalUs, logical }, reading) {
  if (reading > physicalUs) return { epoch, physicalUs: reading, logical: 0 };
  if (logical === MAX_LOGICAL) return { epoch, physicalUs: physicalUs + 1, logical: 0 };
  return { epoch, physicalUs, logical: logical + 1 };
}

/**
 * Returns the next `state`, and as `counted` the exception that the policy has made, or null. Throws `Refused`.
 * `gate` limits how far the epoch may rise: "open" by any number, "step" by one, "shut" not at all.
 */
export function receive(own, remote, reading, gate, { maxDriftUs, onDrift, onCollision }) {
  if (remote.epoch < own.epoch) return { state: tick(own, reading), counted: null };

  let counted = null;
  const offsetUs = remote.physicalUs - reading;
  if (remote.physicalUs > HORIZON_US) throw driftError(offsetUs, Math.min(maxDriftUs, HORIZON_US - reading));
  if (offsetUs > maxDriftUs) {
    switch (onDrift) {
      case "ignore":
        return { state: tick(own, reading), counted: "ignored" };
      case "clamp":
        remote = { ...remote, physicalUs: reading + maxDriftUs, logical: 0 };
        counted = "clamped";
        break;
      case "adopt":
        counted = "adopted_beyond_limit";
        break;
      default:
        throw driftError(offsetUs, maxDriftUs);
    }
  }

  const steps = remote.epoch - own.epoch;
  if (steps > 1 && gate !== "open") throw epochError("jump", remote.epoch);
  if (steps === 1 && gate === "shut") throw epochError("too soon", remote.epoch);

  if (compareStates(remote, own) <= 0) return { state: tick(own, reading), counted };
  if (remote.node === own.node) {
    if (onCollision !== "adopt") {
      throw new Refused("collision", "another clock has the same node id; restart one of the two services");
    }
    counted = "collisions_adopted";
  }
  return { state: tick(remote, reading), counted };
}

/** Whether a timestamp with a refused epoch is plausible enough to move one epoch towards it. */
function shouldCatchUp(own, remote, reading) {
  const steps = remote.epoch - own.epoch;
  const isRecent = reading - remote.physicalUs <= DAY_US;
  return remote.node !== own.node && steps >= 2 && steps <= MAX_EPOCHS_TO_CATCH_UP && isRecent;
}

export function advanceEpoch({ epoch }, reading) {
  if (epoch === MAX_EPOCH) throw epochError("top", MAX_EPOCH + 1);
  return tick({ epoch: epoch + 1, physicalUs: reading, logical: 0 }, reading);
}

export function reset({ epoch }, reading) {
  return tick({ epoch, physicalUs: reading, logical: 0 }, reading);
}

// The clock

const START = { epoch: 0, physicalUs: 0, logical: 0 };
// Date.now() has only milliseconds. The counter orders the events within one.
const SYSTEM_TIME = { wallUs: () => Date.now() * 1000, monotonicMs: () => performance.now() };

const randomNode = () => randomBytes(6).readUIntBE(0, 6);

/** Issues and merges timestamps. */
export class Clock {
  #policy;
  #warn;
  #time;
  #last = new Timestamp(START, randomNode());
  #shutUntilMs = -Infinity;
  #quietUntilMs = -Infinity;
  #suppressed = 0;

  /**
   * The defaults are the same as in Python.
   *
   * @param {object} [options]
   * @param {number} [options.maxDriftUs] How far a received timestamp may be ahead of this host's time, or Infinity.
   * @param {"reject" | "adopt" | "ignore" | "clamp"} [options.onDrift] For a timestamp beyond that limit.
   * @param {"reject" | "adopt"} [options.onCollision] For a timestamp of another clock with the same node id.
   * @param {(message: string) => void} [options.warn] Logs a refusal.
   * @param {typeof SYSTEM_TIME} [options.time] The source of time, for tests.
   */
  constructor({
    maxDriftUs = 500_000,
    onDrift = "reject",
    onCollision = "reject",
    warn = console.warn,
    time = SYSTEM_TIME,
  } = {}) {
    if (maxDriftUs !== Infinity && !(Number.isInteger(maxDriftUs) && maxDriftUs >= 0)) {
      throw new RangeError(`maxDriftUs is ${maxDriftUs}, but must be an integer from 0, or Infinity`);
    }
    this.#policy = { maxDriftUs, onDrift, onCollision };
    this.#warn = warn;
    this.#time = time;
  }

  /** Returns a timestamp that is greater than all that the clock has issued or merged. */
  now() {
    return this.#issue(tick(this.#last, this.#reading()));
  }

  /** Merges a received timestamp and returns a new one. Throws `Refused`. */
  update(remote) {
    this.#update(remote);
    return this.#last;
  }

  /**
   * Merges the value of a header, and returns a new timestamp whatever the value is.
   * If the value is malformed or refused, a warning names the sender. Node joins repeated headers, so they are malformed.
   */
  extract(value, sender) {
    if (value === undefined || value === null) return this.now();
    let reason;
    try {
      const counted = this.#update(Timestamp.fromHex(value));
      if (counted !== "ignored" && counted !== "clamped") return this.#last;
      reason = `the timestamp is more than ${this.#policy.maxDriftUs} us ahead, and was ${counted}`;
    } catch (error) {
      if (!(error instanceof InvalidTimestamp || error instanceof Refused)) throw error;
      reason = error.message;
    }
    this.#report(sender, reason);
    return this.now();
  }

  /** Starts the next epoch at this host's time. All services that hear from this one follow it. */
  advanceEpoch() {
    return this.#issue(advanceEpoch(this.#last, this.#reading()));
  }

  /** Sets the clock back to this host's time, with a new node id. Later timestamps may be less than earlier ones. */
  reset() {
    return this.#issue(reset(this.#last, this.#reading()), randomNode());
  }

  #reading() {
    return Math.min(Math.max(Math.floor(this.#time.wallUs()), 0), HORIZON_US);
  }

  #issue(state, node = this.#last.node) {
    this.#last = new Timestamp(state, node);
    return this.#last;
  }

  #gate(remote) {
    if (compareStates(this.#last, START) === 0 && remote.epoch <= MAX_EPOCHS_TO_CATCH_UP) return "open";
    return this.#time.monotonicMs() < this.#shutUntilMs ? "shut" : "step";
  }

  #update(remote) {
    const reading = this.#reading();
    const gate = this.#gate(remote);
    try {
      return this.#merge(remote, reading, gate);
    } catch (error) {
      if (error.kind === "epoch" && gate === "step" && shouldCatchUp(this.#last, remote, reading)) {
        this.#merge({ ...START, epoch: this.#last.epoch + 1, node: remote.node }, reading, gate);
      }
      throw error;
    }
  }

  #merge(remote, reading, gate) {
    const { state, counted } = receive(this.#last, remote, reading, gate, this.#policy);
    if (state.epoch > this.#last.epoch && gate !== "open") {
      this.#shutUntilMs = this.#time.monotonicMs() + EPOCH_INTERVAL_MS;
    }
    this.#issue(state);
    return counted;
  }

  /** Logs at most one warning in each interval, with the number of warnings suppressed before it. */
  #report(sender, reason) {
    const nowMs = this.#time.monotonicMs();
    if (nowMs < this.#quietUntilMs) {
      this.#suppressed += 1;
      return;
    }
    const others = this.#suppressed > 0 ? ` (${this.#suppressed} earlier warnings were suppressed)` : "";
    this.#quietUntilMs = nowMs + REPORT_INTERVAL_MS;
    this.#suppressed = 0;
    this.#warn(`flocktime refused a timestamp from ${sender}, so events may be out of order: ${reason}${others}`);
  }
}

// HTTP and logs

/**
 * Returns middleware for Express or node:http. It merges the timestamp of each request, and stamps each response when its
 * headers are written. Make it the first middleware, so that the responses of the others have a timestamp too.
 */
export function middleware(clock) {
  return (request, response, next) => {
    clock.extract(request.headers[NAME], request.socket.remoteAddress);
    // write, end and flushHeaders all call writeHead if the handler has not.
    const writeHead = response.writeHead;
    response.writeHead = function (status, ...rest) {
      const stamp = clock.now().toHex();
      const index = rest.findIndex((argument) => argument && typeof argument === "object");
      if (index >= 0) {
        rest[index] = withStamp(rest[index], stamp); // These headers take precedence over those of setHeader.
      } else {
        this.setHeader(NAME, stamp);
      }
      return writeHead.call(this, status, ...rest);
    };
    next?.();
  };
}

/** Copies the headers of writeHead, in any of their three forms. The stamp replaces one that a proxy has passed on. */
function withStamp(headers, stamp) {
  const isOther = (name) => String(name).toLowerCase() !== NAME;
  const replace = (pairs) => [...pairs.filter(([name]) => isOther(name)), [NAME, stamp]];
  if (!Array.isArray(headers)) return Object.fromEntries(replace(Object.entries(headers)));
  if (Array.isArray(headers[0])) return replace(headers);
  // Names and values alternate in this form.
  return [...headers.filter((_, index) => isOther(headers[index - (index % 2)])), NAME, stamp];
}

/** Returns a `fetch` that stamps each request, and merges the timestamp of each response. */
export function wrapFetch(clock, fetch = globalThis.fetch) {
  return async (input, init) => {
    const headers = new Headers(init?.headers ?? input.headers);
    headers.set(NAME, clock.now().toHex());
    const response = await fetch(input, { ...init, headers });
    // Only the host is logged, because the rest of a URL may contain secrets.
    const sender = URL.canParse(response.url) ? new URL(response.url).host : "a server";
    clock.extract(response.headers.get(NAME), sender);
    return response;
  };
}

/** Returns the field for a log line: `{ flocktime: "00000_2026-…" }`, with a new timestamp in text form. */
export function logFields(clock) {
  return { [NAME]: clock.now().toString() };
}
