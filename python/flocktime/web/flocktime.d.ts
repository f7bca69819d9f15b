/**
 * The same text as in Python's JSON: `00000_2026-11-23T01:57:54.123456Z_0007_00000000002a`. Timestamps compare with `<` and
 * sort with `sort()`.
 *
 * Every function also accepts the 32 hexadecimal digits of a header. For any other value, it throws an error whose `name` is
 * `"InvalidTimestamp"`.
 */
export type Timestamp = string;

export interface Fields {
  epoch: number;
  /** Microseconds since 1970. */
  physicalUs: number;
  /** Counts events within a microsecond. */
  logical: number;
  /** Identifies the clock that has issued the timestamp. */
  node: number;
}

/** The fields of a timestamp: `new Date(fields(timestamp).physicalUs / 1000)`. */
export function fields(timestamp: Timestamp): Fields;

/** The timestamp with these fields, which are 0 if they are missing. A string is converted as by `text()`. */
export function stamp(value: Partial<Fields> | string): Timestamp;

/** The text form of a timestamp. Use it for hexadecimal digits from a header or from storage, before you compare them. */
export function text(timestamp: string): Timestamp;

/** The 32 hexadecimal digits of a timestamp, as Python's `to_hex()` returns them. Never compare them with the text form. */
export function hex(timestamp: Timestamp): string;

/**
 * A hybrid logical clock that follows the server's time, whatever the clock of the device says.
 *
 * It uses the default drift limit of the Python clock. The clock merges the timestamp of every response that is ahead of
 * `interval().latest` by at most the drift limit. Consecutive requests to two servers whose clocks are 0.3 s apart therefore
 * keep their order, if the servers' drift limits allow that difference.
 *
 * A response that contradicts earlier responses does not change `interval()`, and sets `clock.problem` if it differs by more
 * than the drift limit. After three contradicting responses in a row that agree with each other, the clock adopts their time.
 */
export class Clock {
  /**
   * `date` replaces `Date.now`, for example to add the device's error that an earlier visit has measured. `fetch` and `now` are
   * for tests, and replace the global `fetch` and `performance.now`.
   */
  constructor(options?: { fetch?: typeof fetch; now?: () => number; date?: () => number });

  /** Whether a response has told the server's time. Before that, timestamps follow the clock of the device. */
  readonly synchronised: boolean;

  /** Why the latest response did not count, or `null`. */
  readonly problem: string | null;

  /**
   * The range in which the server's time lies, in milliseconds since 1970. It is infinite before the first response.
   *
   * The range is about as wide as the fastest round trip, and it grows by 0.4 ms per second until the next response. Timestamps
   * use the earliest time in the range, so a browser normally does not push the server's clock ahead.
   *
   * Time spent asleep is measured by the device's wall clock, so setting that clock forward looks like sleep. In both cases,
   * `interval()` widens by about that amount, and timestamps may be ahead of the server's time. The next response normally
   * corrects the error.
   *
   * `interval()` does not include the error of the server's own clock. In addition, the server's timestamps can be ahead of its
   * clock after it has merged a timestamp from elsewhere. `interval()` does not allow for that lead, which is at most the
   * server's drift limit.
   */
  interval(): { earliest: number; latest: number };

  /**
   * A new timestamp, greater than all that this clock has issued or merged.
   *
   * The exception: if a response shows that the clock was ahead of the server by more than the drift limit, the clock steps
   * back.
   *
   * Before the first response, the timestamp is provisional: it has the device's time, and a node id that begins with `ffff`.
   */
  now(): Timestamp;

  /**
   * A new timestamp that is greater than the stored timestamps, however wrong any clock is: `row.at = clock.nowAfter(row.at)`.
   *
   * `null` and `undefined` are skipped. The clock does not merge the stored timestamps, so a wrong timestamp affects only the
   * value that it belongs to. The result is never provisional, so `restamp` does not move it. Correct a provisional
   * timestamp before you pass it, because `restamp` can move that timestamp past the result.
   */
  nowAfter(...stored: (Timestamp | null | undefined)[]): Timestamp;

  /**
   * Merge a received timestamp, and return a new one that is greater.
   *
   * Throws a `DriftError` if the timestamp is ahead of `interval().latest` by more than the drift limit, an `EpochError` if the
   * epoch would rise by more than one or twice within a minute, or a `NodeCollision`. It then changes nothing. A clock that
   * has not issued a timestamp yet joins any epoch up to 1,440. With `trusted`, the epoch may rise by any number of steps.
   */
  update(timestamp: Timestamp, options?: { trusted?: boolean }): Timestamp;

  /** `fetch` with timestamps in both directions. It bypasses the browser's cache. */
  readonly fetch: typeof fetch;

  /**
   * Give provisional timestamps their true time, and keep their order. Other timestamps stay as they are.
   *
   * `now` and `update` return provisional timestamps until their clock has its first response. A corrected timestamp is no
   * longer provisional, so you can pass a whole outbox again. Hexadecimal digits always count as provisional, because version
   * 0.15 issued them without a mark. The correction assumes that nobody has changed the device's clock meanwhile.
   *
   * Before the first response, it throws an error named `"NotReady"`.
   */
  restamp(timestamps: Timestamp[]): Timestamp[];
}

export interface FeedEvent<Data = any> {
  stamp: Timestamp;
  /** `"event"`, `"pane"`, `"aside"`, `"gap"` (before this, events are missing) or `"watermark"` (all later ones are greater). */
  type: string;
  /** An integer beyond `Number.MAX_SAFE_INTEGER` or its negative is a string with all digits. */
  data: Data;
}

/** The options of `fetch` also apply, such as `headers` for authentication. `cache` is ignored. */
export interface FeedOptions extends RequestInit {
  /**
   * Begin after this timestamp.
   *
   * Omit `resume` to start at a timestamp from elsewhere, such as a snapshot's. That timestamp must not be ahead of the feed's
   * watermark, or you receive a `"gap"`.
   */
  after?: Timestamp;
  /** `after` is a `stamp` that this feed has delivered. If the server's log does not contain it, you receive a `"gap"`. */
  resume?: boolean;
  /** Aborting it closes the connection, and ends the stream without an error. */
  signal?: AbortSignal | null;
  fetch?: typeof fetch;
  /** Called before reconnecting after a failure. By default, `console.warn` tells when two in a row have failed. */
  onretry?: (reason: Error) => void;
}

/**
 * The events of an `EventFeed` as a stream. If the connection is lost, it continues after the last event.
 *
 * The stream reads from its connection only when you request a value, and `reader.cancel()` closes the connection. If rendering
 * is slow and you need only the latest state, read continuously and render on a timer. `tee()` shares one connection, but
 * everything that its slower reader has not yet read stays in memory, without a limit.
 *
 * Throws a `TypeError` if the URL is invalid. In Node, it must be complete. The stream ends with a `"FeedError"` if the
 * response is not an event feed (status 403, for example), or if an event is malformed or longer than 100,000 characters. After
 * a network error, 10 s of silence, or the status 408, 429 or 5xx, the stream reconnects instead.
 */
export function events(url: string | URL, options?: FeedOptions): AsyncStream<FeedEvent>;

export interface OrderedEvent extends FeedEvent {
  /** The index of its feed. */
  feed: number;
  /** An event with a greater timestamp came before. */
  late: boolean;
  /** The indexes of silent or lagging feeds, which may still deliver smaller timestamps. */
  missing: number[];
}

/**
 * Merge feeds into one stream in the order of their timestamps.
 *
 * An event waits until all feeds have reached its timestamp, except those that have not advanced for `maxSilence`
 * milliseconds. It waits for at most `maxWait` milliseconds, by default without a limit. An invalid `maxWait` throws a
 * `RangeError`. With `maxWait`, up to 10,000 events are read ahead in each feed.
 *
 * The merged stream contains no `"watermark"` values, and it ends with an error if any feed does.
 */
export function inOrder(
  feeds: ReadableStream<FeedEvent>[],
  options?: { maxSilence?: number; maxWait?: number },
): AsyncStream<OrderedEvent>;

/** In Safari, `for await` works on this stream, but not on the result of its `pipeThrough`. */
export type AsyncStream<Item> = ReadableStream<Item> & { [Symbol.asyncIterator](): AsyncIterableIterator<Item> };
