// The side of a worker that runs in the program's thread.
import { setImmediate as nextTurn } from "node:timers/promises";
import { inspect, types } from "node:util";
import threads from "node:worker_threads";
import { decodeAnswer } from "./decode.mjs";
import { encodeValue, warnOfLoss } from "./encode.mjs";
import { HoltError, isError, isPromise } from "./errors.mjs";
import { Job } from "./job.mjs";
import { KEEPER_SOURCE } from "./keeper-source.mjs";
import { warn } from "./log.mjs";
import { ACK, failure, GIVE_BACK, notKept } from "./messages.mjs";
import { stopAtSignals } from "./signals.mjs";
import { now, TICK } from "./time.mjs";
import { beginProcess, withContext } from "./tracing.mjs";
/** @import { Log } from "./log.mjs" */
/** @import { Ended, FromKeeper, Reserved, Settings, Step, ToKeeper } from "./messages.mjs" */

/** Also one that a compiler has rewritten for an older JavaScript, and the `map` of an iterator. @param {any} value */
function isGenerator(value) {
  if (typeof value?.next !== "function") return false;
  if (value[Symbol.toStringTag] === "Iterator Helper") return true;
  return types.isGeneratorObject(value) || typeof value.throw === "function";
}

/** Whether an array has a promise, also in an array inside it. @param {unknown} value */
function holdsPromise(value) {
  if (!Array.isArray(value)) return false;
  const arrays = new Set([value]);
  for (const array of arrays) {
    if (array.some(isPromise)) return true;
    for (const item of array) if (Array.isArray(item)) arrays.add(item);
  }
  return false;
}

/**
 * Await a value, and the promises in an array, as Promise.all does. A promise in a field of an object is not the handler's work.
 * A failure waits for the other promises, so that the next attempt does not overlap them.
 * @param {any} pending @param {unknown[]} parents @returns {Promise<unknown>}
 */
async function settle(pending, parents = []) {
  const value = await pending;
  if (parents.includes(value) || !holdsPromise(value)) return value;
  const parts = Array.from(value, (item) => settle(item, [...parents, value]));
  await Promise.allSettled(parts);
  return Promise.all(parts);
}

/** Runs the handler for the jobs that its keeper sends, and sends their outcomes back. */
export class Worker {
  #handler;
  #queue;
  #textKeys;
  #log;
  #thread;
  #ended;
  #isStopping = false;
  /** @type {Map<string, Job>} By lease. */
  #jobs = new Map();
  /** @type {Ended[]} */
  #outcomes = [];

  /** @param {(job: Job) => unknown} handler @param {Settings} settings @param {boolean} textKeys @param {Log} log */
  constructor(handler, settings, textKeys, log) {
    this.#handler = handler;
    this.#queue = settings.queue;
    this.#textKeys = textKeys;
    this.#log = log;
    this.#thread = new threads.Worker(KEEPER_SOURCE, { eval: true, workerData: settings, execArgv: [] });
    const leaveSignals = settings.signals ? stopAtSignals(this) : undefined;
    this.#ended = new Promise((resolve, reject) => {
      this.#thread.on("error", reject).on("message", (/** @type {FromKeeper} */ message) => {
        if (message.end?.error) reject(new HoltError(...message.end.error));
        else if (message.end) resolve(undefined);
        else this.#receive(message);
      });
    }).finally(() => {
      leaveSignals?.();
      return this.#thread.terminate();
    });
  }

  /** Take no more jobs, give the handlers `drain` seconds, and give the other jobs back without spending an attempt. */
  async close() {
    this.#isStopping = true;
    this.#tell({ stop: true });
    await this.#ended.catch(() => {});
  }

  /** Wait until the worker has stopped. Throws the error that has stopped it, such as a refused token or hung handlers. */
  async wait() {
    await this.#ended;
  }

  /** @param {ToKeeper} message */
  #tell(message) {
    this.#thread.postMessage(message);
  }

  /** @param {string} text @param {string} [job] @param {unknown} [error] */
  #warn(text, job, error) {
    warn(this.#log, text, { queue: this.#queue, job, error });
  }

  /** @param {FromKeeper} message */
  #receive({ reserved, hasResult = false, isTimed = false, wantsReply, canceled = "", warning = "", job, error }) {
    if (warning) this.#warn(warning, job, error && new HoltError(...error));
    if (reserved) this.#begin(decodeAnswer(reserved, JSON.parse(reserved), this.#textKeys).jobs, hasResult, isTimed);
    if (wantsReply) setImmediate(() => this.#tell({}));
    this.#jobs.get(canceled)?._cancel(warning);
  }

  /**
   * After a handler that has computed the loop turns, so that outcomes leave and signals arrive.
   * @param {Reserved[]} list @param {boolean} hasResult @param {boolean} isTimed
   */
  async #begin(list, hasResult, isTimed) {
    const jobs = list.map((fields) => new Job(fields));
    list.forEach(({ lease }, i) => this.#jobs.set(lease, jobs[i]));
    let turned = now();
    for (const [i, { lease }] of list.entries()) {
      if (isTimed || now() > turned + TICK) {
        await nextTurn();
        await nextTurn(); // the first may come before the loop has read anything
        turned = now();
      }
      if (isTimed) this.#tell({ begun: lease });
      this.#run(list[i], jobs[i], hasResult);
    }
  }

  /** @param {Reserved} fields @param {Job} job @param {boolean} hasResult */
  async #run(fields, job, hasResult) {
    let outcome = GIVE_BACK;
    if (!this.#isStopping && !job._isCanceled) {
      job._span = beginProcess(this.#queue, fields);
      outcome = await withContext(job._span?.context, () => this.#call(job, hasResult));
      job._span?.end();
    }
    this.#jobs.delete(fields.lease);
    if (this.#outcomes.push(outcome === ACK ? fields.lease : [fields.lease, outcome]) === 1) {
      process.nextTick(() => this.#tell({ ended: this.#outcomes.splice(0) }));
    }
  }

  /** @param {Job} job @param {boolean} hasResult @returns {Promise<Step>} */
  async #call(job, hasResult) {
    let result;
    try {
      result = await this.#handler.call(undefined, job);
      if (holdsPromise(result)) result = await settle(result);
    } catch (error) {
      if (!job._isCanceled) this.#warn(`job ${job.id} has failed`, job.id, error);
      job._span?.fail(error);
      const lacksRoom = error instanceof HoltError && error.fullQueue && error.status === 503; // A full queue costs no attempt.
      if (lacksRoom) return job._outcome ?? { verb: "snooze", fields: '"seconds":1' };
      return job._outcome ?? failure("nack", isError(error) || typeof error === "string" ? error : inspect(error));
    }
    if (job._outcome) return job._outcome;
    if (result == null) return ACK;
    try {
      if (typeof result === "function" || isGenerator(result)) {
        const why = "its handler has returned a generator or a function, which nothing runs; do the work in the handler itself";
        this.#warn(`job ${job.id} has failed: ${why}`, job.id);
        job._span?.fail(why);
        return failure("fail", why);
      }
      const { text, needsTwin } = encodeValue(result, (value) => {
        if (hasResult) warnOfLoss(value, this.#log, { queue: this.#queue, job: job.id });
      });
      return { verb: "ack", result: text, resultField: needsTwin ? "results_exact" : "results" };
    } catch (error) { // The job is done, because a failure would repeat or undo its work.
      return notKept(isError(error) ? String(error.message) : inspect(error));
    }
  }
}
