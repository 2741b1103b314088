// Elements and formats for the other scripts. Nothing here parses markup, so users' text stays text.
/* exported counted, duration, marked, short, sizeText, table, timeText */
"use strict";

/** @typedef {Node | string | number} Content */
/** @typedef {Content | null | undefined} Cell */

const SVG = new Set(["svg", "polyline", "path", "rect", "line", "circle", "text", "title"]);

/** @param {string} id */
const $ = id => /** @type {HTMLElement} */ (document.getElementById(id));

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

/** @type {(id: string, ...children: Content[]) => void} */
const show = (id, ...children) => update($(id), children);

/** @type {(level: string, text: Content) => Element} */
const marked = (level, text) => make("span", { class: level }, text);

/** @type {(tag: string, cells: Cell[]) => Element} */
const row = (tag, cells) => make("tr", {}, ...cells.map(cell => make(tag, {}, cell ?? "–")));

/** @type {(id: string, head: Cell[], rows: Cell[][]) => void} */
const table = (id, head, rows) => show(id, row("th", rows.length ? head : ["None."]), ...rows.map(cells => row("td", cells)));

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
