// The table of this node's handlers.
/* global $, duration, make, marked, short, show, sizeText, span, table */
/* exported showHandlers */

/**
 * @typedef {object} Handler
 * @property {string} kind
 * @property {string} name
 * @property {string} [place] The file and the line.
 * @property {number} calls
 * @property {number} errors
 * @property {{ message: string, age: number }} [last_error]
 * @property {number} seconds Of computing.
 * @property {number} bytes Allocated.
 * @property {number} running The number of calls under way.
 * @property {number} [oldest] The age of the oldest call under way, in seconds.
 * @property {number} [backlog]
 */

/** @param {Handler} handler */
function handlerCells(handler) {
  const error = handler.last_error;
  return [
    make("span", {}, marked("dim", handler.kind), " ", handler.name, make("code", { class: "dim" }, handler.place ?? "")),
    short(handler.calls),
    handler.errors > 0 ? marked("warning", short(handler.errors)) : 0,
    duration(handler.seconds),
    sizeText(handler.bytes),
    handler.running,
    handler.running > 0 ? duration(handler.oldest ?? 0) : null,
    handler.backlog ?? "?",
    error && make("span", {}, marked("warning", error.message), marked("dim", ` ${span(error.age)} ago`)),
  ];
}

/** @param {{ list: Handler[], count: number }} handlers */
function showHandlers({ list, count }) {
  const head = ["handler", "calls", "errors", "time", "allocated", "running", "oldest", "backlog", "last error"];
  const omitted = list.length < count ? `${list.length} of ${count} handlers; holt top shows more. ` : "";
  $("of-handlers").hidden = count === 0;
  table("handlers", head, list.map(handlerCells));
  show("handlers-note", omitted + "Time counts computing, not waiting.");
}
