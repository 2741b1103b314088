// The stack of an error and of its causes. Other fields of an error stay out, because they often hold a request with its credentials.
import { inspect } from "node:util";
import { isError } from "./errors.mjs";

const STACK_MAX = 4000; // Characters of one error.
const ERRORS_MAX = 10;

/** A long message must not push the frames out. @param {unknown} error */
function stackOf(error) {
  const text = isError(error) ? String(error.stack ?? error) : inspect(error, { depth: -1 });
  return text.length > STACK_MAX ? `${text.slice(0, STACK_MAX / 2)}\n...\n${text.slice(-STACK_MAX / 2)}` : text;
}

/** @param {unknown} thrown @returns {string | undefined} Undefined for what is no error. */
export function tracebackOf(thrown) {
  if (!isError(thrown)) return undefined;
  /** @type {Set<unknown>} The loop also visits what it adds. */
  const errors = new Set([thrown]);
  try {
    for (const error of errors) {
      if (!isError(error) || errors.size >= ERRORS_MAX) continue;
      if (error.cause != null) errors.add(error.cause);
      if (error instanceof AggregateError) error.errors.forEach((each) => errors.add(each));
    }
    return [...errors].slice(0, ERRORS_MAX).map(stackOf).join("\nCaused by: ");
  } catch {
    return undefined; // A getter of the error has thrown.
  }
}
