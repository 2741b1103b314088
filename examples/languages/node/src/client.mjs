// What `connect` returns.
import { Batches } from "./batches.mjs";
import { decodeAnswer } from "./decode.mjs";
import { Emitter } from "./emitter.mjs";
import { encodeFields, encodeQuery, refusePromiseOrError } from "./encode.mjs";
import { checkOptions, HoltError } from "./errors.mjs";
import { tryParse } from "./exchange.mjs";
import { logToConsole } from "./log.mjs";
import { Members, splitConditions } from "./members.mjs";
import { Queue } from "./queue.mjs";
import { SharedMap } from "./shared-map.mjs";
import { WAIT_MAX } from "./time.mjs";
import { withCarrier } from "./traced-body.mjs";
import { activeContext, carrierOf } from "./tracing.mjs";
import { Workflow } from "./workflow.mjs";
/** @import { Declaration, QueueOptions } from "./declaration.mjs" */
/** @import { Log } from "./log.mjs" */
/** @import { GoesOn } from "./members.mjs" */
/** @import { JobCounts } from "./queue.mjs" */
/** @import { Context } from "./tracing.mjs" */
/** @import { RunCounts } from "./workflow.mjs" */

/** How long a sound member may work on a request in silence. @param {string} path @param {Record<string, any>} fields */
function durationOf(path, fields) {
  if (path.includes("?")) fields = { ...Object.fromEntries(new URLSearchParams(path.split("?")[1])), ...fields };
  const runsHandlers = /^\/calls\/|^\/emitters\/.*\/publish$/.test(path);
  const waitsForOthers = runsHandlers || fields.holders > 0 || fields.majority; // Only the member knows how long.
  const seconds = Number(fields.wait ?? 0) + Number(fields.timeout ?? (waitsForOthers ? WAIT_MAX : 0));
  return seconds > 0 ? seconds : 0;
}

/**
 * @typedef {object} ClientOptions
 * @property {string} [token] Default: HOLT_TOKEN.
 * @property {string} [ca] The PEM file of the authority. Default: HOLT_CA.
 * @property {number} [timeout] How long a request is tried while no member answers. Default: 30.
 * @property {boolean} [textKeys] A table with numbers or booleans as keys arrives as an object, not as a Map. Default: false.
 * @property {Log} [log] It gets the library's warnings. Default: the time and the message go to `console.error`.
 */

/** The members of one cluster. It connects when it is first used. */
export class Client {
  _puts = new Batches(); // All handles of a queue share these two, by the queue's path.
  _polls = new Batches({ isOrdered: false });
  /** @type {Map<string, Declaration>} */
  _declarations = new Map();

  /** @param {string | string[]} urls Default: HOLT_URL, with commas between URLs. @param {ClientOptions} options */
  constructor(urls = [], options = {}) {
    checkOptions(options, ["token", "ca", "timeout", "textKeys", "log"]);
    const { token = process.env.HOLT_TOKEN, ca = process.env.HOLT_CA, timeout = 30, textKeys = false, log = logToConsole } = options;
    if (typeof textKeys !== "boolean") throw new HoltError("invalid", `\`textKeys\` is true or false, not '${textKeys}'`);
    if (typeof log !== "function") throw new HoltError("invalid", "`log` is a function of a message and its details");
    this._textKeys = textKeys;
    this._log = log;
    if (urls.length === 0) urls = process.env.HOLT_URL || "http://127.0.0.1:8080";
    this._members = new Members({ urls: Array.isArray(urls) ? [...urls] : String(urls).split(","), token, ca, timeout });
  }

  get timeout() {
    return this._members.access.timeout;
  }

  set timeout(seconds) {
    this._members.access.timeout = seconds;
  }

  /**
   * The handle's first `put` or `work` stores those of the options that have changed in the program.
   * @param {string} name @param {QueueOptions} [options]
   */
  queue(name, options) {
    return new Queue(this, name, options);
  }

  /** @param {string} name @param {never} [options] */
  workflow(name, options) {
    if (options !== undefined) throw new HoltError("invalid", "workflow() takes only a name; its options and function are written in Lua");
    return new Workflow(this, name);
  }

  /** @template [Value=any] @param {string} name @param {never} [options] @returns {SharedMap<Value>} */
  map(name, options) {
    if (options !== undefined) throw new HoltError("invalid", "map() takes only a name; give `ttl` to each set() or insert()");
    return new SharedMap(this, name);
  }

  /** @param {string} name @param {never} [options] */
  emitter(name, options) {
    if (options !== undefined) throw new HoltError("invalid", "emitter() takes only a name; its options are written in Lua");
    return new Emitter(this, name);
  }

  /** The counts of each queue that the token may read. @returns {Promise<JobCounts[]>} */
  async queues() {
    return (await this.request("GET", "/queues")).queues;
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
   *   `patience` seconds of silence, besides the time that the operation may take. `goesOn` is asked before each repeat.
   * @returns {Promise<any>}
   */
  async request(method, path, fields = {}, { once = true, patience, goesOn } = {}) {
    return this._request(method, path, fields, { once, silence: patience, goesOn, context: activeContext() });
  }

  /**
   * @param {string} method @param {string} path @param {Record<string, any> | string} fields
   * @param {{ once?: boolean, silence?: number, goesOn?: GoesOn, context?: Context, storesContext?: boolean }} options Without `context`,
   *   the request belongs to no trace. With `storesContext`, its fields have the context too.
   * @returns {Promise<any>}
   */
  async _request(method, path, fields, { once, silence, goesOn, context, storesContext }) {
    refusePromiseOrError(fields);
    const { conditions, rest } = splitConditions(method, path, fields);
    fields = rest;
    const given = typeof fields === "string" ? tryParse(fields) ?? {} : fields;
    const wait = durationOf(path, given);
    let body;
    if (["POST", "PUT", "PATCH"].includes(method)) body = typeof fields === "string" ? fields : encodeFields(fields, this._log);
    else if (Object.keys(given).length > 0) path += (path.includes("?") ? "&" : "?") + encodeQuery(given);
    const tracedBody = storesContext && body ? withCarrier(body, carrierOf(context)) : body;
    const outgoing = { method, path, body, tracedBody, conditions };
    const { text, answer } = await this._members.send(outgoing, { once, wait, silence, goesOn, context });
    return decodeAnswer(text, answer, this._textKeys);
  }

  /** Close the connections. Idle ones do not keep the process alive. */
  close() {
    this._members.close();
  }
}

/** @param {string | string[]} [urls] @param {ClientOptions} [options] */
export const connect = (urls, options) => new Client(urls, options);
