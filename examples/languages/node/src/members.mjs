// The members of one cluster. A request goes from member to member until one answers.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { HoltError, isTransient } from "./errors.mjs";
import { exchange, memberAt } from "./exchange.mjs";
import { now, SILENCE, TICK } from "./time.mjs";
/** @import { Outgoing, Reply } from "./exchange.mjs" */

/** @typedef {(error: HoltError, haveAllFailed: boolean) => boolean} GoesOn */
/** @typedef {{ urls: string[], token?: string, ca?: string, timeout: number }} Access */

/** @param {string} queue */
export const pathOf = (queue) => `/queues/${encodeURIComponent(queue)}`;

export class Members {
  #members;
  #current = 0;
  /** @type {Record<string, string>} */
  #headers = { "Content-Type": "application/json" };

  /** @param {Access} access */
  constructor(access) {
    if (access.token) this.#headers.Authorization = `Bearer ${access.token.trim()}`;
    this.#members = access.urls.map((url) => memberAt(url, access.ca));
    this.access = access;
  }

  /**
   * @param {Omit<Outgoing, "headers">} outgoing
   * @param {{ once?: boolean, wait?: number, silence?: number, goesOn?: GoesOn }} options `wait` is the time that the operation may take.
   * @returns {Promise<Reply>}
   */
  send({ method, path, body, onLate, onArriving }, { once = false, wait = 0, silence = SILENCE, goesOn = () => true }) {
    const headers = { ...this.#headers };
    if (once && method !== "GET") {
      headers["Idempotency-Key"] = randomUUID();
      headers["Idempotency-TTL"] = String(Math.ceil(Math.min(3600, Math.max(300, 2 * (this.access.timeout + wait)))));
    }
    return this.#insist({ method, path, headers, body, onLate, onArriving }, wait, silence, goesOn);
  }

  close() {
    for (const member of this.#members) member.agent.destroy();
  }

  /** @param {Outgoing} outgoing @param {number} wait @param {number} silence @param {GoesOn} goesOn */
  async #insist(outgoing, wait, silence, goesOn) {
    const [deadline, count] = [now() + wait + this.access.timeout, this.#members.length];
    const stall = this.access.timeout / count;
    /** @type {Map<number, HoltError>} */
    const errors = new Map();
    for (let tries = 1, mayHaveRun = false; ; tries++) {
      const index = this.#current;
      try {
        const left = Math.max(TICK, deadline - now());
        const limits = { silence: Math.max(TICK, Math.min(silence, left, this.access.timeout)), wait: Math.min(wait, left), stall };
        return await exchange(this.#members[index], outgoing, limits);
      } catch (error) {
        if (!(error instanceof HoltError) || (error.code !== "tls" && !isTransient(error))) throw error;
        const isFinal = error.code === "timeout" || error.mayHaveRun; // A repeat would get the same answer.
        if (isFinal && outgoing.path.startsWith("/calls/")) throw error;
        errors.set(index, error);
        mayHaveRun ||= error.code === "unknown" || [500, 502, 504].includes(error.status);
        if (this.#current === index) this.#current = (index + 1) % count;
        const isUntrusted = [...errors.values()].filter((each) => each.code === "tls").length === count;
        const reasons = [...errors].map(([i, each]) => `${this.#members[i].url}: ${each.message}`).join("; ");
        const answered = [error, ...errors.values()].find((each) => each.status > 0 && each.code !== "unreachable");
        const failed = mayHaveRun
          ? new HoltError("unknown", `no member has confirmed the request, which may have been done (${reasons})`)
          : new HoltError((answered ?? error).code, `no member has taken the request (${reasons})`);
        if (isUntrusted || now() >= deadline || !goesOn(failed, errors.size === count)) throw failed;
      }
      if (tries % count === 0) {
        silence *= 2;
        await sleep(Math.min(1, TICK * tries) * (500 + 500 * Math.random()));
      }
    }
  }
}
