// A job, and the outcome that its handler chooses.
import { inspect } from "node:util";
import { checkOptions, HoltError } from "./errors.mjs";
import { failure } from "./messages.mjs";
/** @import { Reserved, Step } from "./messages.mjs" */
/** @import { JobSpan } from "./tracing.mjs" */

/**
 * What a handler gets.
 * @template [Body=any]
 */
export class Job {
  /** @type {Step | undefined} */
  _outcome;
  _isCanceled = false;
  /** @type {JobSpan | undefined} */
  _span;
  /** @type {AbortController | undefined} Few handlers ask for it, and it is costly. */
  #controller;

  /** @param {Reserved} fields */
  constructor(fields) {
    this.id = fields.id;
    this.uniqueKey = fields.unique_key;
    /** @type {Body} */
    this.body = fields.body;
    this.key = fields.key;
    this.tenant = fields.tenant;
    this.attempts = fields.attempts;
    this.fence = fields.fence;
    this.error = fields.error;
  }

  /** It throws, so that no request goes out without a key. @deprecated Use `uniqueKey`. @returns {never} */
  get idempotencyKey() {
    throw new HoltError("invalid", "a job has no idempotencyKey; give job.uniqueKey to other systems, or use job.id within one queue");
  }

  /** It aborts when the job has been taken from the handler, whose outcome then means nothing. @returns {AbortSignal} */
  get signal() {
    return (this.#controller ??= new AbortController()).signal;
  }

  /** The span ends here, because the handler may never return. @param {string} why */
  _cancel(why) {
    const reason = new HoltError("canceled", why);
    this._isCanceled = true;
    this._span?.fail(reason);
    this._span?.end();
    (this.#controller ??= new AbortController()).abort(reason);
  }

  /** When the handler has ended, the job waits so long and comes again. No attempt is spent. @param {number} seconds */
  snooze(seconds) {
    if (typeof seconds !== "number" || !(seconds >= 0 && seconds <= 365 * 86400)) {
      throw new HoltError("invalid", `snooze takes seconds from 0 to a year, not '${seconds}'`);
    }
    this._outcome = { verb: "snooze", fields: `"seconds":${seconds}` };
  }

  /**
   * When the handler has ended, this attempt has failed. The next one, if any is left, comes after `delay` seconds or the queue's backoff.
   * @param {{ error?: unknown, delay?: number }} [options]
   */
  nack(options = {}) {
    checkOptions(options, ["error", "delay"]);
    const { error, delay } = options;
    const step = error == null ? { verb: "nack" } : failure("nack", error);
    if (delay != null) {
      if (typeof delay !== "number" || !(delay >= 0 && delay <= 365 * 86400)) {
        throw new HoltError("invalid", `\`delay\` takes seconds from 0 to a year, not ${inspect(delay)}`);
      }
      step.fields = [step.fields, `"delay":${delay}`].filter(Boolean).join(",");
    }
    this._outcome = step;
    this._span?.fail(error ?? "its handler has called nack");
  }

  /** When the handler has ended, the job becomes a dead letter, whatever attempts it has left. @param {unknown} why */
  fail(why) {
    this._outcome = failure("fail", why);
    this._span?.fail(why);
  }
}
