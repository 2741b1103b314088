// What a worker and the thread of its keeper tell each other.
import { tracebackOf } from "./traceback.mjs";
/** @import { Access } from "./members.mjs" */

/**
 * @typedef {{ verb: string, fields?: string, result?: string, resultField?: "results" | "results_exact" | "not_kept",
 *   traceback?: string }} Step An operation on a lease. `fields` is JSON text without its braces; `result` and `traceback` are JSON text.
 * @typedef {{ lease: string, id: string, body: any, key?: string, tenant?: string, attempts: number, fence: number,
 *   error?: string, idempotency_key?: string, unique_key: string, traceparent?: string, tracestate?: string }} Reserved
 * @typedef {{ access: Access, queue: string, path: string, workers: number, drain: number, visibility?: number, timeout?: number,
 *   name: string, signals: boolean, declaration?: string }} Settings `declaration` is the body of that request.
 * @typedef {{ reserved?: string, hasResult?: boolean, isTimed?: boolean, wantsReply?: boolean, canceled?: string, warning?: string,
 *   job?: string, error?: ErrorFields, end?: { error?: ErrorFields } }} FromKeeper `reserved` is the JSON text of the answer to a reserve.
 *   With `wantsReply` the keeper waits for any message, which is due when these jobs have begun. `job` and `error` belong to `warning`.
 * @typedef {[code: string, message: string, status: number]} ErrorFields A HoltError loses its fields between threads.
 * @typedef {string | [string, Step]} Ended A lease with its outcome. A lease alone stands for ACK.
 * @typedef {{ begun?: string, ended?: Ended[], stop?: true }} ToKeeper
 */

/** @param {string} text @param {number} length */
const encodeText = (text, length) => JSON.stringify(Buffer.from(text.slice(0, length).replaceAll("\0", " ")).toString());

/** If `why` is an error, the step has its traceback. @param {string} verb @param {unknown} why @returns {Step} */
export function failure(verb, why) {
  const traceback = tracebackOf(why);
  return { verb, fields: `"error":${encodeText(String(why), 4000)}`, traceback: traceback && encodeText(traceback, 16000) };
}

/** The ack of a job whose result cannot be sent. @param {string} why @returns {Step} */
export const notKept = (why) => ({ verb: "ack", result: encodeText(why, 2000), resultField: "not_kept" });

/** @type {Step} */
export const ACK = { verb: "ack" };

/** @type {Step} */
export const GIVE_BACK = { verb: "snooze", fields: '"seconds":0' };
