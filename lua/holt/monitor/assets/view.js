// Elements and formats for the other scripts. Nothing here parses markup, so users' text stays text.
/* exported brief, code, counted, duration, facts, field, short, sizeText, stateMark, table, targetOf, timeText, withCode */
"use strict";

/** @typedef {Node | string | number} Content */
/** @typedef {Content | null | undefined} Cell */

const LEVELS = new Map([["done", "good"], ["failed", "error"], ["stuck", "error"], ["dead", "error"], ["canceled", "dim"]]);
const CONTROLS = "a, button, input, summary";
const SVG = new Set(["svg", "polyline", "path", "rect", "line", "circle", "text", "title"]);

/** @param {string} id */
const $ = id => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {string} id Of an input or a select. */
const field = id => /** @type {HTMLInputElement} */ ($(id));

/** @param {Event} event */
const targetOf = event => /** @type {HTMLElement} */ (event.target);

/** @param {Content} content */
const toNode = content => content instanceof Node ? content : new Text(String(content));

/**
 * @param {string} tag
 * @param {Record<string, string | number | boolean>} attributes
 * @param {Content[]} children
 */
function make(tag, attributes, ...children) {
  const element = SVG.has(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value));
  element.append(...children.map(toNode));
  return element;
}

/**
 * Only what has changed is replaced, so that focus, selections and clicks survive.
 * @param {Node} parent
 * @param {Content[]} children
 */
function update(parent, children) {
  children.map(toNode).forEach((fresh, i) => {
    const old = parent.childNodes[i];
    if (!old) parent.appendChild(fresh);
    else if (old.cloneNode().isEqualNode(fresh.cloneNode())) update(old, [...fresh.childNodes]);
    else old.replaceWith(fresh);
  });
  while (parent.childNodes.length > children.length) parent.lastChild?.remove();
}

/**
 * If the focused control has moved to another row, the focus follows it. If it is gone, the focus stays in its section.
 * @param {string} id
 * @param {Content[]} children
 */
function show(id, ...children) {
  const parent = $(id), focused = document.activeElement;
  update(parent, children);
  if (!focused || focused.isConnected) return;
  const twin = [...parent.querySelectorAll(CONTROLS)].find(each => each.cloneNode().isEqualNode(focused.cloneNode()));
  const successor = /** @type {HTMLElement | null | undefined} */ (twin ?? parent.closest("section")?.querySelector("h2"));
  if (!successor) return;
  if (!twin) successor.tabIndex = -1;
  successor.focus({ preventScroll: true });
}

/** @type {(level: string, text: Content) => Element} */
const marked = (level, text) => make("span", { class: level }, text);

/** @param {string} state Of a run or a job. */
const stateMark = state => marked(`state ${LEVELS.get(state) ?? ""}`, state);

/** @param {string | undefined} text */
const code = text => text && make("code", {}, text);

/** @param {string} text What stands between backticks, such as a command, becomes code. */
const withCode = text => text.split(/`([^`]+)`/).map((part, i) => i % 2 === 1 ? make("code", {}, part) : part);

/** @param {string | undefined} text A long one is cut off after a few lines. */
const brief = text => text && make("span", { class: "brief" }, text);

/** @type {(tag: string, cells: Cell[]) => Element} */
const row = (tag, cells) => make("tr", {}, ...cells.map(cell => make(tag, cell == null ? { class: "absent" } : {}, cell ?? "–")));

/** @type {(id: string, head: Cell[], rows: Cell[][]) => void} */
const table = (id, head, rows) => show(id, row("th", rows.length ? head : ["None."]), ...rows.map(cells => row("td", cells)));

/** @type {(id: string, values: Record<string, Cell>) => void} A table of names and values, without the absent ones. */
const facts = (id, values) => show(id, ...Object.entries(values).filter(([, value]) => value != null).map(cells => row("td", cells)));

const short = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 }).format;

/** @type {(count: number, word: string) => string} */
const counted = (count, word) => `${count} ${word}${count === 1 ? "" : "s"}`;

/** @param {number} seconds */
function span(seconds) {
  const [unit, size] = Object.entries({ d: 86400, h: 3600, min: 60 }).find(([, size]) => seconds >= 2 * size) ?? ["s", 1];
  return `${Math.round(seconds / size)} ${unit}`;
}

/** @param {number} seconds */
const duration = seconds => seconds < 2 ? `${Math.round(seconds * 1000)} ms` : span(seconds);

/** @param {number} seconds Since 1970. */
const timeText = seconds => new Date(seconds * 1000).toLocaleString("sv");

/** @param {number} bytes */
function sizeText(bytes) {
  const power = [4, 3, 2].find(each => bytes >= 1024 ** each) ?? 1;
  return `${(bytes / 1024 ** power).toFixed(1)} ${"KMGT"[power - 1]}iB`;
}
