// Puts jobs, waits for their results, and starts workers.
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { decodeAnswer } from "./decode.mjs";
import { encodeFields, refusePromiseOrError } from "./encode.mjs";
import { checkOptions, HoltError } from "./errors.mjs";
import { pathOf } from "./members.mjs";
import { now, POLL, TICK } from "./time.mjs";
import { withCarrier } from "./traced-body.mjs";
import { beginSend, carrierOf, commonContext } from "./tracing.mjs";
import { Worker } from "./worker.mjs";
/** @import { Send } from "./batches.mjs" */
/** @import { Client } from "./client.mjs" */
/** @import { Job } from "./job.mjs" */

/**
 * @typedef {{ id?: string, key?: string, tenant?: string, priority?: number, delay?: number, at?: number,
 *   expires?: number, expires_at?: number }} PutOptions
 *
 * @typedef {object} WorkOptions
 * @property {number} [workers] Handlers at a time. Default: 1.
 * @property {number} [drain] The seconds that a stop gives them. Default: 5.
 * @property {number} [visibility] It replaces the queue's option.
 * @property {number} [timeout] It replaces the queue's option.
 * @property {string} [name] It shows as a job's holder.
 * @property {boolean} [signals] False leaves SIGTERM and SIGINT to the program, which calls `close` itself.
 */

export class Queue {
  /** @param {Client} client @param {string} name */
  constructor(client, name) {
    this.client = client;
    this.name = name;
  }

  /**
   * Put a job, and return its id once the cluster has the job. An `id` that the queue has, or remembers, is not put again.
   * @param {unknown} body @param {PutOptions} [options] @returns {Promise<string>}
   */
  async put(body, options = {}) {
    checkOptions(options, ["id", "key", "tenant", "priority", "delay", "at", "expires", "expires_at"]);
    const [text, path] = [encodeFields({ ...options, body }, this.client._log), this.#path];
    const span = beginSend(String(this.name), options.tenant);
    try {
      const job = { text, traced: withCarrier(text, carrierOf(span?.context)), context: span?.context };
      const id = await this.client._puts.add(path, job, Buffer.byteLength(job.traced), this.#put, this.client.timeout);
      span?.identify(id);
      return id;
    } catch (error) {
      span?.fail(error);
      throw error;
    } finally {
      span?.end();
    }
  }

  /**
   * What the job's handler has returned. Throws "failed" for a job that has failed, "timeout" after `wait`, or "not_found".
   * @param {string} id @param {{ wait?: number }} options @returns {Promise<any>}
   */
  async result(id, options = {}) {
    checkOptions(options, ["wait"]);
    refusePromiseOrError(id); // Later, the refusal would reach all waits that share the request.
    const [wait, job] = [options.wait ?? 0, `job '${id}' of queue '${this.name}'`];
    for (const deadline = now() + wait; ;) {
      const found = await this.client._polls.add(this.#path, { id, deadline }, Buffer.byteLength(String(id)), this.#results);
      if (found.state === "done" && found.error) throw new HoltError("not_kept", `${job} is done, but ${found.error}`);
      if (found.state === "done") return found.result ?? null;
      if (found.state === "failed") {
        const details = { reason: found.reason, mayHaveRun: found.may_have_run === true };
        throw Object.assign(new HoltError("failed", `${job} has failed: ${found.error}`), details);
      }
      if (found.state === "unknown") {
        const why = found.keep
          ? `none with this id has ended in the last ${found.keep} s`
          : "the queue keeps no results: it has no option `keep`";
        throw new HoltError("not_found", `there is no ${job}, and ${why}`);
      }
      if (found.state === "pending" && !(now() < deadline)) {
        throw new HoltError("timeout", `${job} has not ended within ${wait} s; give a longer \`wait\`, and check that a worker runs`);
      }
    }
  }

  /**
   * Run `handler` for each job. It returns the job's result; if it throws, the job is tried again.
   * @param {(job: Job) => unknown} handler @param {WorkOptions} options
   */
  work(handler, options = {}) {
    if (typeof handler !== "function") throw new HoltError("invalid", "the handler is a function of a job; the options come after it");
    checkOptions(options, ["workers", "drain", "visibility", "timeout", "name", "signals"]);
    const { workers = 1, drain = 5, signals = true, visibility, timeout, name = `${hostname().slice(0, 48)}:${process.pid}` } = options;
    if (!Number.isInteger(workers) || workers < 1) throw new HoltError("invalid", `\`workers\` is a whole number above 0, not ${workers}`);
    if (!Number.isFinite(drain)) throw new HoltError("invalid", `\`drain\` is a number of seconds, not '${drain}'`);
    if (typeof signals !== "boolean") throw new HoltError("invalid", `\`signals\` is true or false, not '${signals}'`);
    const { access } = this.client._members;
    const settings = { access, queue: String(this.name), path: this.#path, workers, drain, visibility, timeout, name, signals };
    return new Worker(handler, settings, this.client._textKeys, this.client._log);
  }

  get #path() {
    return pathOf("queue", this.name);
  }

  /** Each job has the context of its own put. The request joins a trace only if all its jobs belong to that trace. @type {Send} */
  #put = async (jobs) => {
    const contexts = jobs.map((job) => job.context);
    const body = `{"jobs":[${jobs.map((job) => job.text)}]}`;
    const tracedBody = contexts.some(Boolean) ? `{"jobs":[${jobs.map((job) => job.traced)}]}` : body;
    const outgoing = { method: "POST", path: `${this.#path}/jobs`, body, tracedBody };
    const { text, answer } = await this.client._members.send(outgoing, { once: true, context: commonContext(contexts) });
    return decodeAnswer(text, answer).ids;
  };

  /** @type {Send} */
  #results = async (items) => {
    const wait = Math.max(0, Math.min(POLL, ...items.map((item) => item.deadline - now())));
    const fields = { ids: items.map((item) => item.id), wait };
    /** @type {{ results: { state: string }[] }} */
    const { results } = await this.client._request("POST", `${this.#path}/results`, fields, { once: false });
    if (results.length === 0) await sleep(TICK * 1000); // the member stops or reloads
    const isFull = results.some((found) => found.state !== "pending"); // then "pending" may mean that the answer had no more room
    return items.map((_, i) => (!results[i] || (isFull && results[i].state === "pending") ? { state: "again" } : results[i]));
  };
}
