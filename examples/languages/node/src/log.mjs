// Where the library's warnings go.
import { HoltError } from "./errors.mjs";

/**
 * @typedef {{ queue?: string, job?: string, error?: unknown }} LogDetails `job` is the job's id.
 * @typedef {(message: string, details: LogDetails) => void} Log
 */

/** The time has the form that a node writes. An error that the message quotes is not repeated. @type {Log} */
export function logToConsole(message, { error }) {
  const isQuoted = error instanceof HoltError && message.includes(error.message);
  const causes = error === undefined || isQuoted ? [] : [error];
  console.error("%s %s", new Date().toISOString(), message, ...causes);
}

/** A `log` that fails must not change the outcome of a job or a call. @param {Log} log @param {string} text @param {LogDetails} details */
export async function warn(log, text, details) {
  const message = details.queue === undefined ? `holt: ${text}` : `holt: queue '${details.queue}': ${text}`;
  try {
    await log(message, details);
  } catch (error) {
    logToConsole(message, details);
    logToConsole("holt: the option `log` has failed", { error });
  }
}
