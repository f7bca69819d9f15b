// The events and stream windows of a service. The page stays open for days, so that everything here has a limit.

import { arrange, html, isSelected, say, svg } from "./elements.js";
import { events, fields } from "./flocktime.js";
import { eventText, matcher, nodes, readable, short } from "./readable.js";

const KEPT = 2000; // events that the filter searches
const CHARACTERS = 2_000_000; // of all these events
const PANES = 4000; // windows that the filter searches
const BARS = 40; // windows in a picture
const ROWS = 20; // in each table
const REDRAW_MS = 250;
const DIGITS = 12; // significant digits of a result that is no integer
const RETRY_MS = 3000; // after the server has refused the request

let panes = new Map(); // by key and window
const list = [];
let characters = 0; // in the list
let eventRows = new Map(); // the visible rows, by their entry in the list
let position; // the id of the last message
let began = ""; // the position of the first message in words, before which the page knows nothing
let reached = ""; // the time of the last message
let gaps = 0;
let latestGap = ""; // where it is, in words
let connectionProblem = "";
let isChanged = true;
let areKeysMissing = false; // because of the limit

/** The date and time of a timestamp. The id zero, which belongs to an empty feed, has no time. */
const dateTime = (stamp) => (fields(stamp).physicalUs === 0 ? "" : stamp.slice(6, 32).replace("T", " "));

/** The position of a message, without rounding. Earlier events of the same microsecond may have been evicted. */
function exactPosition(stamp, type) {
  const { logical } = fields(stamp);
  // The counter of a watermark is only a part of its checksum.
  return logical && type !== "watermark" ? `${dateTime(stamp)}, counter ${logical}` : dateTime(stamp);
}

/** Fill the section with events until the page is closed. `pauseSign` is visible wherever the user has scrolled. */
export function showEvents(section, pauseSign) {
  const filter = html("input", { type: "search", placeholder: "Show only …", ariaLabel: "Show only rows with this text" });
  const pause = html("button", {}, "Pause");
  const [rows, results] = [html("tbody", {}), html("tbody", {})];
  const [more, note] = [html("caption", {}), html("p", {})];
  const gapSign = html("p", { className: "problem", role: "status" });
  const connectionSign = html("p", { className: "problem", role: "status" });
  section.append(gapSign, connectionSign, html("h2", {}, "Stream windows"), html("table", {}, more, results));
  section.append(html("h2", {}, "Events in timestamp order"), html("div", { className: "controls" }, filter, pause));
  section.append(html("table", {}, rows), note);
  section.hidden = false;

  let isPaused = false;
  let isFilterChanged = false;
  let shown = snapshot(); // During a pause, the filter searches only what had arrived before it.
  filter.oninput = () => { isFilterChanged = true; };
  pause.onclick = () => {
    isPaused = !isPaused;
    say(pause, isPaused ? "Resume" : "Pause");
  };
  setInterval(() => {
    say(gapSign, gapWarning());
    say(connectionSign, connectionProblem);
    let reason = "";
    if (isPaused) reason = "The events are paused until you press Resume.";
    else if ([results, more, rows, note].some(isSelected)) reason = "The events are paused while you select text.";
    say(pauseSign, reason);
    if (gaps && note.textContent.startsWith("Complete")) say(note, ""); // also during a pause
    const hasNews = isChanged && !reason;
    if (hasNews) {
      shown = snapshot();
      isChanged = false;
    }
    if (hasNews || isFilterChanged) {
      isFilterChanged = false;
      drawEvents(shown, rows, note, filter.value);
      drawWindows(shown, results, more, filter.value);
    }
  }, REDRAW_MS);
  follow();
}

const snapshot = () => ({ entries: [...list], windows: [...panes.values()], until: reached });

function gapWarning() {
  if (!gaps) return "";
  return `Events may be missing. The feed has reported ${gaps === 1 ? "a gap" : `${gaps} gaps, the latest`} ${latestGap}.`;
}

function drawEvents({ entries, until }, rows, note, typed) {
  const isWanted = matcher(typed);
  const found = entries.filter(({ content }) => isWanted(content));
  eventRows = new Map(found.slice(-ROWS).map((entry) => [entry, eventRows.get(entry) ?? eventRow(entry)]));
  arrange(rows, [...eventRows.values()]);

  const sentences = [];
  if (!until) sentences.push("Waiting for events.");
  else if (gaps) sentences.push(`Received up to ${until} UTC, with ${gaps === 1 ? "a gap" : "gaps"}.`);
  else sentences.push(`Complete up to ${until} UTC, starting at ${began}. This covers what the service has published.`);
  const since = entries.find(({ time }) => time)?.time;
  if (typed && since) sentences.push(`The filter finds ${found.length} of the ${entries.length} rows since ${since}.`);
  if (found.length > ROWS) sentences.push(`Only the latest ${ROWS} are shown.`);
  say(note, sentences.join(" "));
}

function drawWindows({ windows }, results, more, typed) {
  const isWanted = matcher(typed);
  const all = series(windows).filter(({ label }) => isWanted(label));
  const shown = all.slice(0, ROWS).sort((one, other) => (one.label < other.label ? -1 : 1));
  results.replaceChildren(...shown.map(seriesRow));
  const hidden = all.length > ROWS ? `${all.length - ROWS} more rows have smaller results. The field below finds them. ` : "";
  const missing = areKeysMissing ? `Keys with small or old results are missing: the page keeps ${PANES} windows.` : "";
  say(more, hidden + missing);
}

/** Read events while the tab is visible, because browsers open only six connections to a server. */
async function follow() {
  let reader;
  document.addEventListener("visibilitychange", () => document.hidden && reader?.cancel());
  const onretry = () => { connectionProblem = "The feed was interrupted. Waiting for its next message."; };
  for (;;) {
    while (document.hidden) await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
    try {
      reader = events("events", { after: position, resume: true, onretry }).getReader();
      for (let next; !(next = await reader.read()).done; ) take(next.value);
    } catch (error) { // A proxy may answer with status 404 while the service restarts.
      reader = undefined;
      connectionProblem = `No further events: ${error.message}. The page keeps trying.`;
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }
}

function take({ stamp, type, data }) {
  const at = dateTime(stamp);
  position = stamp;
  began ||= exactPosition(stamp, type);
  reached = at.slice(11);
  connectionProblem = "";
  isChanged = true;
  if (type === "gap") {
    const after = dateTime(data.after).slice(0, 19);
    gaps += 1;
    latestGap = after ? `after ${after}\u00a0UTC` : "at its start";
  }
  if (type === "pane") keepPane(data);
  else if (type !== "watermark") keepEvent({ time: at.slice(11), type, content: describe(type, data) });
}

function keepEvent(entry) {
  list.push(entry);
  characters += entry.content.length;
  while (list.length > KEPT || characters > CHARACTERS) characters -= list.shift().content.length;
}

function keepPane(data) {
  const { key, window, series, start, kind, replaces } = data;
  for (const old of replaces) panes.delete(series + old);
  const value = Object.entries(data.value).map(([name, result]) => [name, typeof result === "number" ? result : short(result)]);
  const label = key === null ? "" : `${short(key)} `;
  panes.set(series + window, { series, label, start, kind, value, weight: Math.abs(value[0]?.[1]) || 0 });
  if (panes.size > 2 * PANES) { // the latest windows stay, and of one window the greatest results
    const order = ([, one], [, other]) => byStart(other, one) || other.weight - one.weight;
    const all = panes;
    panes = new Map([...all].sort(order).slice(0, PANES));
    const keys = (some) => new Set([...some.values()].map(({ series }) => series)).size;
    areKeysMissing ||= keys(panes) < keys(all);
  }
}

function describe(type, data) {
  if (type === "gap") return "Earlier events are missing.";
  if (type === "aside") return `Missing in its window (${readable(data.error ?? data.reason)}): ${eventText(data.record)}`;
  return eventText(data);
}

const cell = (className, content) => html("td", { className }, ...nodes(content));

function eventRow({ time, type, content }) {
  return html("tr", { className: type }, cell("time", time), html("td", {}, html("div", {}, ...nodes(content))));
}

const byStart = ({ start: one }, { start: other }) => (one === other ? 0 : one < other ? -1 : 1);

/** The results of all windows, by key and name, in the order of their windows. Keys with great results come first. */
function series(windows) {
  const [found, counts] = [new Map(), new Map()];
  for (const { series, label, weight, start, kind, value } of windows) {
    for (const [name, result] of value) {
      if (!found.has(series + name)) {
        found.set(series + name, { label: label + name, series, weight: 0, results: [] });
        counts.set(label + name, (counts.get(label + name) ?? 0) + 1);
      }
      const row = found.get(series + name);
      row.weight += weight;
      row.results.push({ start, kind, result });
    }
  }
  for (const row of found.values()) {
    row.results.sort(byStart);
    if (counts.get(row.label) > 1) row.label += ` (key ${row.series.slice(0, 4)})`; // such as a UUID and its text
  }
  return [...found.values()].sort((one, other) => other.weight - one.weight);
}

/** A result as it was published, or with a mark if it is rounded. */
function resultText(result) {
  if (typeof result === "string" || Number.isInteger(result)) return result;
  const rounded = +result.toPrecision(DIGITS);
  return rounded === result ? result : `≈${rounded}`;
}

function seriesRow({ label, results }) {
  const shown = results.slice(-BARS);
  const most = Math.max(...shown.map(({ result }) => Math.abs(result) || 0));
  const bars = shown.map(({ result }, i) => {
    const height = most ? (12 * Math.abs(result) || 0) / most : 0;
    return svg("rect", { x: 2 * (BARS - shown.length + i), y: 12 - height, width: 1.5, height });
  });
  const { start, kind, result } = shown.at(-1);
  const time = String(start).replace(/.*T(.{8}).*/, "$1");
  const state = { early: ", not complete", late: ", corrected" }[kind] ?? "";
  return html("tr", {},
    cell("", label),
    html("td", { className: "wide" }, svg("svg", { viewBox: `0 0 ${2 * BARS} 12`, "aria-hidden": true }, ...bars)),
    cell("", resultText(result)),
    cell("time", time + state));
}
