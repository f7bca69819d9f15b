// Events, keys and results as text. Different values get different texts, and no text can reorder the text beside it.

import { html } from "./elements.js";

const LENGTH = 300; // characters of a key or result
const END = 99; // of these, from the end of the text
const ISOLATION = /[\u2068\u2069]/g; // marks around a text whose direction must not change what is beside it
const INVISIBLE = /[\p{Cc}\p{Cs}\p{Bidi_C}\u00ad\u200b\u2060-\u2064]|[^\S ]/gu;
const graphemes = new Intl.Segmenter();

/** A whole event. The braces around its fields are left out, so a text that looks like a field is in quotes. */
export function eventText(value) {
  if (typeof value === "string") return fieldName(value);
  const content = readable(value);
  return content.startsWith("{") && content !== "{}" ? content.slice(1, -1) : content;
}

/** A value with all its nesting. This uses no recursion, because a deep value could exhaust the stack. */
export function readable(value) {
  const parts = [];
  const pending = [{ value }]; // values and the punctuation between them, in reverse order
  while (pending.length) {
    const next = pending.pop();
    if (typeof next === "string") parts.push(next);
    else if (typeof next.value === "string") parts.push(unambiguous(next.value));
    else if (next.value === null || typeof next.value !== "object") parts.push(String(next.value));
    else {
      const isList = Array.isArray(next.value);
      parts.push(isList ? "[" : "{");
      pending.push(isList ? "]" : "}");
      for (const [i, [name, each]] of Object.entries(next.value).reverse().entries()) {
        if (i) pending.push(", ");
        pending.push({ value: each });
        if (!isList) pending.push(`${fieldName(name)} `);
      }
    }
  }
  return parts.join("");
}

/** A space ends the name of a field, so a name that contains a space is in quotes. */
const fieldName = (text) => (text.includes(" ") ? isolated(quoted(text)) : unambiguous(text));

/** A text. It is in quotes if it looks like another type or like several values, or if a part of it is invisible. */
function unambiguous(text) {
  const isNumber = !isNaN(text) && !/^-?\d{16,}$/.test(text); // large integers arrive as text
  const needsQuotes = isNumber || /^(true|false|null)$|^ | $| {2}|[",[\]{}]/.test(text) || text.search(INVISIBLE) >= 0;
  return isolated(needsQuotes ? quoted(text) : text);
}

function quoted(text) {
  return JSON.stringify(text).replace(INVISIBLE, (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/** A text, between marks if it has letters that are written from right to left. */
function isolated(text) {
  return /[\u0590-\u08ff\ufb1d-\ufefc\u{10800}-\u{1efff}]/u.test(text) ? `\u2068${text}\u2069` : text;
}

/** The beginning and end of a key or result. It is a copy, because a slice would keep the whole text in memory. */
export function short(value) {
  const content = readable(value);
  if (content.length <= LENGTH) return content;
  const letters = graphemes.segment(content);
  const start = content.slice(0, letters.containing(LENGTH - END).index);
  const { index, segment } = letters.containing(content.length - END);
  const end = content.slice(index + segment.length);
  const opening = /^[^\u2068]*\u2069/.test(end) ? "\u2068" : ""; // its own is in the part that is left out
  return [...start, `\u2069 [${content.length - start.length - end.length} characters omitted] `, opening, ...end].join("");
}

/** A function that tells whether a text contains what the user has typed, as it is shown or as it was published. */
export function matcher(typed) {
  if (!typed) return () => true;
  const forms = [typed, quoted(typed).slice(1, -1)].map((form) => form.toLowerCase());
  return (content) => {
    const plain = content.replace(ISOLATION, "").toLowerCase();
    return forms.some((form) => plain.includes(form));
  };
}

/** The children of an element that shows a text. Each part between marks has an element of its own. */
export function nodes(content) {
  const parts = String(content).split(/\u2068(.*?)\u2069/s).map((part) => part.replace(ISOLATION, ""));
  return parts.map((part, i) => (i % 2 ? html("bdi", {}, part) : part));
}
