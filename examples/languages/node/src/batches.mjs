// Calls that come together share a request.
import { setImmediate as nextTurn } from "node:timers/promises";
import { HoltError } from "./errors.mjs";

export const BATCH_MAX = 1000;
const BATCH_BYTES = 512 * 1024;

/**
 * @typedef {{ item: any, size: number, resolve: (answer: any) => void, reject: (error: unknown) => void }} Call
 * @typedef {(items: any[]) => Promise<any[]>} Send It returns an answer for each item.
 */

/** Calls of one key share requests: one request is under way, and the calls that come meanwhile form the next, in their order. */
export class Batches {
  /** @type {Map<string, Call[]>} */
  #waiting = new Map();

  /** @param {string} key @param {any} item @param {number} size @param {Send} send @returns {Promise<any>} */
  add(key, item, size, send) {
    return new Promise((resolve, reject) => {
      const [call, waiting] = [{ item, size, resolve, reject }, this.#waiting.get(key)];
      if (waiting) waiting.push(call);
      else this.#drain(key, [call], send);
    });
  }

  /** @param {string} key @param {Call[]} waiting @param {Send} send */
  async #drain(key, waiting, send) {
    this.#waiting.set(key, waiting);
    for (await nextTurn(); waiting.length > 0; await nextTurn()) {
      let [count, size] = [1, waiting[0].size];
      while (count < waiting.length && count < BATCH_MAX && (size += waiting[count].size) <= BATCH_BYTES) count++;
      await this.#send(waiting.splice(0, count), send);
    }
    this.#waiting.delete(key);
  }

  /** @param {Call[]} calls @param {Send} send */
  async #send(calls, send) {
    try {
      const answers = await send(calls.map((call) => call.item));
      calls.forEach((call, i) => call.resolve(answers[i]));
    } catch (error) {
      if (calls.length > 1 && error instanceof HoltError && ([400, 413].includes(error.status) || error.code === "wrong_version")) {
        await this.#send(calls.slice(0, calls.length >> 1), send); // nothing has changed: find the call that is at fault
        await this.#send(calls.slice(calls.length >> 1), send);
      } else {
        for (const call of calls) call.reject(error);
      }
    }
  }
}
