// Stores in the cluster the options that a program declares for a queue.
import { hostname } from "node:os";
import { HoltError } from "./errors.mjs";
import { now } from "./time.mjs";
/** @import { GoesOn, Members } from "./members.mjs" */

const RETRY_PAUSE = 2; // Seconds until a declaration that was refused with `full` or `wrong_version` is sent again.

/**
 * @typedef {{ visibility?: number, timeout?: number, attempts?: number, backoff?: number | { min?: number, max?: number }, dead?: string,
 *   rate?: number, concurrency?: number, max_jobs?: number, remember?: number, keep?: number,
 *   per_tenant?: { workers?: number, rate?: number } }} QueueOptions
 * @typedef {{ [Name in keyof QueueOptions]: QueueOptions[Name] | false }} QueueChanges False removes an option.
 */

export const QUEUE_OPTIONS = [
  "visibility", "timeout", "attempts", "backoff", "dead", "rate", "concurrency", "max_jobs", "remember", "keep", "per_tenant",
];

/** The fields of a request to `declare`. @param {QueueOptions} options */
export const declarationOf = (options) => ({ options, by: hostname().slice(0, 64) });

/** The declared options of one queue, and when to send them next. */
export class Declaration {
  #path;
  #warn;
  #dueAt = 0;
  #hasWarned = false;

  /** @param {string} path Of the queue. @param {string} body Of the request. @param {(message: string) => void} warn */
  constructor(path, body, warn) {
    this.#path = path;
    this.body = body;
    this.#warn = warn;
  }

  /** Whether `store` would send it now. */
  get isDue() {
    return now() >= this.#dueAt;
  }

  /** Have the next `store` send it again. */
  renew() {
    this.#dueAt = 0;
  }

  /**
   * Return once the cluster has the options, or has refused them for a reason that must not stop the program.
   * A producer may lack the permission, and workers must run while the state is full.
   * @param {Members} members @param {GoesOn} [goesOn]
   */
  async store(members, goesOn = () => true) {
    if (!this.isDue) return;
    try {
      const outgoing = { method: "POST", path: `${this.#path}/declare`, body: this.body };
      await members.send(outgoing, { goesOn: (error, haveAllFailed) => error.code !== "full" && goesOn(error, haveAllFailed) });
      this.#dueAt = Infinity;
    } catch (error) {
      if (!(error instanceof HoltError) || !["denied", "full", "wrong_version"].includes(error.code)) throw error;
      this.#dueAt = error.code === "denied" ? Infinity : now() + RETRY_PAUSE;
      if (!this.#hasWarned) this.#warn(`its options are not stored: ${error.message}`);
      this.#hasWarned = true;
    }
  }
}
