// Calls that come together share a request.
import { setImmediate as nextTurn } from "node:timers/promises";
import { HoltError, isTransient } from "./errors.mjs";
import { now } from "./time.mjs";

export const BATCH_MAX = 1000;
const BATCH_BYTES = 512 * 1024;

/**
 * @typedef {{ item: any, size: number, deadline: number, resolve: (answer: any) => void, reject: (error: unknown) => void }} Call
 * @typedef {{ at: number, error: HoltError }} Stall A request has given up after its time-out.
 * @typedef {(items: any[]) => Promise<any[]>} Send It returns an answer for each item.
 */

/** Whether a part of the refused request may succeed. @param {HoltError} error */
const mayAcceptPart = (error) => [400, 413].includes(error.status) || error.code === "wrong_version" || Boolean(error.fullQueue);

/** Returns the calls that remain. @param {Call[]} calls @param {Stall} stall */
function failOverdue(calls, { at, error }) {
  const code = error.code === "unknown" ? "unreachable" : error.code;
  const unsent = new HoltError(code, `nothing was sent, because an earlier request has timed out: ${error.message}`);
  for (const call of calls) if (call.deadline <= at) call.reject(unsent);
  return calls.filter((call) => !(call.deadline <= at));
}

/** Calls of one key share requests: one request is under way, and the calls that come meanwhile form the next, in their order. */
export class Batches {
  /** @type {Map<string, Call[]>} */
  #waiting = new Map();
  #isOrdered;

  /** @param {{ isOrdered?: boolean }} [options] Without order, as for long polls, no request waits for an earlier one. */
  constructor({ isOrdered = true } = {}) {
    this.#isOrdered = isOrdered;
  }

  /**
   * When a request gives up, the unsent calls that have waited for their `timeout` fail too.
   * @param {string} key @param {any} item @param {number} size @param {Send} send @returns {Promise<any>}
   */
  add(key, item, size, send, timeout = Infinity) {
    return new Promise((resolve, reject) => {
      const [call, waiting] = [{ item, size, deadline: now() + timeout, resolve, reject }, this.#waiting.get(key)];
      if (waiting) waiting.push(call);
      else this.#drain(key, [call], send);
    });
  }

  /** @param {string} key @param {Call[]} waiting @param {Send} send */
  async #drain(key, waiting, send) {
    this.#waiting.set(key, waiting);
    let stall;
    for (await nextTurn(); waiting.length > 0; await nextTurn()) {
      let [count, size] = [1, waiting[0].size];
      while (count < waiting.length && count < BATCH_MAX && (size += waiting[count].size) <= BATCH_BYTES) count++;
      const sent = this.#send(waiting.splice(0, count), send, stall);
      if (this.#isOrdered) stall = await sent;
    }
    this.#waiting.delete(key);
  }

  /** @param {Call[]} calls @param {Send} send @param {Stall} [stall] @returns {Promise<Stall | undefined>} The latest stall. */
  async #send(calls, send, stall) {
    if (stall) calls = failOverdue(calls, stall);
    if (calls.length === 0) return stall;
    try {
      const answers = await send(calls.map((call) => call.item));
      calls.forEach((call, i) => call.resolve(answers[i]));
    } catch (error) {
      if (calls.length > 1 && error instanceof HoltError && mayAcceptPart(error)) {
        const sent = this.#send(calls.slice(0, calls.length >> 1), send, stall); // nothing has changed: find the call that is at fault
        if (this.#isOrdered) stall = await sent;
        stall = await this.#send(calls.slice(calls.length >> 1), send, stall);
      } else {
        for (const call of calls) call.reject(error);
        if (error instanceof HoltError && isTransient(error) && !error.fullQueue) stall = { at: now(), error };
      }
    }
    return stall;
  }
}
