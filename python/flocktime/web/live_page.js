// Asks for the status each second. Names in it come from the network: set them as text, never as HTML.

import { html, isSelected, say, svg } from "./elements.js";
import { showEvents } from "./events.js";

const HISTORY_MS = 15 * 60_000;
const MINUTE_MS = 60_000;
const PATIENCE_MS = 4000;
// Labels in microseconds, the most important ones first.
const TICKS = [
  [0, "0"], [3.6e9, "1 h"], [1e6, "1 s"], [1e3, "1 ms"], [6e7, "1 min"], [3.15576e13, "1 year"], [8.64e10, "1 day"],
  [10, "10 µs"], [100, "100 µs"], [1e4, "10 ms"], [1e5, "100 ms"], [1e7, "10 s"], [5, "5 µs"], [9.46728e15, "300 years"],
];
const TIME_STEPS_S = [10, 15, 30, 60, 120, 180, 300, 600];

const find = (id) => document.getElementById(id);
const [chart, table] = [find("chart"), find("clocks").querySelector("tbody")];
let latest; // the latest answer
let answeredMs = performance.now();
let samples = []; // { at, clocks: Map of key to [offset, error bound] }
let selected = null; // the key of the clock whose last minute is shown

const utc = (ms) => new Date(ms).toISOString().slice(11, 19);

/** The server's answer, or a text that says why there is none. */
async function ask() {
  try {
    const url = `status?after=${samples.at(-1)?.at ?? 0}`;
    const response = await fetch(url, { signal: AbortSignal.timeout(PATIENCE_MS) });
    return response.ok ? await response.json() : `It answers with HTTP status ${response.status}.`;
  } catch {
    return "It cannot be reached.";
  }
}

async function poll() {
  const answer = await ask();
  setTimeout(poll, 1000);
  if (typeof answer === "object") {
    show(answer);
    answeredMs = performance.now();
  }
  const isSilent = performance.now() - answeredMs > PATIENCE_MS;
  document.documentElement.classList.toggle("stale", isSilent);
  if (isSilent) { // the only judgement that the server cannot make
    setTitle("unknown", "", latest?.name ?? "The server", " does not answer.");
    say(find("clocks-paused"), "The server does not answer. All values are out of date."); // The headline may be off screen.
    say(find("reason"), latest ? `${answer} The values are from ${utc(latest.time)} UTC.` : answer);
    say(find("remedy"), "Check that its process runs, and the network.");
  }
}

function setTitle(tone, ...parts) {
  say(find("title"), ...parts);
  document.title = parts.join("");
  const colour = { good: "royalblue", wrong: "red" }[tone] ?? "gray";
  const circle = `<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 2 2'><circle cx='1' cy='1' r='1' fill='${colour}'/></svg>`;
  document.querySelector("link[rel=icon]").href = `data:image/svg+xml,${circle}`;
}

function show(answer) {
  if (answer.feed && find("events").hidden) showEvents(find("events"), find("events-paused"));
  if (!answer.verdict) return showWithoutFlock();
  const { verdict, name, clocks, more, now_ms, time_us } = answer;
  latest = { ...answer, time: time_us === null ? Date.now() : time_us / 1000 };
  for (const { keys, rows } of answer.history) {
    for (const [at, ...values] of rows) {
      samples.push({ at, clocks: new Map(keys.map((key, i) => [key, values.slice(2 * i, 2 * i + 2)])) });
    }
  }
  // After a restart of the host, earlier samples seem to be from the future.
  samples = samples.filter(({ at }) => at > now_ms - HISTORY_MS && at <= now_ms);

  // A selection never hides a new headline.
  const isSameHeadline = find("title").textContent === verdict.title.join("");
  const isPaused = isSameHeadline && [document.querySelector("header"), find("history"), find("clocks")].some(isSelected);
  say(find("clocks-paused"), isPaused ? "The clocks are paused while you select text." : "");
  if (isPaused) return;

  setTitle(verdict.tone, ...verdict.title);
  say(find("source"), `flocktime, as ${name} sees it at ${utc(latest.time)}\u00a0UTC`);
  say(find("reason"), verdict.reason);
  say(find("remedy"), verdict.remedy);
  const warnings = find("warnings");
  if (warnings.textContent !== verdict.warnings.join("")) {
    warnings.replaceChildren(...verdict.warnings.map((text) => html("li", {}, text)));
  }
  say(find("more"), more ? `and ${more} more clocks` : "");
  find("history").hidden = find("clocks").hidden = false;
  showTable(clocks);
  if (!document.hidden) draw();
}

/** Remove what earlier answers have left: an error, or the clocks from before a restart. */
function showWithoutFlock() {
  latest = undefined;
  setTitle("good", "Events of this service");
  say(find("source"), "flocktime");
  for (const id of ["reason", "remedy", "warnings", "clocks-paused"]) say(find(id), "");
  find("history").hidden = find("clocks").hidden = true;
}

function showTable(clocks) {
  const buttons = () => [...table.querySelectorAll("button")];
  if (clocks.length !== table.rows.length || buttons().some(({ value }, i) => value !== clocks[i].key)) {
    const focused = table.querySelector(":focus");
    table.replaceChildren(...clocks.map(makeRow));
    if (focused) buttons().find(({ value }) => value === focused.value)?.focus();
  }
  const near = clocks.filter(({ state }) => state === "agrees").map(({ offset_us, error_us }) => Math.abs(offset_us) + error_us);
  const range = Math.max(10, ...near);
  clocks.forEach((clock, i) => {
    const row = table.rows[i];
    const [name, offset, error, picture, state] = row.cells;
    row.className = clock.state.replace(" ", "-");
    row.classList.toggle("fault", clock.has_fault);
    say(name.firstChild, clock.key ? clock.name : `${clock.name} (this one)`);
    name.firstChild.ariaPressed = clock.key === selected;
    say(offset, clock.offset);
    say(error, clock.error);
    picture.replaceChildren(drawOffset(clock, range));
    say(state, clock.state_text);
  });
}

function makeRow({ key }) {
  const onclick = () => {
    selected = selected === key ? null : key;
    showTable(latest.clocks);
    draw();
  };
  const cell = (className = "") => html("td", { className });
  return html("tr", {}, html("th", { scope: "row" }, html("button", { value: key, onclick })), cell(), cell(), cell("wide"), cell());
}

/** An offset with its error bound, or a triangle that points out of the range. */
function drawOffset({ offset_us: offset, error_us: error }, range) {
  const x = (us) => 40 + Math.max(-1, Math.min(1, us / range)) * 36;
  const made = svg("svg", { viewBox: "0 0 80 12", "aria-hidden": true }, svg("rect", { y: 1, width: 80, height: 10, rx: 2 }));
  if (offset === null) return made;
  if (Math.abs(offset) > range) {
    made.append(svg("polygon", { points: offset > 0 ? "70,1 78,6 70,11" : "10,1 2,6 10,11" }));
  } else {
    made.append(svg("path", { d: `M${x(offset - error)} 6H${x(offset + error)}` }), svg("circle", { cx: x(offset), cy: 6, r: 3 }));
  }
  return made;
}

/** Linear up to 10 µs, logarithmic beyond, so that one chart shows microseconds and hours. */
const scaled = (us) => Math.sign(us) * (Math.abs(us) <= 10 ? Math.abs(us) / 10 : 1 + Math.log10(Math.abs(us) / 10));

const tenths = (pixels) => Math.round(10 * pixels) / 10;

function draw() {
  const { clocks, now_ms, time } = latest;
  const clock = clocks.find(({ key }) => key === selected);
  say(find("chart-title"), clock ? `The last minute of ${clock.name}` : "How far each clock is from the flock");
  say(find("chart-note"), clock ? "The band is the error bound. Choose the clock again to see all." : "Choose a clock to see its last minute.");

  const [width, height, left, right, top, bottom] = [chart.clientWidth, chart.clientHeight, 66, 4, 8, 24];
  const first = clock ? now_ms - MINUTE_MS : Math.min(samples[0]?.at ?? now_ms, now_ms - MINUTE_MS);
  const shown = samples.filter(({ at }) => at >= first);
  // The wrong clocks, which are first in the table, are drawn last: on top.
  const lines = (clock ? [clock] : clocks.toReversed()).map((each) => ({ ...each, runs: runs(shown, each.key) }));

  const all = lines.flatMap(({ runs }) => runs.flat());
  const limit = (us) => Math.min(...TICKS.map(([tick]) => tick).filter((tick) => tick * 1.01 >= Math.max(us, clock ? 5 : 10)));
  const high = limit(all.reduce((most, { offset, error }) => Math.max(most, offset + error), 0));
  const low = -limit(all.reduce((most, { offset, error }) => Math.max(most, error - offset), 0));
  const x = (at) => tenths(left + ((at - first) / (now_ms - first)) * (width - left - right));
  const y = (us) => tenths(top + ((scaled(high) - scaled(us)) / (scaled(high) - scaled(low))) * (height - top - bottom));

  const drawn = [];
  const used = [];
  const ticks = TICKS.flatMap(([us, text]) => [[us, us ? `+${text}` : text], [-us, `−${text}`]]);
  for (const [us, text] of [...ticks.filter(([us]) => us === high || us === low), ...ticks]) {
    const at = y(us);
    if (us > high || us < low || used.some((other) => Math.abs(other - at) < 26)) continue;
    used.push(at);
    drawn.push(svg("path", { class: "grid", d: `M${left} ${at}H${width - right}` }));
    drawn.push(svg("text", { x: left - 8, y: at + 4, "text-anchor": "end" }, text));
  }
  const step = 1000 * TIME_STEPS_S.find((seconds) => (now_ms - first) / seconds < 10 * width);
  for (let at = Math.floor(time / step) * step; at > time - (now_ms - first); at -= step) {
    const middle = x(now_ms - time + at);
    if (middle < width - 30) drawn.push(svg("text", { x: middle, y: height - 4, "text-anchor": "middle" }, utc(at)));
  }
  const labels = [];
  for (const { name, offset, state, runs } of lines) {
    for (const run of runs) {
      const line = (sign) => run.map(({ at, offset, error }) => `${x(at)} ${y(offset + sign * error)}`);
      drawn.push(svg("path", { class: `band ${state}`, d: `M${[...line(1), ...line(-1).reverse()].join("L")}Z` }));
      drawn.push(svg("path", { class: state, d: `M${line(0).join("L")}` }, svg("title", {}, name)));
    }
    if (state === "wrong" && runs.length) {
      let at = y(runs.at(-1).at(-1).offset) + 18;
      while (at > height - bottom || labels.some((other) => Math.abs(other - at) < 16)) at -= 16;
      labels.push(at);
      drawn.push(svg("text", { class: "label", x: width - right - 4, y: at, "text-anchor": "end" }, `${name} ${offset}`));
    }
  }
  chart.style.setProperty("--bands", lines.length);
  chart.replaceChildren(...drawn);
}

/** The samples of a clock as lines, interrupted while its offset was unknown or the server did not run. */
function runs(samples, key) {
  const found = [];
  let last;
  for (const { at, clocks } of samples) {
    const [offset, error] = clocks.get(key) ?? [null];
    if (offset === null) continue;
    if (!(at < last + PATIENCE_MS)) found.push([]);
    found.at(-1).push({ at, offset, error: error ?? 0 });
    last = at;
  }
  return found;
}

addEventListener("resize", () => latest && draw());
poll();
