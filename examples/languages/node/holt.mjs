// Jobs and workflows of a holt cluster, over its HTTP API. The manual is docs/use/languages.md; holt for Python has the same names
// and behaviour.
//
// Client sends requests, and repeats them at the next member. Queue puts jobs and waits for results. Worker runs a handler, while its
// Keeper holds the leases in a thread, so that a handler may compute. That thread runs this file. Workflow starts and steers runs.
// Times are seconds.
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { hostname } from "node:os";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { urlToHttpOptions } from "node:url";
import { inspect } from "node:util";
import threads from "node:worker_threads";

const PATIENCE = 2; // a member that is silent for so long is left; it doubles with each round through the members
const POLL = 1; // a long poll for jobs; a stop waits for its answer, which may hold leases
const TICK = 0.05; // between two looks at the leases
const WATCH_PAUSE = 0.2; // A job that has run so long is watched for a cancel; also the least time between two such polls.
const WATCH_WAIT = 5;
const WATCH_MAX = 10000;
const LEAVING = 10; // the most that a stop waits for the cluster, after `drain`
const ECHO = 0.5; // a signal that comes again so soon is the same one, sent to the process and to its group
const BATCH_MAX = 1000;
const BATCH_BYTES = 512 * 1024;
const DEPTH_MAX = 100;

const now = () => performance.now() / 1000;

export class HoltError extends Error {
  /**
   * @param {string} code One of holt's error codes, or "failed" for a job or run.
   * @param {string} message
   * @param {number} status That of HTTP, or 0 if no member has refused the request.
   */
  constructor(code, message, status = 0) {
    super(message);
    this.name = "HoltError";
    this.code = code;
    this.status = status;
  }
}

/** @param {object} options @param {string[]} names */
function checkOptions(options, names) {
  if (typeof options !== "object" || options === null) {
    throw new HoltError("invalid", `the options are an object, not ${inspect(options)}; there are: ${names.join(", ")}`);
  }
  const unknown = Object.keys(options).find((name) => !names.includes(name));
  if (unknown) throw new HoltError("invalid", `there is no option '${unknown}'; there are: ${names.join(", ")}`);
}

/** Whether a value has only texts, finite numbers, plain objects and their like. @param {any} value @returns {boolean} */
function isPlain(value, depth = 0) {
  if (typeof value === "number") return Number.isFinite(value);
  if (typeof value !== "object" || value === null) return !value?.toJSON;
  if (depth > DEPTH_MAX || value.toJSON) return false;
  if (Array.isArray(value)) return value.every((item) => isPlain(item, depth + 1));
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const name in value) if (!isPlain(value[name], depth + 1)) return false;
  return true;
}

/** @param {string} _ @param {unknown} value */
function refuseLossy(_, value) {
  if (typeof value === "number" ? !Number.isFinite(value) : value instanceof Map || value instanceof Set) {
    throw new HoltError("invalid", `JSON cannot say ${inspect(value)}; use finite numbers, plain objects and arrays`);
  }
  return value;
}

/** JSON text. It throws for the values that JSON.stringify would change in silence. A replacer is slow. @param {unknown} value */
const encode = (value) => JSON.stringify(value, isPlain(value) ? undefined : refuseLossy);

// --- Requests --------------------------------------------------------------------------------------------------------

/** @typedef {{ url: string, root: http.RequestOptions, transport: typeof http | typeof https, agent: http.Agent }} Member */
/** @typedef {(error: HoltError, haveAllFailed: boolean) => boolean} GoesOn */

/** @param {string} url @param {string} [ca] @returns {Member} */
function memberAt(url, ca) {
  url = url.trim().replace(/\/+$/, "");
  if (!/^https?:\/\/[^/]/.test(url)) throw new HoltError("invalid", `'${url}' is not the URL of a member; write it as http://127.0.0.1:8080`);
  const root = urlToHttpOptions(new URL(`${url}/v1`));
  if (root.protocol === "http:") return { url, root, transport: http, agent: new http.Agent({ keepAlive: true }) };
  return { url, root, transport: https, agent: new https.Agent({ keepAlive: true, ca: ca ? readFileSync(ca) : undefined }) };
}

/** @param {number} status @param {any} answer */
function refusal(status, answer) {
  let { code, error: message = `the answer, with status ${status}, is not one of holt's API` } = answer ?? {};
  if (status === 401) message += "; check the `token` of connect(), or HOLT_TOKEN";
  else if (status === 413 && !code) [code, message] = ["too_large", `${message}; send less, or raise the member's max_body_bytes`];
  else if (status < 500 && ![408, 429].includes(status) && !code) {
    [code, message] = ["invalid", `${message}; check the URL, and that the member runs with --api`];
  }
  return new HoltError(code ?? "unreachable", message, status);
}

/** @param {NodeJS.ErrnoException} error @param {boolean} isSent */
function breakdown({ code = "", message }, isSent) {
  if (isSent) return new HoltError("unknown", message);
  if (/CERT|SIGNATURE/.test(code)) return new HoltError("tls", `${message}; give connect() the authority's file as \`ca\`, or set HOLT_CA`);
  return new HoltError("unreachable", `${message || code}; check the URL, and that the member runs with --http and --api`);
}

/** @param {unknown} error */
const isTransient = (error) => error instanceof HoltError
  && (error.code === "unreachable" || ([0, 500, 503, 504].includes(error.status) && !["tls", "wrong_version"].includes(error.code)));

/** @type {WeakMap<object, string>} The text of an answer with jobs. It passes between threads faster than its objects. */
const textOfJobs = new WeakMap();

/**
 * @param {Member} member
 * @param {{ method: string, path: string, headers: Record<string, string>, body?: string }} request
 * @param {number} seconds
 * @returns {Promise<any>}
 */
function exchange({ url, root, transport, agent }, { method, path, headers, body }, seconds) {
  return new Promise((resolve, reject) => {
    let isSent = false;
    const { hostname: host, port, auth } = root;
    const target = /^[\w/-]*$/.test(path) ? root.path + path : urlToHttpOptions(new URL(`${url}/v1${path}`)).path;
    const request = transport.request({ host, port, auth, path: target, method, headers, agent }, (response) => {
      let text = "";
      response.setEncoding("utf8").on("data", (piece) => (text += piece)).on("error", fail).on("end", () => {
        let answer;
        try {
          answer = JSON.parse(text);
        } catch { /* refused below */ }
        if (answer?.jobs) textOfJobs.set(answer, text);
        if (response.statusCode === 200 && answer) resolve(answer);
        else reject(refusal(response.statusCode ?? 0, answer));
      });
    });
    const fail = (/** @type {Error} */ error) => reject(breakdown(error, isSent));
    // After a long computation the timer is due, but the answer may be there: the loop reads first.
    const timer = setTimeout(() => setImmediate(() => request.destroy(new Error("timed out"))), seconds * 1000);
    request.on("socket", (socket) => {
      if (request.reusedSocket) isSent = true;
      else socket.once(transport === https ? "secureConnect" : "connect", () => (isSent = true));
    });
    request.on("error", fail).on("close", () => clearTimeout(timer)).end(body);
  });
}

/**
 * @typedef {object} ClientOptions
 * @property {string} [token] Default: HOLT_TOKEN.
 * @property {string} [ca] The PEM file of the authority. Default: HOLT_CA.
 * @property {number} [timeout] It limits each request. Default: 30.
 */

/** The members of one cluster. It connects when it is first used. */
export class Client {
  #members;
  #current = 0;
  /** @type {Record<string, string>} */
  #headers = { "Content-Type": "application/json" };

  /** @param {string | string[]} urls Default: HOLT_URL, with commas between URLs. @param {ClientOptions} options */
  constructor(urls = [], options = {}) {
    checkOptions(options, ["token", "ca", "timeout"]);
    const { token = process.env.HOLT_TOKEN, ca = process.env.HOLT_CA, timeout = 30 } = options;
    if (urls.length === 0) urls = process.env.HOLT_URL || "http://127.0.0.1:8080";
    if (token) this.#headers.Authorization = `Bearer ${token.trim()}`;
    this.#members = (Array.isArray(urls) ? urls : String(urls).split(",")).map((url) => memberAt(url, ca));
    this.timeout = timeout;
    /** The arguments for the same client in another thread. @type {() => [string[], ClientOptions]} */
    this._arguments = () => [this.#members.map((member) => member.url), { token, ca, timeout }];
  }

  /** @param {string} name @param {never} [options] */
  queue(name, options) {
    if (options !== undefined) throw new HoltError("invalid", "queue() takes only a name; set its options with `holt queue options`");
    return new Queue(this, name);
  }

  /** @param {string} name @param {never} [options] */
  workflow(name, options) {
    if (options !== undefined) throw new HoltError("invalid", "workflow() takes only a name; its options and function are written in Lua");
    return new Workflow(this, name);
  }

  /** The open runs of each workflow that the token may read. @returns {Promise<RunCounts[]>} */
  async workflows() {
    return (await this.request("GET", "/workflows")).workflows;
  }

  /**
   * Any operation of the API, by its path below /v1. The request goes from member to member until one answers.
   * @param {string} method
   * @param {string} path
   * @param {Record<string, any> | string} fields They may be JSON text.
   * @param {{ once?: boolean, patience?: number, goesOn?: GoesOn }} options `once` gives a write an Idempotency-Key. Each member has
   *   `patience` seconds, besides the `wait` or `timeout` among the fields. `goesOn` is asked before each repeat.
   * @returns {Promise<any>}
   */
  async request(method, path, fields = {}, { once = true, patience = PATIENCE, goesOn = () => true } = {}) {
    const given = typeof fields === "string" ? {} : fields;
    const wait = (given.wait ?? 0) + (given.timeout ?? 0);
    const headers = { ...this.#headers };
    let body;
    if (["POST", "PUT", "PATCH"].includes(method)) body = typeof fields === "string" ? fields : JSON.stringify(fields);
    else if (Object.keys(given).length > 0) path += `?${new URLSearchParams(Object.entries(given).filter(([, value]) => value != null))}`;
    if (once && method !== "GET") {
      headers["Idempotency-Key"] = randomUUID();
      headers["Idempotency-TTL"] = String(Math.ceil(Math.min(3600, Math.max(300, 2 * (this.timeout + wait)))));
    }
    const request = { method, path, headers, body };
    return this.#insist((member, seconds) => exchange(member, request, seconds), wait, patience, goesOn);
  }

  /** Close the connections. Idle ones do not keep the process alive. */
  close() {
    for (const member of this.#members) member.agent.destroy();
  }

  /** @param {(member: Member, seconds: number) => Promise<any>} ask @param {number} wait @param {number} patience @param {GoesOn} goesOn */
  async #insist(ask, wait, patience, goesOn) {
    const [deadline, count] = [now() + wait + this.timeout, this.#members.length];
    /** @type {Map<number, HoltError>} */
    const errors = new Map();
    for (let tries = 1, mayHaveRun = false; ; tries++) {
      const index = this.#current;
      try {
        return await ask(this.#members[index], Math.max(TICK, Math.min(wait + patience, deadline - now())));
      } catch (error) {
        if (!(error instanceof HoltError) || (error.code !== "tls" && !isTransient(error))) throw error;
        errors.set(index, error);
        mayHaveRun ||= error.code === "unknown" || [500, 502, 504].includes(error.status);
        if (this.#current === index) this.#current = (index + 1) % count;
        const isUntrusted = [...errors.values()].filter((each) => each.code === "tls").length === count;
        const reasons = [...errors].map(([i, each]) => `${this.#members[i].url}: ${each.message}`).join("; ");
        const failed = mayHaveRun
          ? new HoltError("unknown", `no member has confirmed the request, which may have been done (${reasons})`)
          : new HoltError(error.code, `no member has taken the request (${reasons})`);
        if (isUntrusted || now() >= deadline || !goesOn(failed, errors.size === count)) throw failed;
      }
      if (tries % count === 0) {
        patience *= 2;
        await sleep(Math.min(1, TICK * tries) * (500 + 500 * Math.random()));
      }
    }
  }
}

/** @param {string | string[]} [urls] @param {ClientOptions} [options] */
export const connect = (urls, options) => new Client(urls, options);

/**
 * @typedef {{ item: any, size: number, resolve: (answer: any) => void, reject: (error: unknown) => void }} Call
 * @typedef {(items: any[]) => Promise<any[]>} Send It returns an answer for each item.
 */

/** Calls of one key share requests: one request is under way, and the calls that come meanwhile form the next, in their order. */
class Batches {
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

// --- Queues ----------------------------------------------------------------------------------------------------------

/**
 * @typedef {{ id?: string, key?: string, tenant?: string, priority?: number, delay?: number, at?: number }} PutOptions
 *
 * @typedef {object} WorkOptions
 * @property {number} [workers] Handlers at a time. Default: 1.
 * @property {number} [drain] The seconds that a stop gives them. Default: 5.
 * @property {number} [visibility] It replaces the queue's option.
 * @property {number} [timeout] It replaces the queue's option.
 * @property {string} [name] It shows as a job's holder.
 */

/** @param {string} queue */
const pathOf = (queue) => `/queues/${encodeURIComponent(queue)}`;

export class Queue {
  #batches = new Batches();
  #turn = 0; // names the batch of the calls of `result` that have not been sent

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
    checkOptions(options, ["id", "key", "tenant", "priority", "delay", "at"]);
    const text = encode({ ...options, body });
    return this.#batches.add("put", text, Buffer.byteLength(text), this.#put);
  }

  /**
   * What the job's handler has returned. Throws "failed" for a dead or canceled job, "timeout" after `wait`, or "not_found".
   * @param {string} id @param {{ wait?: number }} options @returns {Promise<any>}
   */
  async result(id, options = {}) {
    checkOptions(options, ["wait"]);
    const [wait, job] = [options.wait ?? 0, `job '${id}' of queue '${this.name}'`];
    for (const deadline = now() + wait; ;) {
      const found = await this.#batches.add(`results ${this.#turn}`, { id, deadline }, Buffer.byteLength(String(id)), this.#results);
      if (found.state === "done" && found.error) throw new HoltError("not_kept", `${job} is done, but ${found.error}`);
      if (found.state === "done") return found.result ?? null;
      if (found.state === "failed") throw new HoltError("failed", `${job} has failed: ${found.error}`);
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
    checkOptions(options, ["workers", "drain", "visibility", "timeout", "name"]);
    const { workers = 1, drain = 5, visibility, timeout, name = `${hostname().slice(0, 48)}:${process.pid}` } = options;
    if (!Number.isInteger(workers) || workers < 1) throw new HoltError("invalid", `\`workers\` is a whole number above 0, not ${workers}`);
    if (!Number.isFinite(drain)) throw new HoltError("invalid", `\`drain\` is a number of seconds, not '${drain}'`);
    return new Worker(handler, { client: this.client._arguments(), queue: this.name, workers, drain, visibility, timeout, name });
  }

  /** @type {Send} */
  #put = async (jobs) => (await this.client.request("POST", `${pathOf(this.name)}/jobs`, `{"jobs":[${jobs}]}`)).ids;

  /** @type {Send} */
  #results = async (items) => {
    this.#turn++; // later calls do not wait behind this long poll
    const wait = Math.max(0, Math.min(POLL, ...items.map((item) => item.deadline - now())));
    const fields = { ids: items.map((item) => item.id), wait };
    /** @type {{ results: { state: string }[] }} */
    const { results } = await this.client.request("POST", `${pathOf(this.name)}/results`, fields, { once: false });
    if (results.length === 0) await sleep(TICK * 1000); // the member stops or reloads
    const isFull = results.some((found) => found.state !== "pending"); // then "pending" may mean that the answer had no more room
    return items.map((_, i) => (!results[i] || (isFull && results[i].state === "pending") ? { state: "again" } : results[i]));
  };
}

// --- Workflows -------------------------------------------------------------------------------------------------------

/**
 * @typedef {"running" | "waiting" | "stuck" | "done" | "failed" | "canceled"} RunState
 * @typedef {{ name: string, running: number, waiting: number, stuck: number, failing: number }} RunCounts
 * @typedef {{ id: string, state: RunState, tenant?: string, started: number, ended?: number, error?: string }} RunSummary
 * @typedef {{ name: string, kind: "step" | "txn" | "sleep" | "wait" | "child" | "job" | "each" | "undo", began: number, ended?: number,
 *   value?: any, counts?: { begun: number, done: number, failed: number, total?: number },
 *   error?: string, due?: number, signals?: string[], signal?: string, target?: string, id?: string }} RunStep
 * @typedef {RunSummary & { workflow: string, version?: number, input?: any, result?: any, attempts?: number, is_canceled?: boolean,
 *   held_by?: { kind: string, text: string, tenant?: string, step?: string, target?: string, id?: string },
 *   key?: string, priority?: number, is_trimmed?: boolean,
 *   parent?: { workflow: string, id: string }, inbox: { name: string, value?: any, at: number }[], steps: RunStep[] }} Run
 */

/** @type {Record<string, string | undefined>} */
const WITHOUT_RESULT = { failed: "has failed", canceled: "was canceled", stuck: "is stuck" };

/** The runs of a workflow, whose function is written in Lua. A call for an unknown run throws "not_found", except `get`. */
export class Workflow {
  /** @param {Client} client @param {string} name */
  constructor(client, name) {
    this.client = client;
    this.name = name;
  }

  /**
   * Start a run. False: a run with this id is open or kept.
   * @param {string} id @param {unknown} [input] @param {Omit<PutOptions, "id">} [options] @returns {Promise<boolean>}
   */
  async start(id, input, options = {}) {
    checkOptions(options, ["key", "tenant", "priority", "delay", "at"]);
    return (await this.#ask("POST", "runs", { ...options, run: id, input })).is_new;
  }

  /**
   * Put a signal into the inbox of a run, unless one of its last 100 signals had this `signal_id`. False: the run has ended.
   * @param {string} id @param {string} name @param {unknown} [value] @param {{ signal_id?: string }} [options] @returns {Promise<boolean>}
   */
  async signal(id, name, value, options = {}) {
    checkOptions(options, ["signal_id"]);
    return (await this.#ask("POST", "signal", { ...options, run: id, signal: name, value })).is_open;
  }

  /**
   * Have a run undo its steps and end; with `force` it ends at once. False: it has ended before.
   * @param {string} id @param {{ reason?: string, force?: boolean }} [options] @returns {Promise<boolean>}
   */
  async cancel(id, options = {}) {
    checkOptions(options, ["reason", "force"]);
    return (await this.#ask("POST", "cancel", { ...options, run: id })).is_open;
  }

  /**
   * Let a stuck run go on; without an id, all of them. Returns how many. Throws "not_found" for a run that is not stuck.
   * @param {string} [id] @param {{ skip?: string }} [options] @returns {Promise<number>}
   */
  async retry(id, options = {}) {
    checkOptions(options, ["skip"]);
    if (id === undefined && options.skip !== undefined) return this.retryAll(options);
    return (await this.#ask("POST", id === undefined ? "retry_all" : "retry", { ...options, run: id })).count;
  }

  /**
   * Let the stuck or failing runs go on now; with `skip`, those that have this record, which the code lacks. Returns how many.
   * @param {{ tenant?: string, state?: "stuck" | "failing", skip?: string }} [options] @returns {Promise<number>}
   */
  async retryAll(options = {}) {
    checkOptions(options, ["tenant", "state", "skip"]);
    return this.#steer("retry_page", options);
  }

  /**
   * Cancel the open runs of a tenant, or in a state; the state "open" selects all. Returns how many.
   * @param {{ tenant?: string, state?: string, reason?: string, force?: boolean }} options @returns {Promise<number>}
   */
  async cancelAll(options = {}) {
    checkOptions(options, ["tenant", "state", "reason", "force"]);
    return this.#steer("cancel_page", options);
  }

  /**
   * What the run has returned. Throws "failed", "canceled", "stuck", or "timeout" after `wait`.
   * @param {string} id @param {{ wait?: number }} [options] @returns {Promise<any>}
   */
  async result(id, options = {}) {
    checkOptions(options, ["wait"]);
    const [wait, run] = [options.wait ?? 0, `run '${id}' of workflow '${this.name}'`];
    for (const deadline = now() + wait; ;) {
      const found = await this.#ask("GET", "result", { run: id, wait: Number(Math.max(0, Math.min(POLL, deadline - now())).toFixed(3)) });
      if (found.state === "done") return found.result ?? null;
      if (WITHOUT_RESULT[found.state]) throw new HoltError(found.state, `${run} ${WITHOUT_RESULT[found.state]}: ${found.error}`);
      if (!(now() < deadline)) {
        throw new HoltError("timeout", `${run} has not ended within ${wait} s; give a longer \`wait\`, and see with \`get\` why it waits`);
      }
      await sleep(TICK * 1000); // a member that stops or reloads ends each poll at once
    }
  }

  /** A run with its steps, or null. @param {string} id @returns {Promise<Run | null>} */
  async get(id) {
    return this.#ask("GET", "run", { run: id }).catch((error) => {
      if (error.code !== "not_found") throw error;
      return null;
    });
  }

  /**
   * The first 100 or `count` open runs, or those of one state and tenant.
   * @param {{ state?: RunState | "failing", tenant?: string, count?: number }} [options] @returns {Promise<RunSummary[]>}
   */
  async runs(options = {}) {
    checkOptions(options, ["state", "tenant", "count"]);
    const count = options.count ?? 100;
    let page = await this.page({ ...options, count: Math.min(count, 1000) });
    const runs = page.runs;
    while (runs.length < count && page.has_more && page.cursor) {
      page = await this.page({ ...options, after: page.cursor, count: Math.min(count - runs.length, 1000) });
      runs.push(...page.runs);
    }
    return runs;
  }

  /**
   * At most 1,000 runs of the same list. Give its `cursor` as `after` for the next page.
   * @param {{ state?: RunState | "failing", tenant?: string, after?: string, count?: number }} [options]
   * @returns {Promise<{ runs: RunSummary[], has_more: boolean, cursor?: string }>}
   */
  async page(options = {}) {
    checkOptions(options, ["state", "tenant", "after", "count"]);
    return this.#ask("GET", "runs", options);
  }

  /** @param {string} verb @param {Record<string, any>} fields @returns {Promise<number>} */
  async #steer(verb, fields) {
    let page = await this.#ask("POST", verb, fields);
    let count = page.count;
    while (page.has_more) {
      page = await this.#ask("POST", verb, { ...fields, after: page.cursor }).catch((error) => {
        if (count === 0) throw error;
        throw new HoltError("unknown", `${count} runs were changed, and then: ${error.message}; call again for the rest`);
      });
      count += page.count;
    }
    return count;
  }

  /**
   * A cancel or retry may be repeated, and works without an Idempotency-Key while the cluster's state is full.
   * @param {"GET" | "POST"} method @param {string} verb @param {Record<string, any>} fields
   */
  #ask(method, verb, fields) {
    const path = `/workflows/${encodeURIComponent(this.name)}/${verb}`;
    return this.client.request(method, path, method === "GET" ? fields : encode(fields), { once: ["runs", "signal"].includes(verb) });
  }
}

// --- Workers ---------------------------------------------------------------------------------------------------------

/**
 * @typedef {{ verb: string, fields?: string, result?: string }} Step An operation on a lease. `fields` is JSON text without its braces.
 * @typedef {{ lease: string, id: string, body: any, key?: string, tenant?: string, attempts: number, fence: number,
 *   error?: string, idempotency_key?: string }} Reserved
 * @typedef {{ client: [string[], ClientOptions], queue: string, workers: number, drain: number, visibility?: number, timeout?: number,
 *   name: string }} Settings
 * @typedef {{ reserved?: string, hasResult?: boolean, isTimed?: boolean, canceled?: string, warning?: string,
 *   end?: { error?: [string, string, number] } }} FromKeeper `reserved` is the JSON text of the answer to a reserve.
 * @typedef {{ begun?: string, ended?: string, stop?: true }} ToKeeper `ended` is a list of [lease, Step] as JSON text.
 */

/** @param {string} verb @param {unknown} why @returns {Step} */
function failure(verb, why) {
  return { verb, fields: `"error":${JSON.stringify(Buffer.from(String(why).slice(0, 4000).replaceAll("\0", " ")).toString())}` };
}

/** @type {Step} */
const GIVE_BACK = { verb: "snooze", fields: '"seconds":0' };

/** What a handler gets. */
export class Job {
  /** @type {Step | undefined} */
  _outcome;
  _isCanceled = false;
  /** @type {AbortController | undefined} Few handlers ask for it, and it is costly. */
  #controller;

  /** @param {Reserved} fields */
  constructor(fields) {
    this.id = fields.id;
    this.idempotencyKey = fields.idempotency_key ?? fields.id;
    this.body = fields.body;
    this.key = fields.key;
    this.tenant = fields.tenant;
    this.attempts = fields.attempts;
    this.fence = fields.fence;
    this.error = fields.error;
  }

  /** It aborts when the job has been taken from the handler, whose outcome then means nothing. */
  get signal() {
    return (this.#controller ??= new AbortController()).signal;
  }

  /** @param {string} why */
  _cancel(why) {
    this._isCanceled = true;
    (this.#controller ??= new AbortController()).abort(new HoltError("canceled", why));
  }

  /** When the handler has ended, the job waits so long and comes again. No attempt is spent. @param {number} seconds */
  snooze(seconds) {
    if (typeof seconds !== "number" || !(seconds >= 0 && seconds <= 365 * 86400)) {
      throw new HoltError("invalid", `snooze takes seconds from 0 to a year, not '${seconds}'`);
    }
    this._outcome = { verb: "snooze", fields: `"seconds":${seconds}` };
  }

  /** When the handler has ended, the job becomes a dead letter, whatever attempts it has left. @param {unknown} why */
  fail(why) {
    this._outcome = failure("fail", why);
  }
}

/** Runs the handler for the jobs that its keeper sends, and sends their outcomes back. */
export class Worker {
  #handler;
  #queue;
  #thread;
  #ended;
  #isStopping = false;
  /** @type {Map<string, Job>} By lease. */
  #jobs = new Map();
  /** @type {[string, Step][]} */
  #outcomes = [];

  /** @param {(job: Job) => unknown} handler @param {Settings} settings */
  constructor(handler, settings) {
    this.#handler = handler;
    this.#queue = settings.queue;
    this.#thread = new threads.Worker(new URL(import.meta.url), { workerData: { holtKeeper: settings }, execArgv: [] });
    this.#ended = new Promise((resolve, reject) => {
      this.#thread.on("error", reject).on("message", (/** @type {FromKeeper} */ message) => {
        if (message.end?.error) reject(new HoltError(...message.end.error));
        else if (message.end) resolve(undefined);
        else this.#receive(message);
      });
    }).finally(() => {
      workers.delete(this);
      return this.#thread.terminate();
    });
    enlist(this);
  }

  /** Take no more jobs, give the handlers `drain` seconds, and give the other jobs back without spending an attempt. */
  async close() {
    this.#isStopping = true;
    this.#tell({ stop: true });
    await this.#ended.catch(() => {});
  }

  /** Wait until the worker has stopped. Throws the error that has stopped it, such as a refused token. */
  async wait() {
    await this.#ended;
  }

  /** @param {ToKeeper} message */
  #tell(message) {
    this.#thread.postMessage(message);
  }

  /** @param {...unknown} words */
  #warn(...words) {
    console.error("holt: queue '%s':", this.#queue, ...words);
  }

  /** @param {FromKeeper} message */
  #receive({ reserved, hasResult = false, isTimed = false, canceled = "", warning = "" }) {
    if (warning) this.#warn(warning);
    if (reserved) this.#begin(JSON.parse(reserved).jobs, hasResult, isTimed);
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
      this.#run(lease, jobs[i], hasResult);
    }
  }

  /** @param {string} lease @param {Job} job @param {boolean} hasResult */
  async #run(lease, job, hasResult) {
    const outcome = this.#isStopping || job._isCanceled ? GIVE_BACK : await this.#call(job, hasResult);
    this.#jobs.delete(lease);
    if (this.#outcomes.push([lease, outcome]) === 1) {
      process.nextTick(() => this.#tell({ ended: JSON.stringify(this.#outcomes.splice(0)) }));
    }
  }

  /** @param {Job} job @param {boolean} hasResult @returns {Promise<Step>} */
  async #call(job, hasResult) {
    let result;
    try {
      result = await this.#handler.call(undefined, job);
    } catch (error) {
      if (!job._isCanceled) this.#warn(`job ${job.id} has failed`, error);
      return job._outcome ?? failure("nack", error instanceof Error || typeof error === "string" ? error : inspect(error));
    }
    try {
      return job._outcome ?? { verb: "ack", result: result != null ? encode(result) : undefined };
    } catch (error) {
      return hasResult ? failure("fail", `its result is no JSON value: ${error}`) : { verb: "ack" };
    }
  }
}

/**
 * @typedef {{ text: string, id: string, visibility: number, timeout?: number, began: number, renewed: number, due: number,
 *   isRenewing: boolean, hasResult?: boolean }} Lease
 */

/** Reserves jobs for the idle handlers, renews their leases, and reports outcomes. A lease is `#held` until its outcome is decided. */
class Keeper {
  #settings;
  #port;
  #client;
  #batches = new Batches();
  /** @type {Map<string, Lease>} */
  #held = new Map();
  /** @type {Map<string, Lease>} Of canceled jobs whose handlers still run. */
  #revoked = new Map();
  #watchAt = 0; // the earliest time of the next poll for cancels
  #running = 0; // handlers
  #reporting = 0; // outcomes that the cluster has not confirmed
  #cutAt = Infinity; // the end of `drain`, once the worker stops
  #isTaking = true;
  #isCutOff = false; // a warning has said that no member answers
  #wake = () => {};
  /** @type {HoltError | undefined} */
  #error;

  /** @param {Settings} settings @param {threads.MessagePort} port */
  constructor(settings, port) {
    this.#settings = settings;
    this.#port = port.on("message", (message) => this.#receive(message));
    this.#client = new Client(...settings.client);
  }

  async run() {
    this.#take();
    while ((this.#isTaking || this.#held.size + this.#revoked.size > 0 || this.#reporting > 0) && now() < this.#cutAt + LEAVING) {
      for (const lease of this.#held.values()) this.#tend(lease);
      if (now() >= this.#cutAt) for (const text of this.#revoked.keys()) this.#letGo(text);
      await sleep(TICK * 1000);
    }
    if (this.#reporting > 0) {
      this.#tell({ warning: `the cluster has not confirmed the end of ${this.#reporting} jobs; they come again when their leases end` });
    }
    this.#tell({ end: { error: this.#error && [this.#error.code, this.#error.message, this.#error.status] } });
  }

  /** @param {FromKeeper} message */
  #tell(message) {
    this.#port.postMessage(message);
  }

  /** @param {ToKeeper} message */
  #receive({ begun = "", ended = "[]", stop }) {
    const timed = this.#held.get(begun);
    if (timed?.timeout) timed.due = now() + timed.timeout;
    if (stop) this.#stop();
    for (const [text, outcome] of JSON.parse(ended)) {
      const lease = this.#held.get(text);
      this.#running--;
      if (lease) this.#end(lease, outcome);
      else this.#letGo(text);
    }
    this.#wake();
  }

  #stop() {
    this.#cutAt = Math.min(this.#cutAt, now() + this.#settings.drain);
  }

  async #take() {
    const { queue, workers, visibility, name } = this.#settings;
    while (this.#cutAt === Infinity) {
      const count = Math.min(workers - this.#running, 2 * workers - this.#running - this.#reporting, BATCH_MAX);
      if (count <= 0) {
        await new Promise((resolve) => (this.#wake = () => resolve(undefined)));
        continue;
      }
      try {
        const fields = { count, wait: POLL, visibility, worker: name };
        const answer = await this.#client.request("POST", `${pathOf(queue)}/reserve`, fields, { once: false, goesOn: this.#goesOn });
        this.#isCutOff = false;
        if (answer.jobs.length > 0) this.#admit(answer);
        else await sleep(10); // a member that stops or reloads ends each poll at once
      } catch (error) {
        if (!(error instanceof HoltError)) throw error;
        if (this.#cutAt < Infinity) break;
        this.#tell({ warning: `no job is taken: ${error.message}` });
        if (isTransient(error) || error.code === "codec") continue; // one job's body
        this.#error = error;
        this.#stop();
      }
    }
    this.#isTaking = false;
  }

  /** @type {GoesOn} */
  #goesOn = (error, haveAllFailed) => {
    if (haveAllFailed && !this.#isCutOff) this.#tell({ warning: `the worker keeps trying: ${error.message}` });
    this.#isCutOff ||= haveAllFailed;
    return this.#cutAt === Infinity;
  };

  /** @param {{ jobs: Reserved[], visibility: number, timeout?: number, keeps_results?: boolean }} answer */
  #admit(answer) {
    const { jobs, visibility, keeps_results: hasResult } = answer;
    const [renewed, isStopping] = [now(), this.#cutAt < Infinity];
    const timeout = this.#settings.timeout ?? answer.timeout;
    for (const { lease: text, id } of jobs) {
      const lease = { text, id, visibility, timeout, began: renewed, renewed, due: Infinity, isRenewing: false, hasResult };
      this.#held.set(text, lease);
      if (isStopping) this.#end(lease, GIVE_BACK);
    }
    if (isStopping) return;
    this.#running += jobs.length;
    this.#tell({ reserved: textOfJobs.get(answer), hasResult, isTimed: timeout !== undefined });
  }

  /** @param {Lease} lease */
  #tend(lease) {
    const time = now();
    if (time >= this.#cutAt) {
      this.#cancel(lease, GIVE_BACK, "is given back, because the worker stops");
    } else if (time >= lease.due) {
      const why = `did not end within ${lease.timeout} s (option 'timeout')`;
      this.#cancel(lease, failure("nack", `it ${why}`), why);
    } else if (time >= lease.renewed + lease.visibility) {
      this.#cancel(lease, GIVE_BACK, "has a lease that was not renewed in time; another worker may have the job");
    } else if (time >= lease.renewed + lease.visibility / 3 && !lease.isRenewing) {
      this.#renew(lease, time);
    } else if (time >= Math.max(this.#watchAt, lease.began + WATCH_PAUSE)) {
      this.#watch();
    }
  }

  /** One long poll. The cancel of any running job ends it, so a job that begins meanwhile needs no poll of its own. */
  async #watch() {
    this.#watchAt = Infinity;
    const path = `${pathOf(this.#settings.queue)}/watch`;
    const fields = { leases: [...this.#held.keys()].slice(0, WATCH_MAX), wait: WATCH_WAIT };
    let pause = WATCH_PAUSE;
    try {
      const { lost } = await this.#client.request("POST", path, fields, { once: false, goesOn: () => false });
      for (const text of lost) this.#revoke(text);
    } catch (error) {
      if (!isTransient(error)) pause = WATCH_WAIT; // An older member lacks the route. The next renewal finds the cancel.
    }
    this.#watchAt = now() + pause;
  }

  /** The cluster has ended the lease. If its time is over too, `#tend` deals with it. @param {string} text */
  #revoke(text) {
    const lease = this.#held.get(text);
    if (!lease || now() >= lease.renewed + lease.visibility) return;
    this.#revoked.set(text, lease);
    this.#cancel(lease, undefined, "was canceled while it ran");
  }

  /** A handler or `drain` has ended. For a canceled job the cluster refuses this step, and frees its key. @param {string} text */
  async #letGo(text) {
    const lease = this.#revoked.get(text);
    if (!lease) return;
    this.#revoked.delete(text);
    this.#reporting++;
    await this.#submit(lease, GIVE_BACK).catch(() => {}); // The key is also free when the lease expires.
    this.#reporting--;
    this.#wake();
  }

  /** @param {Lease} lease @param {number} asked */
  async #renew(lease, asked) {
    lease.isRenewing = true;
    const holds = await this.#submit(lease, { verb: "extend", fields: `"visibility":${lease.visibility}` }).catch(() => undefined);
    lease.isRenewing = false;
    if (holds) lease.renewed = asked;
    else if (holds === false) this.#revoke(lease.text);
  }

  /** @param {Lease} lease @param {Step | undefined} outcome @param {string} why */
  #cancel(lease, outcome, why) {
    if (!this.#held.has(lease.text)) return;
    this.#tell({ canceled: lease.text, warning: `job ${lease.id} ${why}` });
    this.#end(lease, outcome);
  }

  /** @param {Lease} lease @param {Step | undefined} outcome */
  #end(lease, outcome) {
    this.#held.delete(lease.text);
    if (outcome) this.#report(lease, outcome);
  }

  /** @param {Lease} lease @param {Step} outcome */
  async #report(lease, outcome) {
    this.#reporting++;
    try {
      const holds = await this.#submit(lease, outcome);
      if (!holds) this.#tell({ warning: `job ${lease.id} may run again: its lease had ended before the ${outcome.verb}` });
    } catch (error) {
      if (!(error instanceof HoltError)) throw error;
      if (isTransient(error)) this.#report(lease, outcome);
      else if ([400, 413].includes(error.status) && outcome.result) {
        const refused = failure("fail", `its result was refused: ${error.message}`);
        this.#report(lease, lease.hasResult ? refused : { verb: "ack" });
      } else this.#tell({ warning: `job ${lease.id} may run again: ${error.message}` });
    }
    this.#reporting--;
    this.#wake();
  }

  /**
   * The answer says whether the lease still held. A repeat does no harm, so these requests need no Idempotency-Key.
   * @param {Lease} lease @param {Step} step @returns {Promise<boolean>}
   */
  #submit({ text, visibility }, { verb, fields = "", result }) {
    return this.#batches.add(verb + fields, { text, result }, result ? Buffer.byteLength(result) : 0, async (items) => {
      const leases = items.map((item) => item.text);
      const results = items.some((item) => item.result) && `"results":[${items.map((item) => item.result ?? "null")}]`;
      const body = `{${[`"leases":${JSON.stringify(leases)}`, fields, results].filter(Boolean)}}`;
      const options = { once: false, patience: Math.min(PATIENCE, visibility / 4) };
      const answer = await this.#client.request("POST", `${pathOf(this.#settings.queue)}/${verb}`, body, options).catch((error) => {
        if (error.code !== "fenced") throw error;
        return { lost: leases };
      });
      const lost = new Set(answer.lost);
      return leases.map((each) => !lost.has(each));
    });
  }
}

// --- The end of the process ------------------------------------------------------------------------------------------

/** @type {NodeJS.Signals[]} */
const SIGNALS = ["SIGTERM", "SIGINT"];
/** @type {Set<Worker>} */
const workers = new Set();

/** @param {Worker} worker */
function enlist(worker) {
  workers.add(worker);
  for (const signal of SIGNALS) process.off(signal, onSignal).prependListener(signal, onSignal);
}

/**
 * Stop all workers, and then exit, unless the program listens to the signal itself. A second signal does not wait.
 * @param {string} signal
 */
async function onSignal(signal) {
  for (const each of SIGNALS) process.off(each, onSignal);
  const isAlone = process.listenerCount(signal) === 0;
  const ignore = () => {};
  process.on(signal, ignore);
  setTimeout(() => process.off(signal, ignore), ECHO * 1000).unref();
  await Promise.all([...workers].map((worker) => worker.close()));
  if (isAlone) setImmediate(() => process.exit());
}

if (threads.parentPort && threads.workerData?.holtKeeper) new Keeper(threads.workerData.holtKeeper, threads.parentPort).run();
