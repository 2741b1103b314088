// Puts jobs, waits for their results, inspects and steers them, and starts workers.
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { apiFields, textOf } from "./arguments.mjs";
import { BATCH_MAX } from "./batches.mjs";
import { Declaration, declarationOf, QUEUE_OPTIONS } from "./declaration.mjs";
import { decodeAnswer } from "./decode.mjs";
import { encodeFields, refusePromiseOrError } from "./encode.mjs";
import { checkOptions, HoltError } from "./errors.mjs";
import { warn } from "./log.mjs";
import { pathOf } from "./members.mjs";
import { now, POLL, TICK } from "./time.mjs";
import { withCarrier } from "./traced-body.mjs";
import { activeContext, beginSend, carrierOf, commonContext } from "./tracing.mjs";
import { Worker } from "./worker.mjs";
/** @import { Id, Time } from "./arguments.mjs" */
/** @import { Send } from "./batches.mjs" */
/** @import { Client } from "./client.mjs" */
/** @import { QueueChanges, QueueOptions } from "./declaration.mjs" */
/** @import { Job } from "./job.mjs" */
/** @import { GoesOn } from "./members.mjs" */

const PUT_OPTIONS = ["id", "key", "tenant", "priority", "delay", "at", "expires", "expires_at", "remember"];
const SHARED_MAX = 10000; // The most declarations that a client caches, in case a program keeps opening new queues.

/**
 * @typedef {{ id?: Id, key?: Id, tenant?: Id, priority?: number, delay?: number, at?: Time, expires?: number, expires_at?: Time,
 *   remember?: number }} PutOptions
 * @typedef {PutOptions & { body: unknown }} NewJob
 * @typedef {{ id: string, is_duplicate: boolean }} Receipt
 * @typedef {"ready" | "leased" | "delayed" | "waiting" | "dead"} JobState
 * @typedef {{ id: string, number: number, queue: string, state: JobState, body: any, priority: number, attempts: number, key?: string,
 *   tenant?: string, age?: number, delay?: number, at?: number, expires_at?: number, lease?: number, holder?: string, error?: string,
 *   traceback?: string, trace_id?: string,
 *   history?: { started: number, duration: number, node?: string, worker?: string, error?: string }[] }} JobInfo
 * @typedef {{ ready: number, leased: number, delayed: number, waiting: number, dead: number, failing: number, is_paused: boolean,
 *   name?: string, failures?: number, finished?: number, waits?: { count: number, seconds: number },
 *   runs?: { count: number, seconds: number }, oldest?: number, unattended?: number, idle_workers?: number, max_jobs?: number,
 *   refusals?: number, last_error?: string, resumes_in?: number, paused_tenants?: string[], paused_tenant_count?: number,
 *   is_queue_paused?: boolean }} JobCounts Those of a tenant have only the required fields, `resumes_in` and `is_queue_paused`.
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
  /** @type {Declaration | undefined} */
  #declaration;

  /** @param {Client} client @param {string} name @param {QueueOptions} [options] */
  constructor(client, name, options = {}) {
    this.client = client;
    this.name = name;
    checkOptions(options, QUEUE_OPTIONS);
    if (Object.values(options).some((value) => value != null)) this.#declaration = this.#shareDeclaration(options);
  }

  /**
   * Put a job, and return its id once the cluster has the job. An `id` that the queue has, or remembers, is not put again.
   * @param {unknown} body @param {PutOptions} [options] @param {...never} surplus @returns {Promise<string>}
   */
  async put(body, options = {}, ...surplus) {
    if (surplus.length > 0) throw new HoltError("invalid", "put takes a body and options; a job has no name, so put that into the body");
    checkOptions(options, PUT_OPTIONS);
    const [receipt] = await this.#enqueue([apiFields({ ...options, body })], { isAlone: false });
    return receipt.id;
  }

  /**
   * Put up to 1,000 jobs, all or none. Each has `body`, and the options of `put`. Its receipt says whether it was a duplicate.
   * @param {readonly NewJob[]} jobs @returns {Promise<Receipt[]>}
   */
  async putMany(jobs) {
    if (!Array.isArray(jobs) || Array.from(jobs).some((job) => job?.body === undefined)) {
      throw new HoltError("invalid", "putMany takes an array of jobs such as { body, id }");
    }
    if (jobs.length > BATCH_MAX) {
      throw new HoltError("invalid", `putMany takes at most ${BATCH_MAX} jobs, not ${jobs.length}; call it for each part`);
    }
    for (const job of jobs) checkOptions(job, ["body", ...PUT_OPTIONS]);
    return jobs.length > 0 ? this.#enqueue(jobs.map(apiFields), { isAlone: true }) : [];
  }

  /**
   * What the job's handler has returned. Throws "failed" for a job that has failed, "timeout" after `wait`, or "not_found".
   * @param {Id} id @param {{ wait?: number }} options @returns {Promise<any>}
   */
  async result(id, options = {}) {
    checkOptions(options, ["wait"]);
    refusePromiseOrError(id); // Later, the refusal would reach all waits that share the request.
    id = textOf("id", id);
    const [wait, job] = [options.wait ?? 0, `job '${id}' of queue '${this.name}'`];
    for (const deadline = now() + wait; ;) {
      const found = await this.client._polls.add(this.#path, { id, deadline }, Buffer.byteLength(String(id)), this.#results);
      if (found.state === "done" && found.error) throw new HoltError("not_kept", `${job} is done, but ${found.error}`);
      if (found.state === "done") return found.result ?? null;
      if (found.state === "failed") {
        const details = { reason: found.reason, mayHaveRun: found.may_have_run === true };
        throw Object.assign(new HoltError("failed", `${job} has failed: ${found.error ?? "no reason was given"}`), details);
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

  /** How many jobs are in each state, of the queue or of one tenant. @param {{ tenant?: Id }} [options] @returns {Promise<JobCounts>} */
  async counts(options = {}) {
    checkOptions(options, ["tenant"]);
    const empty = { ready: 0, leased: 0, delayed: 0, waiting: 0, dead: 0, failing: 0, is_paused: false };
    if (options.tenant != null) return (await this.#ask("GET", "tenant", options)) ?? empty;
    const times = { waits: { count: 0, seconds: 0 }, runs: { count: 0, seconds: 0 }, oldest: 0, unattended: 0 };
    return (await this.#ask("GET", "counts")) ?? { name: String(this.name), ...empty, failures: 0, finished: 0, ...times };
  }

  /** A job in any state, or its dead letter. Null: it is done, or there is none. @param {Id} id @returns {Promise<JobInfo | null>} */
  async get(id) {
    return this.#ask("GET", "job", { job: textOf("id", id) });
  }

  /**
   * 100 or `limit` jobs, at most 1,000; dead ones only if `state` asks for them. Give its `cursor` as `after` for the next page.
   * @param {{ state?: JobState | "failing", tenant?: Id, prefix?: string, after?: string, limit?: number }} [options]
   * @returns {Promise<{ jobs: JobInfo[], has_more: boolean, cursor?: string }>}
   */
  async page(options = {}) {
    checkOptions(options, ["state", "tenant", "prefix", "after", "limit"]);
    const { limit, ...selection } = options;
    return (await this.#ask("GET", "jobs", { ...selection, count: limit })) ?? { jobs: [], has_more: false };
  }

  /** Remove a job in any state, or its dead letter. False: there is no such job. @param {Id} id @returns {Promise<boolean>} */
  async cancel(id) {
    return this.#steer("cancel", id);
  }

  /** End the delay or backoff of a job. False: there is no such job, or it has no delay. @param {Id} id @returns {Promise<boolean>} */
  async promote(id) {
    return this.#steer("promote", id);
  }

  /** Put one dead letter back. Returns 1, or 0 if there is no such letter. @param {Id} id @returns {Promise<number>} */
  async retry(id) {
    return Number(await this.#steer("retry", id));
  }

  /**
   * Put back the dead letters that came from this queue, or that it holds. Returns how many.
   * @param {never} [options] @returns {Promise<number>}
   */
  async retryAll(options) {
    if (options !== undefined) throw new HoltError("invalid", "retryAll() takes no options; retry(id) puts one dead letter back");
    return (await this.#ask("POST", "retry_all"))?.count ?? 0;
  }

  /**
   * Stop all workers from taking jobs, or those of one tenant, for `seconds` or until `resume`.
   * @param {{ seconds?: number, tenant?: Id }} [options]
   */
  async pause(options = {}) {
    checkOptions(options, ["seconds", "tenant"]);
    const tenant = options.tenant ?? undefined;
    await this.#changeSettings("POST", tenant === undefined ? "pause" : "tenant/pause", { ...options, tenant });
  }

  /** End the pause of the queue, or that of one tenant. @param {{ tenant?: Id }} [options] */
  async resume(options = {}) {
    checkOptions(options, ["tenant"]);
    const tenant = options.tenant ?? undefined;
    await this.#ask("POST", tenant === undefined ? "resume" : "tenant/resume", { tenant });
  }

  /** The options that are stored with the queue. @returns {Promise<QueueOptions>} */
  async options() {
    await this.#declaration?.store(this.client._members);
    return (await this.#ask("GET", "options"))?.options ?? {};
  }

  /** Change stored options, as an operator does. False removes one, and those that are not named stay. @param {QueueChanges} changes */
  async configure(changes) {
    checkOptions(changes, QUEUE_OPTIONS);
    for (const [name, value] of Object.entries(changes)) {
      if (value === null) throw new HoltError("invalid", `\`${name}\` is null; false removes an option`);
    }
    await this.#changeSettings("PATCH", "options", { options: changes });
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
    return new Worker(handler, { ...settings, declaration: this.#declaration?.body }, this.client._textKeys, this.client._log);
  }

  get #path() {
    return pathOf("queue", this.name);
  }

  /** Handles with the same options share a declaration, so a program may make a handle for each put. @param {QueueOptions} options */
  #shareDeclaration(options) {
    const { _declarations: known, _log: log } = this.client;
    const body = encodeFields(declarationOf(options), log);
    const key = this.#path + body;
    const declaration = known.get(key) ?? new Declaration(this.#path, body, (text) => warn(log, text, { queue: String(this.name) }));
    if (known.size >= SHARED_MAX) known.clear();
    known.set(key, declaration);
    return declaration;
  }

  /**
   * The answer, or null if the queue or the job does not exist. Without an Idempotency-Key it works while the state is full.
   * @param {string} method @param {string} verb @param {Record<string, any>} fields @param {GoesOn} [goesOn]
   */
  async #ask(method, verb, fields = {}, goesOn = undefined) {
    return this.#request(method, verb, fields, goesOn).catch((error) => {
      if (error.code !== "not_found") throw error;
      return null;
    });
  }

  /** @param {string} method @param {string} verb @param {Record<string, any>} fields @param {GoesOn} [goesOn] */
  async #request(method, verb, fields, goesOn) {
    return this.client._request(method, `${this.#path}/${verb}`, apiFields(fields), { once: false, goesOn, context: activeContext() });
  }

  /**
   * Whether the job was changed. If an attempt's answer was lost, a repeat that finds nothing to do cannot tell.
   * @param {string} verb @param {Id} id
   */
  async #steer(verb, id) {
    let isInDoubt = false;
    const answer = await this.#ask("POST", verb, { job: textOf("id", id) }, (error) => {
      isInDoubt = error.code === "unknown";
      return true;
    });
    if (isInDoubt && !answer) {
      const why = "an answer was lost, and the repeat has found nothing to do";
      throw new HoltError("unknown", `the ${verb} of job '${id}' of queue '${this.name}' may have been done: ${why}`);
    }
    return Boolean(answer);
  }

  /**
   * The API changes only a queue that exists. A declaration without options creates it.
   * @param {string} method @param {string} verb @param {Record<string, any>} fields
   */
  async #changeSettings(method, verb, fields) {
    await this.#declaration?.store(this.client._members);
    if (await this.#ask(method, verb, fields)) return;
    await this.#request("POST", "declare", declarationOf({}));
    await this.#request(method, verb, fields);
  }

  /**
   * Hand jobs to the batcher, which keeps a queue's puts in order. A call that `isAlone` shares its request with no other.
   * @param {Record<string, any>[]} given @param {{ isAlone: boolean }} options @returns {Promise<Receipt[]>}
   */
  async #enqueue(given, { isAlone }) {
    const [texts, path] = [given.map((job) => encodeFields(job, this.client._log)), this.#path];
    const spans = given.map((job) => beginSend(String(this.name), job.tenant));
    try {
      const jobs = texts.map((text, i) => ({ text, traced: withCarrier(text, carrierOf(spans[i]?.context)), context: spans[i]?.context }));
      const size = isAlone ? Infinity : jobs.reduce((sum, job) => sum + Buffer.byteLength(job.traced), 0);
      const receipts = await this.client._puts.add(path, { jobs, declaration: this.#declaration }, size, this.#put, this.client.timeout);
      spans.forEach((span, i) => span?.identify(receipts[i].id));
      return receipts;
    } catch (error) {
      for (const span of spans) span?.fail(error);
      throw error;
    } finally {
      for (const span of spans) span?.end();
    }
  }

  /** Each job has the context of its own put. The request joins a trace only if all its jobs belong to that trace. @type {Send} */
  #put = async (calls) => {
    const jobs = []; // In V8, `flatMap` takes many times as long as this loop.
    for (const call of calls) jobs.push(...call.jobs);
    for (const declaration of new Set(calls.map((call) => call.declaration))) {
      if (declaration?.isDue) await declaration.store(this.client._members);
    }
    const contexts = jobs.map((job) => job.context);
    const body = `{"jobs":[${jobs.map((job) => job.text).join(",")}]}`;
    const tracedBody = contexts.some(Boolean) ? `{"jobs":[${jobs.map((job) => job.traced)}]}` : body;
    const outgoing = { method: "POST", path: `${this.#path}/jobs`, body, tracedBody };
    const { text, answer } = await this.client._members.send(outgoing, { once: true, context: commonContext(contexts) });
    const { ids, duplicates } = decodeAnswer(text, answer);
    const receipts = jobs.map((_, i) => ({ id: ids[i], is_duplicate: duplicates[i] }));
    return calls.map((call) => receipts.splice(0, call.jobs.length));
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
