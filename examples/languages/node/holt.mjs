// The library of holt for Node. Do not edit: scripts/node-library.mjs generates this file from the folder src.
import { setImmediate as nextTurn } from "node:timers/promises";
import { inspect } from "node:util";
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import http from "node:http";
import { urlToHttpOptions } from "node:url";
import dns from "node:dns";
import { readFileSync } from "node:fs";
import https from "node:https";
import { isIP } from "node:net";
import { types } from "node:util";
import { hostname } from "node:os";
import threads from "node:worker_threads";
import { spawn } from "node:child_process";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { fileURLToPath } from "node:url";

// --- src/errors.mjs
// The error of all calls, and how failures of HTTP become one.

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
    /** True if a member has said that the handler of a call has run, or can still run, or that an expired job may have run. */
    this.mayHaveRun = false;
    /** @type {"expired" | undefined} Set if a job has failed because it expired. */
    this.reason = undefined;
    /** @type {string | undefined} With the code "full": the queue whose option max_jobs has refused the write. */
    this.fullQueue = undefined;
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

/** @param {number} status @param {any} answer */
function refusal(status, answer) {
  let { code, error: message = `the answer, with status ${status}, is not one of holt's API` } = answer ?? {};
  if (status === 401) message += "; check the `token` of connect(), or HOLT_TOKEN";
  else if (status === 413 && !code) [code, message] = ["too_large", `${message}; send less, or raise the member's max_body_bytes`];
  else if (status < 500 && ![408, 429].includes(status) && !code) {
    [code, message] = ["invalid", `${message}; check the URL, and that the member runs with --api`];
  }
  const error = new HoltError(code ?? "unreachable", message, status);
  error.mayHaveRun = answer?.may_have_run === true;
  error.fullQueue = answer?.full_queue;
  return error;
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

// --- src/time.mjs
// The clock, and the durations that several files share, in seconds.
const SILENCE = 2; // A member that is silent for so long is left. It doubles with each round through the members.
const POLL = 1; // The long poll for jobs is short, because a stop waits for its answer, which may hold leases.
const WAIT_MAX = 20; // The API takes no longer `wait` or `timeout`.
const TICK = 0.05; // The pause between two looks at the leases.

const now = () => performance.now() / 1000;

// --- src/batches.mjs
// Calls that come together share a request.

const BATCH_MAX = 1000;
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
class Batches {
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

// --- src/maps.mjs
// A table whose keys are not all texts arrives as a true Map. Its entries are also properties that are not enumerable, so m[7] is m.get(7).
// A name that every Map has, such as `size`, keeps its meaning. Of the keys 7 and "7", the text has the property.

/** @typedef {Map<unknown, unknown>} AnyMap */

/** @type {WeakMap<AnyMap, Map<string, unknown>>} For each Map that has arrived, its keys by the names of their properties. */
const propertiesOf = new WeakMap();

/** @type {WeakSet<AnyMap>} The Maps that have arrived with the keys 1 to n, as only a dict of Python does. */
const keptMaps = new WeakSet();

/** @param {unknown} key @returns {string | undefined} */
function nameOfKey(key) {
  return ["string", "number", "bigint", "boolean"].includes(typeof key) ? String(key) : undefined;
}

/** @param {AnyMap} map @param {unknown} key */
function addProperty(map, key) {
  const name = nameOfKey(key);
  if (name === undefined || name in Map.prototype) return;
  if (typeof key !== "string" && map.has(name)) return;
  const get = () => map.get(key);
  const set = (/** @type {unknown} */ value) => void map.set(key, value);
  if (Reflect.defineProperty(map, name, { get, set, enumerable: false, configurable: true })) propertiesOf.get(map)?.set(name, key);
}

/** @param {AnyMap} map @param {unknown} key */
function removeProperty(map, key) {
  const [name, properties] = [nameOfKey(key), propertiesOf.get(map)];
  if (name === undefined || !properties?.has(name) || !Object.is(properties.get(name), key)) return;
  properties.delete(name);
  Reflect.deleteProperty(map, name);
  if (map.has(keyOfName(name))) addProperty(map, keyOfName(name));
}

/** @param {string} name */
function keyOfName(name) {
  const number = Number(name);
  return Number.isFinite(number) && String(number) === name ? number : name;
}

/** These keep the properties in step. Each Map has them itself, because with another prototype it would equal no other Map. */
const METHODS = {
  /** @this {AnyMap} @param {unknown} key @param {unknown} value */
  set(key, value) {
    Map.prototype.set.call(this, key, value);
    addProperty(this, key);
    return this;
  },
  /** @this {AnyMap} @param {unknown} key */
  delete(key) {
    const wasThere = Map.prototype.delete.call(this, key);
    removeProperty(this, key);
    return wasThere;
  },
  /** @this {AnyMap} */
  clear() {
    for (const key of this.keys()) this.delete(key);
  },
};

/** @param {[unknown, unknown][]} pairs @returns {AnyMap} */
function mapWithProperties(pairs) {
  const map = new Map(pairs);
  propertiesOf.set(map, new Map());
  if (pairs.every((_, i) => map.has(i + 1))) keptMaps.add(map);
  for (const [name, value] of Object.entries(METHODS)) Object.defineProperty(map, name, { value, writable: true, configurable: true });
  for (const key of map.keys()) addProperty(map, key);
  return map;
}

/** The entries to send. A Map cannot notice `delete m[7]`, or `m[8] = 1` for a new key, so they are applied here. @param {AnyMap} map */
function entriesToSend(map) {
  const properties = propertiesOf.get(map);
  if (!properties) return map;
  const entries = new Map(map);
  for (const [name, key] of properties) {
    if (!Object.hasOwn(map, name)) entries.delete(key);
  }
  for (const [name, value] of Object.entries(map)) {
    entries.set(properties.get(name) ?? keyOfName(name), value);
  }
  return entries;
}

/** Ask holt not to make a list of a Map that has arrived with the keys 1 to n. @param {AnyMap} map @param {any} pairs Its exact form. */
function markIfKept(map, pairs) {
  if (keptMaps.has(map) && Number.isSafeInteger(pairs[0][0])) pairs[0][0] = { $integer: String(pairs[0][0]) };
  return pairs;
}

// --- src/decode.mjs
// Values on their way from holt. Where an answer has a twin, NAME_exact, the field NAME gets the value that it stands for.

// These fields hold the user's values, in which a name that ends in _exact means nothing.
const USER_FIELDS = new Set(["body", "input", "key", "payload", "result", "value", "values"]);
/** @type {Record<string, number | undefined>} */
const NOT_FINITE = { nan: NaN, inf: Infinity, "-inf": -Infinity };

/** A table stays a Map if texts cannot tell its keys apart. @param {[unknown, unknown][]} pairs @param {boolean} textKeys */
function tableOf(pairs, textKeys) {
  if (pairs.every(([key]) => typeof key === "string")) return Object.fromEntries(pairs);
  if (textKeys) {
    const names = new Set(pairs.map(([key]) => nameOfKey(key)));
    if (names.size === pairs.length && !names.has(undefined)) return Object.fromEntries(pairs);
  }
  return mapWithProperties(pairs);
}

/** @param {any} form @param {boolean} textKeys @returns {any} */
function fromExact(form, textKeys) {
  if (typeof form !== "object" || form === null) return form;
  if (Array.isArray(form)) return form.map((item) => fromExact(item, textKeys));
  if ("$bytes" in form) return Buffer.from(form.$bytes, "base64");
  if ("$integer" in form) return BigInt(form.$integer);
  if ("$float" in form) return NOT_FINITE[form.$float] ?? Number(form.$float);
  return tableOf(fromExact(form.$pairs ?? Object.entries(form), textKeys), textKeys);
}

/** @param {any} part Of an answer. @param {boolean} textKeys */
function applyTwins(part, textKeys) {
  if (typeof part !== "object" || part === null) return;
  for (const name of Object.keys(part)) {
    if (name.endsWith("_exact")) part[name.slice(0, -"_exact".length)] = fromExact(part[name], textKeys);
    else if (!USER_FIELDS.has(name)) applyTwins(part[name], textKeys);
  }
}

/** The integers of a counter have no twin, so their digits are read from the text. @param {any} answer @param {string} text */
function restoreIntegers(answer, text) {
  for (const name in answer) {
    if (!Number.isInteger(answer[name]) || Number.isSafeInteger(answer[name])) continue;
    const digits = text.match(`"${name}":(-?\\d+)[,}]`)?.[1];
    if (digits) answer[name] = BigInt(digits);
  }
}

/** @param {string} text @param {any} answer The parsed text, which is changed in place. @returns {any} */
function decodeAnswer(text, answer, textKeys = false) {
  restoreIntegers(answer, text);
  if (text.includes('_exact"')) applyTwins(answer, textKeys);
  return answer;
}

// --- src/exchange.mjs
// One request at one member. Its time-out measures silence: each piece that leaves or arrives starts it again.

const PIECE_BYTES = 64 * 1024;
const SLOW_LINK = 8 * 1024; // Bytes a second. Buffers hide the progress of a body that was written, so it gets the time of such a link.
const LATE_WAIT = 60; // Seconds of further silence after which no late answer is expected.

/** @typedef {{ leases: string[], visibility: number }} Arriving */
/** @typedef {{ answer: any, text: string, began: number }} Reply `began` is the time of its first byte. */
/**
 * @typedef {object} Outgoing
 * @property {string} method
 * @property {string} path
 * @property {Record<string, string>} headers
 * @property {string} [body]
 * @property {(reply: Reply) => void} [onLate] It gets an answer that comes after the time-out.
 * @property {(arriving: Arriving) => (isWhole: boolean) => void} [onArriving] It gets the leases with which a long answer begins.
 *   What it returns is called when the transfer has ended.
 */

/** @param {http.ClientRequest} request @param {Buffer} bytes @param {() => void} onProgress */
function upload(request, bytes, onProgress) {
  request.write(bytes.subarray(0, PIECE_BYTES), (error) => {
    if (error) return;
    onProgress();
    if (bytes.length > PIECE_BYTES) upload(request, bytes.subarray(PIECE_BYTES), onProgress);
    else request.end();
  });
}

/** @param {string} text @returns {any} Undefined if the text is not JSON. */
function tryParse(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** @param {http.IncomingMessage} response @param {NonNullable<Outgoing["onArriving"]>} onArriving */
function readPreface(response, onArriving) {
  let head = "";
  response.on("data", function read(piece) {
    head += piece;
    if (!piece.includes("}")) return;
    response.off("data", read);
    const found = /^\{"arriving":(\{[^}]*\})/.exec(head);
    if (!found) return;
    const onEnd = onArriving(JSON.parse(found[1]));
    response.on("close", () => onEnd(response.complete));
  });
}

/**
 * @param {Host} host
 * @param {string} address
 * @param {Outgoing} outgoing
 * @param {{ silence: number, wait: number, stall: number }} limits A member that has the request gets `wait` seconds besides `silence`.
 *   A transfer that has begun gets up to `stall` seconds besides.
 * @returns {Promise<Reply>}
 */
function exchange({ url, root, header, transport, agent }, address, outgoing, { silence, wait, stall }) {
  const { method, path, headers, body = "", onLate, onArriving } = outgoing;
  return new Promise((resolve, reject) => {
    const { port, auth } = root;
    const target = /^[\w/-]*$/.test(path) ? root.path + path : urlToHttpOptions(new URL(`${url}/v1${path}`)).path;
    const request = transport.request({ host: address, port, auth, path: target, method, headers: { Host: header, ...headers }, agent });
    const size = Buffer.byteLength(body);
    let isSent = false;
    let isLate = false;
    let due = now() + silence;
    let timer = lookAfter(silence);

    /** After a long computation the timer is due, but the answer may be there: the loop reads first. @param {number} seconds */
    function lookAfter(seconds) {
      return setTimeout(() => setImmediate(look), Math.min(seconds, silence) * 1000);
    }

    function look() {
      if (request.destroyed) return;
      if (now() >= due) {
        const error = new Error("timed out");
        fail(error);
        const mayComeLate = onLate && isSent;
        if (isLate || !mayComeLate) return void request.destroy(error);
        isLate = true;
        due = now() + LATE_WAIT;
      }
      timer = lookAfter(due - now());
    }

    /** @param {Error} error */
    function fail(error) {
      reject(breakdown(error, isSent));
    }

    function onSent() {
      isSent = true;
      due = now() + silence + wait + Math.min(stall, size / SLOW_LINK);
    }

    /** @param {http.IncomingMessage} response */
    function onResponse(response) {
      const began = now();
      let text = "";
      due = began + silence + stall;
      if (onArriving) readPreface(response, onArriving);
      response.setEncoding("utf8").on("error", fail).on("data", (piece) => {
        text += piece;
        due = now() + silence + stall;
      }).on("end", () => {
        const answer = tryParse(text);
        if (response.statusCode !== 200 || !answer) reject(refusal(response.statusCode ?? 0, answer));
        else if (isLate) onLate?.({ answer, text, began });
        else resolve({ answer, text, began });
        if (!request.writableEnded) request.destroy(); // The member has refused the body before its end.
      });
    }

    request.on("response", onResponse).on("error", fail).on("close", () => clearTimeout(timer));
    request.on("socket", (socket) => {
      if (request.reusedSocket || socket.bytesRead > 0) onSent();
      else socket.once(transport === http ? "connect" : "secureConnect", onSent);
    });
    if (size <= PIECE_BYTES) request.end(body);
    else upload(request.setHeader("Content-Length", size), Buffer.from(body), onSent);
  });
}

// --- src/failures.mjs
// The failed attempts of one request, and the error that they add up to.

/** @param {HoltError} error */
const isUnconnected = (error) => error.code === "unreachable" && error.status === 0;

class Failures {
  /** @type {Map<string, { host: Host, address?: string, error: HoltError }>} A name that cannot be resolved has no address. */
  #attempts = new Map();
  mayHaveRun = false;

  /** @param {Host} host @param {string | undefined} address @param {HoltError} error */
  add(host, address, error) {
    this.#attempts.set(`${host.url} ${address}`, { host, address, error });
    this.mayHaveRun ||= error.code === "unknown" || [500, 502, 504].includes(error.status);
  }

  /** Whether each address of a host that took a connection has shown a certificate that is not trusted. @param {Host} host */
  isUntrusted(host) {
    const connected = [...this.#attempts.values()].filter((each) => each.host.url === host.url && !isUnconnected(each.error));
    return connected.length > 0 && connected.every((each) => each.error.code === "tls");
  }

  /** @param {string} code It counts if no member has refused the request. @param {HoltError} [last] */
  summary(code, last) {
    const attempts = [...this.#attempts.values()];
    const reasons = attempts.map(({ host, address, error }) => `${host.label(address)}: ${error.message}`).join("; ");
    if (this.mayHaveRun) return new HoltError("unknown", `no member has confirmed the request, which may have been done (${reasons})`);
    const refusal = [last, ...attempts.map((each) => each.error)].find((each) => each?.status && each.code !== "unreachable");
    return new HoltError(refusal?.code ?? code, `no member has taken the request (${reasons})`);
  }
}

// --- src/hosts.mjs
// One URL of a client: the addresses that its name stands for, and the idle connections to them.

const IDLE_MAX = 32; // Idle connections to one address. Those in use have no limit, so no request waits behind a long poll.

class Host {
  /** @type {string[]} Requests go to the first. One that fails becomes the last. */
  addresses = [];
  #name;
  #hasFailed = false; // An address has failed since the last lookup.
  /** @type {Promise<void> | undefined} All requests share the lookup that is in flight. */
  #lookup;

  /** @param {string} url @param {string} [ca] */
  constructor(url, ca) {
    this.url = String(url).trim().replace(/\/+$/, "");
    if (!/^https?:\/\/[^/]/.test(this.url)) {
      throw new HoltError("invalid", `'${this.url}' is not the URL of a member; write it as http://127.0.0.1:8080`);
    }
    const parsed = new URL(`${this.url}/v1`);
    const options = { keepAlive: true, maxFreeSockets: IDLE_MAX };
    this.root = urlToHttpOptions(parsed);
    this.header = parsed.host; // Node also takes the name for the check of a certificate from the header Host.
    this.transport = parsed.protocol === "http:" ? http : https;
    this.agent = this.transport === http ? new http.Agent(options) : new https.Agent({ ...options, ca: ca ? readFileSync(ca) : undefined });
    this.#name = this.root.hostname ?? "";
  }

  /**
   * The address for the next attempt. The name is resolved after a failure, and when no connection is idle.
   * @param {Set<string>} tried @param {number} seconds
   */
  async choose(tried, seconds) {
    if (isIP(this.#name)) return this.#name;
    try {
      if (this.#hasFailed || !this.#hasIdleConnection()) await this.#resolveWithin(seconds);
    } catch (error) {
      // The known addresses serve while the name service is down.
      if (this.addresses.length === 0) throw breakdown(/** @type {Error} */ (error), false);
    }
    return this.addresses.find((address) => !tried.has(address)) ?? this.addresses[0];
  }

  /** @param {string} address */
  leave(address) {
    this.#hasFailed = true;
    if (this.addresses.includes(address)) this.addresses = [...this.addresses.filter((each) => each !== address), address];
  }

  /** @param {string} [address] */
  label(address) {
    return address && this.addresses.length > 1 ? `${this.url} (${address})` : this.url;
  }

  #hasIdleConnection() {
    return Object.values(this.agent.freeSockets).some((sockets) => sockets?.[0]?.remoteAddress === this.addresses[0]);
  }

  /** After a long computation the timer is due, but the answer may be there: the loop reads first. @param {number} seconds */
  #resolveWithin(seconds) {
    this.#hasFailed = false; // If the name service is down, later requests use their idle connections without asking it.
    const lookup = (this.#lookup ??= this.#resolve().finally(() => (this.#lookup = undefined)));
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => setImmediate(() => reject(new Error(`the lookup of ${this.#name} has timed out`))), seconds * 1000);
      lookup.then(resolve, reject).finally(() => clearTimeout(timer));
    });
  }

  async #resolve() {
    /** @type {dns.LookupAddress[]} */
    const answers = await new Promise((resolve, reject) => {
      dns.lookup(this.#name, { all: true }, (error, all) => (error ? reject(error) : resolve(all)));
    });
    const found = answers.map((answer) => answer.address);
    if (found.length === 0) throw new Error(`${this.#name} has no address`);
    this.addresses = [...new Set([...this.addresses.filter((address) => found.includes(address)), ...found])];
  }
}

// --- src/traced-body.mjs
// The body of a request that has trace contexts in its fields, which a member of release 0.4 refuses.
//
// Such a member gets the plain body, under the same Idempotency-Key. A key stands for the bytes of one body, so the cluster carries out
// at most one of the two. If it refuses the plain body with 422, the traced one has arrived before, and only that gets the answer again.

/** @param {string} object JSON text. An empty object is an invalid request, and stays as it is. @param {Carrier | undefined} carrier */
function withCarrier(object, carrier) {
  if (!carrier || object === "{}") return object;
  return `${object.slice(0, -1)},${JSON.stringify(carrier).slice(1)}`;
}

/** @param {any} error */
const lacksTraceFields = (error) => error.status === 400 && /no field '(jobs\[\d+\]\.)?trace(parent|state)'/.test(error.message);

/** The contexts can also push a body over a member's limit. @param {any} error */
const needsPlainBody = (error) => lacksTraceFields(error) || error.status === 413;

class TracedBody {
  /** @type {"traced" | "plain" | "committed"} */
  #state = "traced";
  #traced;
  #plain;
  #onOldMember;

  /** @param {string} traced @param {string} plain @param {() => void} onOldMember */
  constructor(traced, plain, onOldMember) {
    this.#traced = traced;
    this.#plain = plain;
    this.#onOldMember = onOldMember;
  }

  /** One attempt at one member. @param {(body: string) => Promise<Reply>} post @returns {Promise<Reply>} */
  async send(post) {
    try {
      return await post(this.#state === "plain" ? this.#plain : this.#traced);
    } catch (/** @type {any} */ error) {
      if (lacksTraceFields(error)) this.#onOldMember();
      if (this.#state === "traced" && needsPlainBody(error)) {
        this.#state = "plain";
      } else if (this.#state === "plain" && error.status === 422) {
        this.#state = "committed";
      } else if (this.#state === "committed" && needsPlainBody(error)) {
        throw new HoltError("unknown", "another member has taken the request, and this one cannot repeat its answer");
      } else {
        throw error;
      }
      return this.send(post);
    }
  }
}

// --- src/tracing.mjs
// Joins the traces of a program that has registered an SDK of OpenTelemetry.
//
// All copies of OpenTelemetry's API in a process share the SDK through a global symbol. The library reads that symbol and imports
// nothing, so a bundler or a type checker finds no dependency. It reads and writes W3C Trace Context whatever the program's propagators are.

const OTEL_API = Symbol.for("opentelemetry.js.api.1");
const SPAN_KEY = Symbol.for("OpenTelemetry Context Key SPAN");
const SUPPRESS_KEY = Symbol.for("OpenTelemetry SDK Context Key SUPPRESS_TRACING");
const SPAN_KINDS = { send: 3, process: 4 }; // Producer and consumer.
const STATUS_ERROR = 2;
const TRACEPARENT = /^00-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})$/;
const TRACESTATE = /^[ -~]{1,512}$/;
const STATUS_MESSAGE_MAX = 1000;
// A failed job or run may have a database's message, which may quote values. holt names the database in front of it.
const DATABASE_MESSAGE =
  /(postgres \S*?:\d+\/|postgres \S*?\/.*?:\d+\/|connection to server .*? failed: \S+: \w{5}|redis \S+:\d+|its store refused).+/s;

/**
 * @typedef {{ getValue(key: symbol): any, setValue(key: symbol, value: unknown): Context, deleteValue(key: symbol): Context }} Context
 * @typedef {{ traceparent?: string, tracestate?: string }} Carrier A context as headers, or as fields of holt's API.
 */

const registered = () => /** @type {any} */ (globalThis)[OTEL_API];

/** @param {Map<symbol, unknown>} values @returns {Context} */
const newContext = (values) => ({
  getValue: (key) => values.get(key),
  setValue: (key, value) => newContext(new Map(values).set(key, value)),
  deleteValue: (key) => newContext(new Map([...values].filter(([other]) => other !== key))),
});

const ROOT_CONTEXT = newContext(new Map());

/** In this context the program's instrumentation of HTTP makes no span and adds no header. */
const UNTRACED = ROOT_CONTEXT.setValue(SUPPRESS_KEY, true);

/** The API's interface TraceState. @param {string[]} entries Each is "key=value". @returns {object} */
function newTraceState(entries) {
  const without = (/** @type {string} */ key) => entries.filter((entry) => !entry.startsWith(`${key}=`));
  return {
    get: (/** @type {string} */ key) => entries.find((entry) => entry.startsWith(`${key}=`))?.slice(key.length + 1),
    set: (/** @type {string} */ key, /** @type {string} */ value) => newTraceState([`${key}=${value}`, ...without(key)]),
    unset: (/** @type {string} */ key) => newTraceState(without(key)),
    serialize: () => entries.join(","),
  };
}

/** The caller's context, or undefined without an SDK. @returns {Context | undefined} */
function activeContext() {
  const api = registered();
  if (!api?.trace) return undefined;
  return api.context?.active() ?? ROOT_CONTEXT;
}

/** @template T @param {Context | undefined} context @param {() => T} call @returns {T} */
function withContext(context, call) {
  const manager = context && registered()?.context;
  return manager ? manager.with(context, call) : call();
}

/** @param {Context | undefined} context @returns {Carrier | undefined} Undefined if the context belongs to no trace. */
function carrierOf(context) {
  const span = context?.getValue(SPAN_KEY);
  if (!span || context?.getValue(SUPPRESS_KEY)) return undefined;
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  const traceparent = `00-${traceId}-${spanId}-${(traceFlags & 0xff).toString(16).padStart(2, "0")}`.toLowerCase();
  if (!TRACEPARENT.test(traceparent)) return undefined;
  const tracestate = traceState?.serialize() ?? "";
  return TRACESTATE.test(tracestate) ? { traceparent, tracestate } : { traceparent };
}

/** The first of the contexts if all belong to one trace, or else UNTRACED. @param {(Context | undefined)[]} contexts */
function commonContext(contexts) {
  const traceIds = new Set(contexts.map((context) => context?.getValue(SPAN_KEY)?.spanContext().traceId));
  if (traceIds.size > 1) return UNTRACED;
  return contexts[0] ?? UNTRACED;
}

/** @param {Carrier} carrier @returns {object | undefined} The API's SpanContext. */
function parseCarrier({ traceparent = "", tracestate }) {
  const [, traceId, spanId, flags] = TRACEPARENT.exec(traceparent) ?? [];
  if (!traceId) return undefined;
  const traceState = tracestate ? newTraceState(tracestate.split(",").map((entry) => entry.trim())) : undefined;
  return { traceId, spanId, traceFlags: parseInt(flags, 16), traceState, isRemote: true };
}

/** What is neither an error nor a text may be a payload, so it gets no message. @param {unknown} why */
function describeFailure(why) {
  if (why instanceof HoltError) return { type: why.code, message: why.message };
  if (why instanceof Error) return { type: why.name, message: String(why.message) };
  return { type: "failed", message: typeof why === "string" ? why : "" };
}

/** The put of a job, or one attempt at it. */
class JobSpan {
  #span;
  /** @type {unknown[]} */
  #failures = [];

  /** Without `span` it records nothing, and hands the parent's context on. @param {Context} parent @param {any} [span] */
  constructor(parent, span) {
    this.#span = span;
    this.context = span ? parent.setValue(SPAN_KEY, span) : parent;
  }

  /** @param {string} id */
  identify(id) {
    this.#span?.setAttribute("messaging.message.id", id);
  }

  /** The first failure counts. @param {unknown} why */
  fail(why) {
    this.#failures.push(why);
  }

  /** Later calls do nothing. */
  end() {
    const span = this.#span;
    this.#span = undefined;
    try {
      if (this.#failures.length > 0) {
        const { type, message } = describeFailure(this.#failures[0]);
        span?.setAttribute("error.type", type);
        span?.setStatus({ code: STATUS_ERROR, message: message.slice(0, STATUS_MESSAGE_MAX).replace(DATABASE_MESSAGE, "$1…") });
      }
      span?.end();
    } catch {
      // A span processor of the program must not change the outcome of a job.
    }
  }
}

/**
 * @param {"send" | "process"} operation @param {string} queue @param {Context} parent
 * @param {Record<string, unknown>} more Attributes.
 */
function beginSpan(operation, queue, parent, more) {
  const attributes = {
    "messaging.system": "holt",
    "messaging.operation.name": operation,
    "messaging.operation.type": operation,
    "messaging.destination.name": queue,
    ...Object.fromEntries(Object.entries(more).filter(([, value]) => value != null)),
  };
  try {
    const options = { kind: SPAN_KINDS[operation], attributes };
    return new JobSpan(parent, registered().trace.getTracer("holt").startSpan(`${operation} ${queue}`, options, parent));
  } catch {
    return new JobSpan(parent); // A sampler or a span processor of the program must not stop the job.
  }
}

/** A child of the caller's span, or undefined without an SDK. @param {string} queue @param {string} [tenant] */
function beginSend(queue, tenant) {
  const parent = activeContext();
  return parent && beginSpan("send", queue, parent, { "holt.tenant": tenant });
}

/**
 * A child of the job's context, and never of the span in which the worker was started. Undefined without an SDK.
 * @param {string} queue @param {Carrier & { id: string, attempts: number, tenant?: string }} job
 */
function beginProcess(queue, job) {
  if (!registered()?.trace) return undefined;
  const attributes = { "messaging.message.id": job.id, "holt.attempt": job.attempts, "holt.tenant": job.tenant };
  const remote = parseCarrier(job);
  if (!remote) return beginSpan("process", queue, ROOT_CONTEXT, attributes);
  const parent = ROOT_CONTEXT.setValue(SPAN_KEY, { spanContext: () => remote, isRecording: () => false });
  return beginSpan("process", queue, parent, attributes);
}

// --- src/members.mjs
// The members of one cluster. A request goes from member to member until one answers.

const PLAIN_SECONDS = 60; // After a member of release 0.4 has refused the fields of a trace, requests go without them for so long.

/** @typedef {(error: HoltError, haveAllFailed: boolean) => boolean} GoesOn */
/** @typedef {{ urls: string[], token?: string, ca?: string, timeout: number }} Access */

/**
 * A number, or an object with a text of its own, also serves as a name.
 * @param {"queue" | "workflow" | "emitter"} kind @param {string} name
 */
function pathOf(kind, name) {
  const hasNoText = typeof name === "object" && /^\[object \w+\]$/.test(String(name));
  const isMissing = name == null || Number.isNaN(name);
  if (isMissing || hasNoText || typeof name === "function") {
    throw new HoltError("invalid", `the name of ${kind === "emitter" ? "an" : "a"} ${kind} is a text, not ${inspect(name, { depth: -1 })}`);
  }
  return `/${kind}s/${encodeURIComponent(name)}`;
}

class Members {
  #hosts;
  #current = 0;
  #plainUntil = 0;
  /** @type {Record<string, string>} */
  #headers = { "Content-Type": "application/json" };

  /** @param {Access} access */
  constructor(access) {
    if (access.token) this.#headers.Authorization = `Bearer ${access.token.trim()}`;
    this.#hosts = access.urls.map((url) => new Host(url, access.ca));
    this.access = access;
  }

  /**
   * @param {Omit<Outgoing, "headers"> & { tracedBody?: string }} outgoing `tracedBody` is `body` with the fields of a trace.
   * @param {{ once?: boolean, wait?: number, silence?: number, goesOn?: GoesOn, context?: Context }} options `wait` is the time that the
   *   operation may take. Without `context`, the request belongs to no trace.
   * @returns {Promise<Reply>}
   */
  send({ method, path, body = "", tracedBody = body, onLate, onArriving }, options) {
    const { once = false, wait = 0, silence = SILENCE, goesOn = () => true, context = UNTRACED } = options;
    /** @type {Record<string, string>} */
    const headers = { ...this.#headers, ...carrierOf(context) };
    if (once && method !== "GET") {
      headers["Idempotency-Key"] = randomUUID();
      headers["Idempotency-TTL"] = String(Math.ceil(Math.min(3600, Math.max(300, 2 * (this.access.timeout + wait)))));
    }
    const isTraced = tracedBody !== body && now() >= this.#plainUntil;
    const traced = isTraced ? new TracedBody(tracedBody, body, () => (this.#plainUntil = now() + PLAIN_SECONDS)) : undefined;
    return withContext(context, () => this.#insist({ method, path, headers, body, onLate, onArriving }, traced, wait, silence, goesOn));
  }

  close() {
    for (const host of this.#hosts) host.agent.destroy();
  }

  /**
   * A round visits each host, and a visit tries each address of the host.
   * @param {Outgoing} outgoing @param {TracedBody | undefined} traced @param {number} wait @param {number} silence @param {GoesOn} goesOn
   */
  async #insist(outgoing, traced, wait, silence, goesOn) {
    const [deadline, count] = [now() + wait + this.access.timeout, this.#hosts.length];
    const failures = new Failures();
    const visited = new Set();
    /** @type {Set<string>} In this visit. */
    const tried = new Set();
    for (let index = this.#current, visits = 0; ;) {
      const host = this.#hosts[index];
      let address;
      try {
        const left = Math.max(TICK, deadline - now());
        const seconds = Math.max(TICK, Math.min(silence, left, this.access.timeout));
        const chosen = (address = await host.choose(tried, seconds));
        const stall = this.access.timeout / Math.max(count, host.addresses.length);
        const limits = { silence: seconds, wait: Math.min(wait, left), stall };
        if (traced) return await traced.send((body) => exchange(host, chosen, { ...outgoing, body }, limits));
        return await exchange(host, chosen, outgoing, limits);
      } catch (error) {
        if (!(error instanceof HoltError) || (error.code !== "tls" && !isTransient(error))) throw error;
        const isFinal = error.code === "timeout" || error.mayHaveRun; // A repeat would get the same answer.
        if (isFinal && outgoing.path.startsWith("/calls/")) throw error;
        failures.add(host, address, error);
        if (error.fullQueue && !failures.mayHaveRun) throw error; // All members have the same queue.
        if (address) {
          host.leave(address);
          tried.add(address);
        }
        const hasMore = address !== undefined && host.addresses.some((each) => !tried.has(each));
        if (hasMore && isUnconnected(error)) continue; // As with the two addresses of localhost, this is part of one attempt to connect.
        if (!hasMore) {
          visited.add(index);
          if (this.#current === index) this.#current = (index + 1) % count;
        }
        const haveAllFailed = visited.size === count;
        if (haveAllFailed && this.#hosts.every((each) => failures.isUntrusted(each))) throw failures.summary("tls");
        const failed = failures.summary(error.code, error);
        if (now() >= deadline || !goesOn(failed, haveAllFailed)) throw failed;
        if (hasMore) continue;
      }
      if (++visits % count === 0) {
        silence *= 2;
        await sleep(Math.min(1, TICK * visits) * (500 + 500 * Math.random()));
      }
      index = this.#current;
      tried.clear();
    }
  }
}

// --- src/emitter.mjs
// Publishes on a shared emitter, and lists its subscribers.

/**
 * @typedef {{ node: string, code: string, error: string, may_have_run: boolean }} NodeFailure
 * @typedef {{ handled: string[], silent: NodeFailure[], failed: NodeFailure[] }} Published
 * @typedef {{ event: string, node: string, meta?: any }} Subscriber
 */

/** An emitter that the members' script has opened with `api = true`. For any other, a call throws "not_found". */
export class Emitter {
  /** @param {Client} client @param {string} name */
  constructor(client, name) {
    this.client = client;
    this.name = name;
  }

  /**
   * Publish an event at most once, and wait for its subscribers. Those that fail or do not respond are in the result.
   * @param {string} event @param {...unknown} values @returns {Promise<Published>}
   */
  async publish(event, ...values) {
    return this.client.request("POST", `${pathOf("emitter", this.name)}/publish`, { event, values }).catch((error) => {
      if (error.code === "unknown") error.mayHaveRun = true;
      throw error;
    });
  }

  /** The subscriptions to one event, or to all. @param {string} [event] @returns {Promise<Subscriber[]>} */
  async subscribers(event) {
    return (await this.client.request("GET", `${pathOf("emitter", this.name)}/subscribers`, { event })).subscribers;
  }
}

// --- src/encode.mjs
// Values on their way to holt. What JSON would change goes into the twin of its field, NAME_exact, or is refused.
// What is not data, such as a function or an Error, travels as JSON.stringify writes it, with a warning.

const DEPTH_MAX = 200; // The member has a lower limit of its own.
const FIELDS_WITH_TWINS = new Set(["body", "input", "payload", "results", "value", "values"]);

/** @param {unknown} value @param {string} advice */
const unfit = (value, advice) => new HoltError("invalid", `holt cannot carry ${inspect(value, { depth: 0 }).slice(0, 200)}; ${advice}`);

/** @param {number} number */
const isPlainNumber = (number) => Math.abs(number) <= Number.MAX_SAFE_INTEGER && !Object.is(number, -0);

/** The fast path: whether JSON.stringify is sure to say a value exactly. @param {any} value @returns {boolean} */
function isPlain(value, depth = 0) {
  if (typeof value === "string" || typeof value === "boolean") return true;
  if (typeof value === "number") return isPlainNumber(value);
  if (value == null) return true;
  if (typeof value !== "object") return false;
  if (depth > DEPTH_MAX || value.toJSON) return false;
  if (Array.isArray(value)) return value.every((item) => isPlain(item, depth + 1));
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const name in value) if (!isPlain(value[name], depth + 1)) return false;
  return true;
}

/** @param {bigint} integer */
function digitsOf(integer) {
  if (BigInt.asIntN(64, integer) !== integer) throw unfit(integer, "an integer has 64 bits with its sign, so send it as a text");
  return String(integer);
}

/** @param {number} number */
function floatText(number) {
  if (Number.isNaN(number)) return "nan";
  if (!Number.isFinite(number)) return number > 0 ? "inf" : "-inf";
  return number === 0 ? "-0.0" : number.toExponential();
}

/** What is equal for two keys that are one key in Lua. @param {unknown} key */
function identityOf(key) {
  if (typeof key === "string" || types.isUint8Array(key)) return Buffer.from(key).toString("latin1");
  return typeof key === "number" && Number.isInteger(key) ? BigInt(key) : key;
}

/** @param {Map<unknown, unknown>} map */
function checkKeys(map) {
  const keys = new Set(Array.from(map.keys(), identityOf));
  if (keys.size < map.size) throw unfit(map, "two of its keys are the same number or the same bytes");
  if ([null, undefined, NaN].some((key) => keys.has(key))) throw unfit(map, "a key cannot be null, undefined or NaN");
}

/** @typedef {{ parents: object[], onLoss: (value: unknown) => void }} Walk `parents` are the objects around the current value. */

/** @type {Set<string>} */
const warnedKinds = new Set();

/** @param {unknown} value */
const kindOf = (value) => Object.prototype.toString.call(value).slice("[object ".length, -1);

/** @param {unknown} value */
function warnOfLoss(value) {
  const kind = kindOf(value);
  if (warnedKinds.has(kind)) return;
  warnedKinds.add(kind);
  console.error(`holt: a value of type ${kind} is sent as JSON.stringify writes it, which loses content; convert it to plain data`);
}

/** Whether an object is more than its fields say. @param {object} object */
function hidesContent(object) {
  if (kindOf(object) === "Object") return false;
  if (ArrayBuffer.isView(object) || types.isNativeError(object)) return true;
  return Object.keys(object).length === 0;
}

/** @param {any} value @param {string | number} key @param {Walk} walk */
function applyToJSON(value, key, walk) {
  if (typeof value?.toJSON !== "function" || types.isUint8Array(value)) return value;
  if (types.isDate(value) && Number.isNaN(value.getTime())) walk.onLoss(value);
  return value.toJSON(String(key));
}

/** @param {object} object @param {Walk} walk */
function containerForm(object, walk) {
  if (Array.isArray(object)) return Array.from(object, (item, i) => exactForm(item, i, walk));
  if (types.isSet(object)) throw unfit(object, "convert it to an array");
  if (types.isMap(object)) {
    const entries = entriesToSend(object);
    checkKeys(entries);
    return entries.size > 0 ? { $pairs: markIfKept(object, exactForm([...entries], "", walk)) } : {};
  }
  if (hidesContent(object)) walk.onLoss(object);
  const forms = Object.entries(object).map(([name, item]) => /** @type {const} */ ([name, exactForm(item, name, walk)]));
  const pairs = forms.filter(([, form]) => form !== undefined);
  return pairs.some(([name]) => name.startsWith("$")) ? { $pairs: pairs } : Object.fromEntries(pairs);
}

/** @param {unknown} given @param {string | number} key @param {Walk} walk @returns {unknown} Undefined for what JSON leaves out. */
function exactForm(given, key, walk) {
  let value = applyToJSON(given, key, walk);
  if (types.isBoxedPrimitive(value)) value = value.valueOf();
  if (value == null) return value;
  if (typeof value === "string" || typeof value === "boolean") return value;
  if (typeof value === "number") return isPlainNumber(value) ? value : { $float: floatText(value) };
  if (typeof value === "bigint") return { $integer: digitsOf(value) };
  if (typeof value !== "object") return void walk.onLoss(value);
  if (types.isUint8Array(value)) return { $bytes: Buffer.from(value).toString("base64") };
  if (walk.parents.includes(value)) throw unfit(value, "it contains itself");
  if (walk.parents.length > DEPTH_MAX) throw unfit(value, "it is nested too deeply");
  walk.parents.push(value);
  const form = containerForm(value, walk);
  walk.parents.pop();
  return form;
}

/** JSON.stringify escapes a surrogate only if it stands alone, which UTF-8 cannot say. @param {unknown} form */
function stringify(form) {
  const text = JSON.stringify(form);
  if (text.includes("\\ud") && text.replaceAll("\\\\", "").includes("\\ud")) throw unfit(form, "a text has half of a surrogate pair");
  return text;
}

/** JSON text, and whether it belongs into the twin. @param {unknown} value */
function encodeValue(value, onLoss = warnOfLoss) {
  if (isPlain(value)) return { text: stringify(value), needsTwin: false };
  const text = stringify(exactForm(value, "", { parents: [], onLoss }) ?? null);
  return { text, needsTwin: text.includes('{"$') };
}

/** @param {string} name @param {unknown} value @returns {string} */
function encodeField(name, value) {
  const label = JSON.stringify(name);
  const wholes = name === "values" && Array.isArray(value) ? value : [value];
  if (wholes.some((whole) => typeof whole === "function")) throw unfit(value, "call the function, and send what it returns");
  if (wholes.some(types.isPromise)) throw unfit(value, "await the promise");
  if (typeof value === "bigint" && !("toJSON" in BigInt.prototype)) return `${label}:${digitsOf(value)}`;
  if (name === "jobs" && Array.isArray(value)) return `${label}:[${value.map(encodeFields)}]`;
  const hasTwin = FIELDS_WITH_TWINS.has(name) || types.isUint8Array(value);
  if (!hasTwin && Number.isFinite(value)) return `${label}:${value}`;
  const { text, needsTwin } = encodeValue(value);
  if (!needsTwin) return `${label}:${text}`;
  if (!hasTwin) throw unfit(value, `\`${name}\` takes only what JSON can say`);
  return `${JSON.stringify(`${name}_exact`)}:${text}`;
}

/** The body of a request. A twin that the caller gives wins over its field. @param {Record<string, unknown>} fields */
function encodeFields(fields) {
  if (isPlain(fields)) return stringify(fields);
  if (typeof fields.toJSON === "function") fields = fields.toJSON("");
  if (hidesContent(fields)) throw unfit(fields, "give the fields of a request as a plain object");
  const given = Object.entries(fields).filter(([name, value]) => value !== undefined && fields[`${name}_exact`] == null);
  return `{${given.map(([name, value]) => encodeField(name, value))}}`;
}

/** @param {unknown} value */
function percentEncode(value) {
  if (types.isUint8Array(value)) return Buffer.from(value).toString("hex").replace(/../g, "%$&");
  if (/\p{Surrogate}/u.test(String(value))) throw unfit(value, "it has half of a surrogate pair");
  return encodeURIComponent(String(value));
}

/** The query of a request. @param {Record<string, unknown>} fields */
function encodeQuery(fields) {
  const given = Object.entries(fields).filter(([, value]) => value != null);
  return given.map((pair) => pair.map(percentEncode).join("=")).join("&");
}

// --- src/traceback.mjs
// The stack of an error and of its causes. Other fields of an error stay out, because they often hold a request with its credentials.

const STACK_MAX = 4000; // Characters of one error.
const ERRORS_MAX = 10;

/** @param {unknown} value @returns {value is Error} */
const isError = (value) => value instanceof Error || types.isNativeError(value);

/** A long message must not push the frames out. @param {unknown} error */
function stackOf(error) {
  const text = isError(error) ? String(error.stack ?? error) : inspect(error, { depth: -1 });
  return text.length > STACK_MAX ? `${text.slice(0, STACK_MAX / 2)}\n...\n${text.slice(-STACK_MAX / 2)}` : text;
}

/** @param {unknown} thrown @returns {string | undefined} Undefined for what is no error. */
function tracebackOf(thrown) {
  if (!isError(thrown)) return undefined;
  /** @type {Set<unknown>} The loop also visits what it adds. */
  const errors = new Set([thrown]);
  try {
    for (const error of errors) {
      if (!isError(error) || errors.size >= ERRORS_MAX) continue;
      if (error.cause != null) errors.add(error.cause);
      if (error instanceof AggregateError) error.errors.forEach((each) => errors.add(each));
    }
    return [...errors].slice(0, ERRORS_MAX).map(stackOf).join("\nCaused by: ");
  } catch {
    return undefined; // A getter of the error has thrown.
  }
}

// --- src/messages.mjs
// What a worker and the thread of its keeper tell each other.

/**
 * @typedef {{ verb: string, fields?: string, result?: string, needsTwin?: boolean, traceback?: string }} Step An operation on a lease.
 *   `fields` is JSON text without its braces, and `result` and `traceback` are JSON text.
 * @typedef {{ lease: string, id: string, body: any, key?: string, tenant?: string, attempts: number, fence: number,
 *   error?: string, idempotency_key?: string, unique_key?: string, traceparent?: string, tracestate?: string }} Reserved
 * @typedef {{ access: Access, queue: string, path: string, workers: number, drain: number, visibility?: number, timeout?: number,
 *   name: string, signals: boolean }} Settings
 * @typedef {{ reserved?: string, hasResult?: boolean, isTimed?: boolean, wantsReply?: boolean, canceled?: string, warning?: string,
 *   end?: { error?: [string, string, number] } }} FromKeeper `reserved` is the JSON text of the answer to a reserve. With `wantsReply`
 *   the keeper waits for any message, which is due when these jobs have begun.
 * @typedef {string | [string, Step]} Ended A lease with its outcome. A lease alone stands for ACK.
 * @typedef {{ begun?: string, ended?: Ended[], stop?: true }} ToKeeper
 */

/** @param {string} text @param {number} length */
const encodeText = (text, length) => JSON.stringify(Buffer.from(text.slice(0, length).replaceAll("\0", " ")).toString());

/** If `why` is an error, the step has its traceback. @param {string} verb @param {unknown} why @returns {Step} */
function failure(verb, why) {
  const traceback = tracebackOf(why);
  return { verb, fields: `"error":${encodeText(String(why), 4000)}`, traceback: traceback && encodeText(traceback, 16000) };
}

/** @type {Step} */
const ACK = { verb: "ack" };

/** @type {Step} */
const GIVE_BACK = { verb: "snooze", fields: '"seconds":0' };

// --- src/job.mjs
// A job, and the outcome that its handler chooses.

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
    this.uniqueKey = fields.unique_key; // A member of release 0.4 gives none.
    this.idempotencyKey = fields.idempotency_key ?? fields.id;
    /** @type {Body} */
    this.body = fields.body;
    this.key = fields.key;
    this.tenant = fields.tenant;
    this.attempts = fields.attempts;
    this.fence = fields.fence;
    this.error = fields.error;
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

  /** When the handler has ended, the job becomes a dead letter, whatever attempts it has left. @param {unknown} why */
  fail(why) {
    this._outcome = failure("fail", why);
    this._span?.fail(why);
  }
}

// --- src/keeper-source.mjs
const KEEPER_SOURCE = `"use strict";
const { setTimeout: sleep } = require("node:timers/promises");
const threads = require("node:worker_threads");
const { setImmediate: nextTurn } = require("node:timers/promises");
const { inspect } = require("node:util");
const { randomUUID } = require("node:crypto");
const http = require("node:http");
const { urlToHttpOptions } = require("node:url");
const dns = require("node:dns");
const { readFileSync } = require("node:fs");
const https = require("node:https");
const { isIP } = require("node:net");
const { types } = require("node:util");
class HoltError extends Error {
  constructor(code, message, status = 0) {
    super(message);
    this.name = "HoltError";
    this.code = code;
    this.status = status;
    this.mayHaveRun = false;
    this.reason = undefined;
    this.fullQueue = undefined;
  }
}
function checkOptions(options, names) {
  if (typeof options !== "object" || options === null) {
    throw new HoltError("invalid", \`the options are an object, not \${inspect(options)}; there are: \${names.join(", ")}\`);
  }
  const unknown = Object.keys(options).find((name) => !names.includes(name));
  if (unknown) throw new HoltError("invalid", \`there is no option '\${unknown}'; there are: \${names.join(", ")}\`);
}
function refusal(status, answer) {
  let { code, error: message = \`the answer, with status \${status}, is not one of holt's API\` } = answer ?? {};
  if (status === 401) message += "; check the \`token\` of connect(), or HOLT_TOKEN";
  else if (status === 413 && !code) [code, message] = ["too_large", \`\${message}; send less, or raise the member's max_body_bytes\`];
  else if (status < 500 && ![408, 429].includes(status) && !code) {
    [code, message] = ["invalid", \`\${message}; check the URL, and that the member runs with --api\`];
  }
  const error = new HoltError(code ?? "unreachable", message, status);
  error.mayHaveRun = answer?.may_have_run === true;
  error.fullQueue = answer?.full_queue;
  return error;
}
function breakdown({ code = "", message }, isSent) {
  if (isSent) return new HoltError("unknown", message);
  if (/CERT|SIGNATURE/.test(code)) return new HoltError("tls", \`\${message}; give connect() the authority's file as \\\`ca\\\`, or set HOLT_CA\`);
  return new HoltError("unreachable", \`\${message || code}; check the URL, and that the member runs with --http and --api\`);
}
const isTransient = (error) => error instanceof HoltError
  && (error.code === "unreachable" || ([0, 500, 503, 504].includes(error.status) && !["tls", "wrong_version"].includes(error.code)));
const SILENCE = 2; // A member that is silent for so long is left. It doubles with each round through the members.
const POLL = 1; // The long poll for jobs is short, because a stop waits for its answer, which may hold leases.
const WAIT_MAX = 20; // The API takes no longer \`wait\` or \`timeout\`.
const TICK = 0.05; // The pause between two looks at the leases.
const now = () => performance.now() / 1000;
const BATCH_MAX = 1000;
const BATCH_BYTES = 512 * 1024;
const mayAcceptPart = (error) => [400, 413].includes(error.status) || error.code === "wrong_version" || Boolean(error.fullQueue);
function failOverdue(calls, { at, error }) {
  const code = error.code === "unknown" ? "unreachable" : error.code;
  const unsent = new HoltError(code, \`nothing was sent, because an earlier request has timed out: \${error.message}\`);
  for (const call of calls) if (call.deadline <= at) call.reject(unsent);
  return calls.filter((call) => !(call.deadline <= at));
}
class Batches {
  #waiting = new Map();
  #isOrdered;
  constructor({ isOrdered = true } = {}) {
    this.#isOrdered = isOrdered;
  }
  add(key, item, size, send, timeout = Infinity) {
    return new Promise((resolve, reject) => {
      const [call, waiting] = [{ item, size, deadline: now() + timeout, resolve, reject }, this.#waiting.get(key)];
      if (waiting) waiting.push(call);
      else this.#drain(key, [call], send);
    });
  }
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
const PIECE_BYTES = 64 * 1024;
const SLOW_LINK = 8 * 1024; // Bytes a second. Buffers hide the progress of a body that was written, so it gets the time of such a link.
const LATE_WAIT = 60; // Seconds of further silence after which no late answer is expected.
function upload(request, bytes, onProgress) {
  request.write(bytes.subarray(0, PIECE_BYTES), (error) => {
    if (error) return;
    onProgress();
    if (bytes.length > PIECE_BYTES) upload(request, bytes.subarray(PIECE_BYTES), onProgress);
    else request.end();
  });
}
function tryParse(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
function readPreface(response, onArriving) {
  let head = "";
  response.on("data", function read(piece) {
    head += piece;
    if (!piece.includes("}")) return;
    response.off("data", read);
    const found = /^\\{"arriving":(\\{[^}]*\\})/.exec(head);
    if (!found) return;
    const onEnd = onArriving(JSON.parse(found[1]));
    response.on("close", () => onEnd(response.complete));
  });
}
function exchange({ url, root, header, transport, agent }, address, outgoing, { silence, wait, stall }) {
  const { method, path, headers, body = "", onLate, onArriving } = outgoing;
  return new Promise((resolve, reject) => {
    const { port, auth } = root;
    const target = /^[\\w/-]*$/.test(path) ? root.path + path : urlToHttpOptions(new URL(\`\${url}/v1\${path}\`)).path;
    const request = transport.request({ host: address, port, auth, path: target, method, headers: { Host: header, ...headers }, agent });
    const size = Buffer.byteLength(body);
    let isSent = false;
    let isLate = false;
    let due = now() + silence;
    let timer = lookAfter(silence);
    function lookAfter(seconds) {
      return setTimeout(() => setImmediate(look), Math.min(seconds, silence) * 1000);
    }
    function look() {
      if (request.destroyed) return;
      if (now() >= due) {
        const error = new Error("timed out");
        fail(error);
        const mayComeLate = onLate && isSent;
        if (isLate || !mayComeLate) return void request.destroy(error);
        isLate = true;
        due = now() + LATE_WAIT;
      }
      timer = lookAfter(due - now());
    }
    function fail(error) {
      reject(breakdown(error, isSent));
    }
    function onSent() {
      isSent = true;
      due = now() + silence + wait + Math.min(stall, size / SLOW_LINK);
    }
    function onResponse(response) {
      const began = now();
      let text = "";
      due = began + silence + stall;
      if (onArriving) readPreface(response, onArriving);
      response.setEncoding("utf8").on("error", fail).on("data", (piece) => {
        text += piece;
        due = now() + silence + stall;
      }).on("end", () => {
        const answer = tryParse(text);
        if (response.statusCode !== 200 || !answer) reject(refusal(response.statusCode ?? 0, answer));
        else if (isLate) onLate?.({ answer, text, began });
        else resolve({ answer, text, began });
        if (!request.writableEnded) request.destroy(); // The member has refused the body before its end.
      });
    }
    request.on("response", onResponse).on("error", fail).on("close", () => clearTimeout(timer));
    request.on("socket", (socket) => {
      if (request.reusedSocket || socket.bytesRead > 0) onSent();
      else socket.once(transport === http ? "connect" : "secureConnect", onSent);
    });
    if (size <= PIECE_BYTES) request.end(body);
    else upload(request.setHeader("Content-Length", size), Buffer.from(body), onSent);
  });
}
const isUnconnected = (error) => error.code === "unreachable" && error.status === 0;
class Failures {
  #attempts = new Map();
  mayHaveRun = false;
  add(host, address, error) {
    this.#attempts.set(\`\${host.url} \${address}\`, { host, address, error });
    this.mayHaveRun ||= error.code === "unknown" || [500, 502, 504].includes(error.status);
  }
  isUntrusted(host) {
    const connected = [...this.#attempts.values()].filter((each) => each.host.url === host.url && !isUnconnected(each.error));
    return connected.length > 0 && connected.every((each) => each.error.code === "tls");
  }
  summary(code, last) {
    const attempts = [...this.#attempts.values()];
    const reasons = attempts.map(({ host, address, error }) => \`\${host.label(address)}: \${error.message}\`).join("; ");
    if (this.mayHaveRun) return new HoltError("unknown", \`no member has confirmed the request, which may have been done (\${reasons})\`);
    const refusal = [last, ...attempts.map((each) => each.error)].find((each) => each?.status && each.code !== "unreachable");
    return new HoltError(refusal?.code ?? code, \`no member has taken the request (\${reasons})\`);
  }
}
const IDLE_MAX = 32; // Idle connections to one address. Those in use have no limit, so no request waits behind a long poll.
class Host {
  addresses = [];
  #name;
  #hasFailed = false; // An address has failed since the last lookup.
  #lookup;
  constructor(url, ca) {
    this.url = String(url).trim().replace(/\\/+$/, "");
    if (!/^https?:\\/\\/[^/]/.test(this.url)) {
      throw new HoltError("invalid", \`'\${this.url}' is not the URL of a member; write it as http://127.0.0.1:8080\`);
    }
    const parsed = new URL(\`\${this.url}/v1\`);
    const options = { keepAlive: true, maxFreeSockets: IDLE_MAX };
    this.root = urlToHttpOptions(parsed);
    this.header = parsed.host; // Node also takes the name for the check of a certificate from the header Host.
    this.transport = parsed.protocol === "http:" ? http : https;
    this.agent = this.transport === http ? new http.Agent(options) : new https.Agent({ ...options, ca: ca ? readFileSync(ca) : undefined });
    this.#name = this.root.hostname ?? "";
  }
  async choose(tried, seconds) {
    if (isIP(this.#name)) return this.#name;
    try {
      if (this.#hasFailed || !this.#hasIdleConnection()) await this.#resolveWithin(seconds);
    } catch (error) {
      if (this.addresses.length === 0) throw breakdown(/** @type {Error} */ (error), false);
    }
    return this.addresses.find((address) => !tried.has(address)) ?? this.addresses[0];
  }
  leave(address) {
    this.#hasFailed = true;
    if (this.addresses.includes(address)) this.addresses = [...this.addresses.filter((each) => each !== address), address];
  }
  label(address) {
    return address && this.addresses.length > 1 ? \`\${this.url} (\${address})\` : this.url;
  }
  #hasIdleConnection() {
    return Object.values(this.agent.freeSockets).some((sockets) => sockets?.[0]?.remoteAddress === this.addresses[0]);
  }
  #resolveWithin(seconds) {
    this.#hasFailed = false; // If the name service is down, later requests use their idle connections without asking it.
    const lookup = (this.#lookup ??= this.#resolve().finally(() => (this.#lookup = undefined)));
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => setImmediate(() => reject(new Error(\`the lookup of \${this.#name} has timed out\`))), seconds * 1000);
      lookup.then(resolve, reject).finally(() => clearTimeout(timer));
    });
  }
  async #resolve() {
    const answers = await new Promise((resolve, reject) => {
      dns.lookup(this.#name, { all: true }, (error, all) => (error ? reject(error) : resolve(all)));
    });
    const found = answers.map((answer) => answer.address);
    if (found.length === 0) throw new Error(\`\${this.#name} has no address\`);
    this.addresses = [...new Set([...this.addresses.filter((address) => found.includes(address)), ...found])];
  }
}
function withCarrier(object, carrier) {
  if (!carrier || object === "{}") return object;
  return \`\${object.slice(0, -1)},\${JSON.stringify(carrier).slice(1)}\`;
}
const lacksTraceFields = (error) => error.status === 400 && /no field '(jobs\\[\\d+\\]\\.)?trace(parent|state)'/.test(error.message);
const needsPlainBody = (error) => lacksTraceFields(error) || error.status === 413;
class TracedBody {
  #state = "traced";
  #traced;
  #plain;
  #onOldMember;
  constructor(traced, plain, onOldMember) {
    this.#traced = traced;
    this.#plain = plain;
    this.#onOldMember = onOldMember;
  }
  async send(post) {
    try {
      return await post(this.#state === "plain" ? this.#plain : this.#traced);
    } catch (/** @type {any} */ error) {
      if (lacksTraceFields(error)) this.#onOldMember();
      if (this.#state === "traced" && needsPlainBody(error)) {
        this.#state = "plain";
      } else if (this.#state === "plain" && error.status === 422) {
        this.#state = "committed";
      } else if (this.#state === "committed" && needsPlainBody(error)) {
        throw new HoltError("unknown", "another member has taken the request, and this one cannot repeat its answer");
      } else {
        throw error;
      }
      return this.send(post);
    }
  }
}
const OTEL_API = Symbol.for("opentelemetry.js.api.1");
const SPAN_KEY = Symbol.for("OpenTelemetry Context Key SPAN");
const SUPPRESS_KEY = Symbol.for("OpenTelemetry SDK Context Key SUPPRESS_TRACING");
const SPAN_KINDS = { send: 3, process: 4 }; // Producer and consumer.
const STATUS_ERROR = 2;
const TRACEPARENT = /^00-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})$/;
const TRACESTATE = /^[ -~]{1,512}$/;
const STATUS_MESSAGE_MAX = 1000;
const DATABASE_MESSAGE =
  /(postgres \\S*?:\\d+\\/|postgres \\S*?\\/.*?:\\d+\\/|connection to server .*? failed: \\S+: \\w{5}|redis \\S+:\\d+|its store refused).+/s;
const registered = () => /** @type {any} */ (globalThis)[OTEL_API];
const newContext = (values) => ({
  getValue: (key) => values.get(key),
  setValue: (key, value) => newContext(new Map(values).set(key, value)),
  deleteValue: (key) => newContext(new Map([...values].filter(([other]) => other !== key))),
});
const ROOT_CONTEXT = newContext(new Map());
const UNTRACED = ROOT_CONTEXT.setValue(SUPPRESS_KEY, true);
function newTraceState(entries) {
  const without = (/** @type {string} */ key) => entries.filter((entry) => !entry.startsWith(\`\${key}=\`));
  return {
    get: (/** @type {string} */ key) => entries.find((entry) => entry.startsWith(\`\${key}=\`))?.slice(key.length + 1),
    set: (/** @type {string} */ key, /** @type {string} */ value) => newTraceState([\`\${key}=\${value}\`, ...without(key)]),
    unset: (/** @type {string} */ key) => newTraceState(without(key)),
    serialize: () => entries.join(","),
  };
}
function activeContext() {
  const api = registered();
  if (!api?.trace) return undefined;
  return api.context?.active() ?? ROOT_CONTEXT;
}
function withContext(context, call) {
  const manager = context && registered()?.context;
  return manager ? manager.with(context, call) : call();
}
function carrierOf(context) {
  const span = context?.getValue(SPAN_KEY);
  if (!span || context?.getValue(SUPPRESS_KEY)) return undefined;
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  const traceparent = \`00-\${traceId}-\${spanId}-\${(traceFlags & 0xff).toString(16).padStart(2, "0")}\`.toLowerCase();
  if (!TRACEPARENT.test(traceparent)) return undefined;
  const tracestate = traceState?.serialize() ?? "";
  return TRACESTATE.test(tracestate) ? { traceparent, tracestate } : { traceparent };
}
function commonContext(contexts) {
  const traceIds = new Set(contexts.map((context) => context?.getValue(SPAN_KEY)?.spanContext().traceId));
  if (traceIds.size > 1) return UNTRACED;
  return contexts[0] ?? UNTRACED;
}
function parseCarrier({ traceparent = "", tracestate }) {
  const [, traceId, spanId, flags] = TRACEPARENT.exec(traceparent) ?? [];
  if (!traceId) return undefined;
  const traceState = tracestate ? newTraceState(tracestate.split(",").map((entry) => entry.trim())) : undefined;
  return { traceId, spanId, traceFlags: parseInt(flags, 16), traceState, isRemote: true };
}
function describeFailure(why) {
  if (why instanceof HoltError) return { type: why.code, message: why.message };
  if (why instanceof Error) return { type: why.name, message: String(why.message) };
  return { type: "failed", message: typeof why === "string" ? why : "" };
}
class JobSpan {
  #span;
  #failures = [];
  constructor(parent, span) {
    this.#span = span;
    this.context = span ? parent.setValue(SPAN_KEY, span) : parent;
  }
  identify(id) {
    this.#span?.setAttribute("messaging.message.id", id);
  }
  fail(why) {
    this.#failures.push(why);
  }
  end() {
    const span = this.#span;
    this.#span = undefined;
    try {
      if (this.#failures.length > 0) {
        const { type, message } = describeFailure(this.#failures[0]);
        span?.setAttribute("error.type", type);
        span?.setStatus({ code: STATUS_ERROR, message: message.slice(0, STATUS_MESSAGE_MAX).replace(DATABASE_MESSAGE, "$1…") });
      }
      span?.end();
    } catch {
    }
  }
}
function beginSpan(operation, queue, parent, more) {
  const attributes = {
    "messaging.system": "holt",
    "messaging.operation.name": operation,
    "messaging.operation.type": operation,
    "messaging.destination.name": queue,
    ...Object.fromEntries(Object.entries(more).filter(([, value]) => value != null)),
  };
  try {
    const options = { kind: SPAN_KINDS[operation], attributes };
    return new JobSpan(parent, registered().trace.getTracer("holt").startSpan(\`\${operation} \${queue}\`, options, parent));
  } catch {
    return new JobSpan(parent); // A sampler or a span processor of the program must not stop the job.
  }
}
function beginSend(queue, tenant) {
  const parent = activeContext();
  return parent && beginSpan("send", queue, parent, { "holt.tenant": tenant });
}
function beginProcess(queue, job) {
  if (!registered()?.trace) return undefined;
  const attributes = { "messaging.message.id": job.id, "holt.attempt": job.attempts, "holt.tenant": job.tenant };
  const remote = parseCarrier(job);
  if (!remote) return beginSpan("process", queue, ROOT_CONTEXT, attributes);
  const parent = ROOT_CONTEXT.setValue(SPAN_KEY, { spanContext: () => remote, isRecording: () => false });
  return beginSpan("process", queue, parent, attributes);
}
const PLAIN_SECONDS = 60; // After a member of release 0.4 has refused the fields of a trace, requests go without them for so long.
function pathOf(kind, name) {
  const hasNoText = typeof name === "object" && /^\\[object \\w+\\]$/.test(String(name));
  const isMissing = name == null || Number.isNaN(name);
  if (isMissing || hasNoText || typeof name === "function") {
    throw new HoltError("invalid", \`the name of \${kind === "emitter" ? "an" : "a"} \${kind} is a text, not \${inspect(name, { depth: -1 })}\`);
  }
  return \`/\${kind}s/\${encodeURIComponent(name)}\`;
}
class Members {
  #hosts;
  #current = 0;
  #plainUntil = 0;
  #headers = { "Content-Type": "application/json" };
  constructor(access) {
    if (access.token) this.#headers.Authorization = \`Bearer \${access.token.trim()}\`;
    this.#hosts = access.urls.map((url) => new Host(url, access.ca));
    this.access = access;
  }
  send({ method, path, body = "", tracedBody = body, onLate, onArriving }, options) {
    const { once = false, wait = 0, silence = SILENCE, goesOn = () => true, context = UNTRACED } = options;
    const headers = { ...this.#headers, ...carrierOf(context) };
    if (once && method !== "GET") {
      headers["Idempotency-Key"] = randomUUID();
      headers["Idempotency-TTL"] = String(Math.ceil(Math.min(3600, Math.max(300, 2 * (this.access.timeout + wait)))));
    }
    const isTraced = tracedBody !== body && now() >= this.#plainUntil;
    const traced = isTraced ? new TracedBody(tracedBody, body, () => (this.#plainUntil = now() + PLAIN_SECONDS)) : undefined;
    return withContext(context, () => this.#insist({ method, path, headers, body, onLate, onArriving }, traced, wait, silence, goesOn));
  }
  close() {
    for (const host of this.#hosts) host.agent.destroy();
  }
  async #insist(outgoing, traced, wait, silence, goesOn) {
    const [deadline, count] = [now() + wait + this.access.timeout, this.#hosts.length];
    const failures = new Failures();
    const visited = new Set();
    const tried = new Set();
    for (let index = this.#current, visits = 0; ;) {
      const host = this.#hosts[index];
      let address;
      try {
        const left = Math.max(TICK, deadline - now());
        const seconds = Math.max(TICK, Math.min(silence, left, this.access.timeout));
        const chosen = (address = await host.choose(tried, seconds));
        const stall = this.access.timeout / Math.max(count, host.addresses.length);
        const limits = { silence: seconds, wait: Math.min(wait, left), stall };
        if (traced) return await traced.send((body) => exchange(host, chosen, { ...outgoing, body }, limits));
        return await exchange(host, chosen, outgoing, limits);
      } catch (error) {
        if (!(error instanceof HoltError) || (error.code !== "tls" && !isTransient(error))) throw error;
        const isFinal = error.code === "timeout" || error.mayHaveRun; // A repeat would get the same answer.
        if (isFinal && outgoing.path.startsWith("/calls/")) throw error;
        failures.add(host, address, error);
        if (error.fullQueue && !failures.mayHaveRun) throw error; // All members have the same queue.
        if (address) {
          host.leave(address);
          tried.add(address);
        }
        const hasMore = address !== undefined && host.addresses.some((each) => !tried.has(each));
        if (hasMore && isUnconnected(error)) continue; // As with the two addresses of localhost, this is part of one attempt to connect.
        if (!hasMore) {
          visited.add(index);
          if (this.#current === index) this.#current = (index + 1) % count;
        }
        const haveAllFailed = visited.size === count;
        if (haveAllFailed && this.#hosts.every((each) => failures.isUntrusted(each))) throw failures.summary("tls");
        const failed = failures.summary(error.code, error);
        if (now() >= deadline || !goesOn(failed, haveAllFailed)) throw failed;
        if (hasMore) continue;
      }
      if (++visits % count === 0) {
        silence *= 2;
        await sleep(Math.min(1, TICK * visits) * (500 + 500 * Math.random()));
      }
      index = this.#current;
      tried.clear();
    }
  }
}
const STACK_MAX = 4000; // Characters of one error.
const ERRORS_MAX = 10;
const isError = (value) => value instanceof Error || types.isNativeError(value);
function stackOf(error) {
  const text = isError(error) ? String(error.stack ?? error) : inspect(error, { depth: -1 });
  return text.length > STACK_MAX ? \`\${text.slice(0, STACK_MAX / 2)}\\n...\\n\${text.slice(-STACK_MAX / 2)}\` : text;
}
function tracebackOf(thrown) {
  if (!isError(thrown)) return undefined;
  const errors = new Set([thrown]);
  try {
    for (const error of errors) {
      if (!isError(error) || errors.size >= ERRORS_MAX) continue;
      if (error.cause != null) errors.add(error.cause);
      if (error instanceof AggregateError) error.errors.forEach((each) => errors.add(each));
    }
    return [...errors].slice(0, ERRORS_MAX).map(stackOf).join("\\nCaused by: ");
  } catch {
    return undefined; // A getter of the error has thrown.
  }
}
const encodeText = (text, length) => JSON.stringify(Buffer.from(text.slice(0, length).replaceAll("\\0", " ")).toString());
function failure(verb, why) {
  const traceback = tracebackOf(why);
  return { verb, fields: \`"error":\${encodeText(String(why), 4000)}\`, traceback: traceback && encodeText(traceback, 16000) };
}
const ACK = { verb: "ack" };
const GIVE_BACK = { verb: "snooze", fields: '"seconds":0' };
const WATCH_PAUSE = 0.2; // A job that has run so long is watched for a cancel; also the least time between two such polls.
const WATCH_WAIT = 5;
const WATCH_MAX = 10000;
const LEAVING = 10; // the most that a stop waits for the cluster, after \`drain\`
function newLease(text, visibility, began) {
  return { text, id: text, visibility, timeout: undefined, began, renewed: began, due: Infinity, isRenewing: false, hasResult: false };
}
const needsRenewal = (lease, time) => time >= lease.renewed + lease.visibility / 3 && !lease.isRenewing;
class Keeper {
  #settings;
  #port;
  #members;
  #batches = new Batches();
  #held = new Map();
  #revoked = new Map();
  #inTransit = new Map();
  #watchAt = 0; // the earliest time of the next poll for cancels
  #running = 0; // handlers
  #reporting = 0; // outcomes that the cluster has not confirmed
  #cutAt = Infinity; // the end of \`drain\`, once the worker stops
  #isTaking = true;
  #isGathering = false; // The next reserve waits for a word from the handlers' thread.
  #isCutOff = false; // a warning has said that no member answers
  #wake = () => {};
  #error;
  constructor(settings, port) {
    this.#settings = settings;
    this.#port = port.on("message", (message) => this.#receive(message));
    this.#members = new Members(settings.access);
  }
  async run() {
    this.#take();
    while ((this.#isTaking || this.#held.size + this.#revoked.size > 0 || this.#reporting > 0) && now() < this.#cutAt + LEAVING) {
      for (const lease of this.#held.values()) this.#tend(lease);
      for (const lease of this.#inTransit.values()) if (needsRenewal(lease, now())) this.#renew(lease, now());
      if (now() >= this.#cutAt) for (const text of this.#revoked.keys()) this.#letGo(text);
      if (now() >= this.#cutAt) for (const text of this.#inTransit.keys()) this.#abandon(text);
      await sleep(TICK * 1000);
    }
    if (this.#reporting > 0) {
      this.#tell({ warning: \`the cluster has not confirmed the end of \${this.#reporting} jobs; they come again when their leases end\` });
    }
    this.#tell({ end: { error: this.#error && [this.#error.code, this.#error.message, this.#error.status] } });
  }
  #tell(message) {
    this.#port.postMessage(message);
  }
  #receive({ begun = "", ended = [], stop }) {
    this.#isGathering = false;
    const timed = this.#held.get(begun);
    if (timed?.timeout) timed.due = now() + timed.timeout;
    if (stop) this.#stop();
    for (const item of ended) {
      const [text, outcome] = typeof item === "string" ? [item, ACK] : item;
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
    const { path, workers, visibility, name } = this.#settings;
    while (this.#cutAt === Infinity) {
      const count = Math.min(workers - this.#running, 2 * workers - this.#running - this.#reporting, BATCH_MAX);
      if (count <= 0 || this.#isGathering) {
        await new Promise((resolve) => (this.#wake = () => resolve(undefined)));
        continue;
      }
      try {
        const body = JSON.stringify({ count, wait: POLL, visibility, worker: name });
        const outgoing = { method: "POST", path: \`\${path}/reserve\`, body, onLate: this.#giveBack, onArriving: this.#expect };
        const reply = await this.#members.send(outgoing, { wait: POLL, goesOn: this.#goesOn });
        this.#isCutOff = false;
        if (reply.answer.jobs.length > 0) this.#admit(reply, this.#cutAt === Infinity);
        else await sleep(10); // a member that stops or reloads ends each poll at once
      } catch (error) {
        if (!(error instanceof HoltError)) throw error;
        if (this.#cutAt < Infinity) break;
        this.#tell({ warning: \`no job is taken: \${error.message}\` });
        if (isTransient(error) || error.code === "codec") continue; // one job's body
        this.#error = error;
        this.#stop();
      }
    }
    this.#isTaking = false;
  }
  #goesOn = (error, haveAllFailed) => {
    if (haveAllFailed && !this.#isCutOff) this.#tell({ warning: \`the worker keeps trying: \${error.message}\` });
    this.#isCutOff ||= haveAllFailed;
    return this.#cutAt === Infinity;
  };
  #expect = ({ leases, visibility }) => {
    for (const text of leases) this.#inTransit.set(text, newLease(text, visibility, now()));
    return (/** @type {boolean} */ isWhole) => {
      if (!isWhole) leases.forEach((text) => this.#abandon(text));
    };
  };
  #abandon(text) {
    const lease = this.#inTransit.get(text);
    if (lease?.id !== text) return;
    this.#inTransit.delete(text);
    this.#report(lease, GIVE_BACK);
  }
  #giveBack = (reply) => this.#admit(reply, false);
  #admit({ answer, text: reserved, began }, isWanted) {
    const { jobs, visibility, keeps_results: hasResult } = answer;
    const timeout = this.#settings.timeout ?? answer.timeout;
    for (const { lease: text, id, unique_key: uniqueKey } of jobs) {
      const lease = this.#inTransit.get(text) ?? newLease(text, visibility, began);
      lease.id = id;
      lease.timeout = timeout;
      lease.hasResult = hasResult;
      lease.takesTraceback = uniqueKey !== undefined; // A member of release 0.4 knows neither.
      this.#inTransit.delete(text);
      this.#held.set(text, lease);
      if (!isWanted) this.#end(lease, GIVE_BACK);
    }
    if (!isWanted) return;
    this.#running += jobs.length;
    const idle = this.#settings.workers - this.#running;
    this.#isGathering = idle > 0 && idle < jobs.length;
    this.#tell({ reserved, hasResult, isTimed: timeout !== undefined, wantsReply: this.#isGathering });
  }
  #tend(lease) {
    const time = now();
    if (time >= this.#cutAt) {
      this.#cancel(lease, GIVE_BACK, "is given back, because the worker stops");
    } else if (time >= lease.due) {
      const why = \`did not end within \${lease.timeout} s (option 'timeout')\`;
      this.#cancel(lease, failure("nack", \`it \${why}\`), why);
    } else if (time >= lease.renewed + lease.visibility) {
      this.#cancel(lease, GIVE_BACK, "has a lease that was not renewed in time; another worker may have the job, or it was canceled");
    } else if (needsRenewal(lease, time)) {
      this.#renew(lease, time);
    } else if (time >= Math.max(this.#watchAt, lease.began + WATCH_PAUSE)) {
      this.#watch();
    }
  }
  async #watch() {
    this.#watchAt = Infinity;
    const path = \`\${this.#settings.path}/watch\`;
    const fields = { leases: [...this.#held.keys()].slice(0, WATCH_MAX), wait: WATCH_WAIT };
    let pause = WATCH_PAUSE;
    try {
      const outgoing = { method: "POST", path, body: JSON.stringify(fields) };
      const { answer } = await this.#members.send(outgoing, { wait: WATCH_WAIT, goesOn: () => false });
      for (const text of answer.lost) this.#revoke(text);
    } catch (error) {
      if (!isTransient(error)) pause = WATCH_WAIT; // An older member lacks the route. The next renewal finds the cancel.
    }
    this.#watchAt = now() + pause;
  }
  #revoke(text) {
    const lease = this.#held.get(text);
    if (!lease || now() >= lease.renewed + lease.visibility) return;
    this.#revoked.set(text, lease);
    this.#cancel(lease, undefined, "was canceled, or its lease has expired and it may run again");
  }
  async #letGo(text) {
    const lease = this.#revoked.get(text);
    if (!lease) return;
    this.#revoked.delete(text);
    this.#reporting++;
    await this.#submit(lease, GIVE_BACK).catch(() => {}); // The key is also free when the lease expires.
    this.#reporting--;
    this.#wake();
  }
  async #renew(lease, asked) {
    lease.isRenewing = true;
    const holds = await this.#submit(lease, { verb: "extend", fields: \`"visibility":\${lease.visibility}\` }).catch(() => undefined);
    lease.isRenewing = false;
    if (holds) lease.renewed = asked;
    if (holds !== false) return;
    this.#inTransit.delete(lease.text);
    this.#revoke(lease.text);
  }
  #cancel(lease, outcome, why) {
    if (!this.#held.has(lease.text)) return;
    this.#tell({ canceled: lease.text, warning: \`job \${lease.id} \${why}\` });
    this.#end(lease, outcome);
  }
  #end(lease, outcome) {
    this.#held.delete(lease.text);
    if (outcome) this.#report(lease, outcome);
  }
  async #report(lease, outcome) {
    this.#reporting++;
    if (outcome.traceback && !lease.takesTraceback) outcome = { ...outcome, traceback: undefined };
    if (outcome.verb === "ack") this.#inTransit.set(lease.text, lease);
    try {
      const holds = await this.#submit(lease, outcome);
      this.#inTransit.delete(lease.text);
      const step = outcome === GIVE_BACK ? "job was given back" : outcome.verb;
      if (!holds) this.#tell({ warning: \`job \${lease.id} was canceled, or may run again: its lease had ended before the \${step}\` });
    } catch (error) {
      if (!(error instanceof HoltError)) throw error;
      this.#inTransit.delete(lease.text);
      if (error.code === "full" && !lease.lacksRoom) {
        lease.lacksRoom = true;
        this.#tell({ warning: \`job \${lease.id} waits with its result: \${error.message}\` });
      }
      const isRefused = [400, 413].includes(error.status);
      if (isTransient(error)) this.#report(lease, outcome);
      else if (isRefused && outcome.traceback) { // The request has moved on to an older member, or is too large.
        this.#report(lease, { ...outcome, traceback: undefined });
      } else if (isRefused && outcome.result) {
        const refused = failure("fail", \`its result was refused: \${error.message}\`);
        this.#report(lease, lease.hasResult ? refused : ACK);
      } else this.#tell({ warning: \`job \${lease.id} may run again: \${error.message}\` });
    }
    this.#reporting--;
    this.#wake();
  }
  #submit({ text, visibility, lacksRoom }, { verb, fields = "", result, needsTwin, traceback }) {
    if (traceback) fields += \`,"traceback":\${traceback}\`;
    const suffix = needsTwin ? "_exact" : "";
    const isAlone = lacksRoom && verb === "ack";
    const goesOn = (error) => isAlone || verb !== "ack" || error.code !== "full";
    const key = isAlone ? text : verb + suffix + fields;
    return this.#batches.add(key, { text, result }, result ? Buffer.byteLength(result) : 0, async (items) => {
      const leases = items.map((item) => item.text);
      const results = items.some((item) => item.result) && \`"results\${suffix}":[\${items.map((item) => item.result ?? "null")}]\`;
      const body = \`{\${[\`"leases":\${JSON.stringify(leases)}\`, fields, results].filter(Boolean)}}\`;
      const outgoing = { method: "POST", path: \`\${this.#settings.path}/\${verb}\`, body };
      const { answer } = await this.#members.send(outgoing, { silence: Math.min(SILENCE, visibility / 4), goesOn }).catch((error) => {
        if (error.code !== "fenced") throw error;
        return { answer: { lost: leases } };
      });
      const lost = new Set(answer.lost);
      return leases.map((each) => !lost.has(each));
    });
  }
}
if (threads.parentPort) new Keeper(threads.workerData, threads.parentPort).run();
`;

// --- src/signals.mjs
// SIGTERM and SIGINT stop the workers. The program's own listeners run once, and see the process as it is without holt.
//
// - Without such a listener, the process exits when the workers have stopped.
// - An exit hook removes itself and sends the signal again. That signal is held back until the workers have stopped.
// - A later signal is not caught.

const SIGNALS = /** @type {const} */ (["SIGTERM", "SIGINT"]);
const ECHO = 0.5; // A signal that comes again so soon is the same one, sent to the process and to its group.

/** @typedef {{ close(): Promise<void> }} Closable */

/**
 * Copies of the library in one process share this. Each would otherwise take the other for the program, and leave the exit to it.
 * @type {{ workers: Set<Closable>, listener: (signal: NodeJS.Signals) => void }}
 */
const signalState = (/** @type {any} */ (globalThis)[Symbol.for("holt.signals")] ??= { workers: new Set(), listener: onSignal });

function stopListening() {
  for (const signal of SIGNALS) process.off(signal, signalState.listener);
}

/** For a moment, catch the signal whenever nothing else does. @param {NodeJS.Signals} signal @param {() => void} onEcho */
function catchEcho(signal, onEcho) {
  const guard = () => {
    if (process.listenerCount(signal) === 0) process.on(signal, onEcho);
  };
  const release = () => process.off("removeListener", guard).off(signal, onEcho);
  process.on("removeListener", guard);
  guard();
  setTimeout(() => setImmediate(release), ECHO * 1000).unref(); // The loop first reads a signal that is pending.
  return release;
}

/**
 * For a moment, report each signal that the program sends to itself. Node does not tell a listener who the sender is.
 * @param {() => void} onSent
 */
function watchOwnSignals(onSent) {
  const kill = process.kill;
  /** @type {typeof kill} */
  const watched = (pid, signal) => {
    if ([process.pid, -process.pid, 0].includes(pid)) onSent();
    return kill.call(process, pid, signal);
  };
  const restore = () => {
    if (process.kill === watched) process.kill = kill;
  };
  process.kill = watched;
  setTimeout(() => setImmediate(restore), ECHO * 1000).unref();
}

/** @param {NodeJS.Signals} signal */
function onSignal(signal) {
  stopListening();
  const isAlone = process.listenerCount(signal) === 0;
  const stopped = Promise.all([...signalState.workers].map((worker) => worker.close()));
  // A listener of `process.once` is gone while it shuts the program down, and an echo must not cut that short.
  const hasOnce = process.rawListeners(signal).some((listener) => "listener" in listener);
  let ignoresEcho = isAlone || hasOnce;
  if (hasOnce) watchOwnSignals(() => (ignoresEcho = false));
  const release = catchEcho(signal, async () => {
    if (ignoresEcho) return;
    await stopped;
    release();
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal);
  });
  if (isAlone) stopped.then(() => setImmediate(() => process.exit()));
}

/** @param {Closable} worker @returns {() => void} Call it when the worker has stopped. */
function stopAtSignals(worker) {
  const { workers, listener } = signalState;
  workers.add(worker);
  for (const signal of SIGNALS) {
    if (!process.listeners(signal).includes(listener)) process.prependListener(signal, listener);
  }
  return () => {
    workers.delete(worker);
    if (workers.size === 0) stopListening();
  };
}

// --- src/worker.mjs
// The side of a worker that runs in the program's thread.

/** Also one that a compiler has rewritten for an older JavaScript, and the `map` of an iterator. @param {any} value */
function isGenerator(value) {
  if (typeof value?.next !== "function") return false;
  if (value[Symbol.toStringTag] === "Iterator Helper") return true;
  return types.isGeneratorObject(value) || typeof value.throw === "function";
}

/** Whether an array has a promise, also in an array inside it. @param {unknown} value @param {Set<unknown>} [seen] @returns {boolean} */
function holdsPromise(value, seen) {
  if (!Array.isArray(value) || seen?.has(value)) return false;
  const arrays = (seen ?? new Set()).add(value);
  return value.some((item) => typeof item?.then === "function" || holdsPromise(item, arrays));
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
  #thread;
  #ended;
  #isStopping = false;
  /** @type {Map<string, Job>} By lease. */
  #jobs = new Map();
  /** @type {Ended[]} */
  #outcomes = [];

  /** @param {(job: Job) => unknown} handler @param {Settings} settings */
  constructor(handler, settings, textKeys = false) {
    this.#handler = handler;
    this.#queue = settings.queue;
    this.#textKeys = textKeys;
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
  #receive({ reserved, hasResult = false, isTimed = false, wantsReply, canceled = "", warning = "" }) {
    if (warning) this.#warn(warning);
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
      if (!job._isCanceled) this.#warn(`job ${job.id} has failed`, error);
      job._span?.fail(error);
      const lacksRoom = error instanceof HoltError && error.fullQueue && error.status === 503; // A full queue costs no attempt.
      if (lacksRoom) return job._outcome ?? { verb: "snooze", fields: '"seconds":1' };
      return job._outcome ?? failure("nack", error instanceof Error || typeof error === "string" ? error : inspect(error));
    }
    if (job._outcome) return job._outcome;
    if (result == null) return ACK;
    try {
      if (typeof result === "function" || isGenerator(result)) {
        const why = "its handler has returned a generator or a function, which nothing runs; do the work in the handler itself";
        this.#warn(`job ${job.id} has failed: ${why}`);
        job._span?.fail(why);
        return failure("fail", why);
      }
      const { text, needsTwin } = hasResult ? encodeValue(result) : encodeValue(result, () => {});
      return { verb: "ack", result: text, needsTwin };
    } catch (error) {
      if (!hasResult) return ACK;
      job._span?.fail("its result is no JSON value"); // The error quotes the result, which must stay out of a span.
      return failure("fail", `its result is no JSON value: ${error}`);
    }
  }
}

// --- src/queue.mjs
// Puts jobs, waits for their results, and starts workers.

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
    const [text, path] = [encodeFields({ ...options, body }), this.#path];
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
    return new Worker(handler, settings, this.client._textKeys);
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

// --- src/workflow.mjs
// Starts, reads and steers runs.

/**
 * @typedef {"running" | "waiting" | "stuck" | "done" | "failed" | "canceled"} RunState
 * @typedef {{ name: string, running: number, waiting: number, stuck: number, failing: number }} RunCounts
 * @typedef {{ id: string, state: RunState, tenant?: string, started: number, ended?: number, error?: string,
 *   canceled_by?: string }} RunSummary
 * @typedef {{ name: string, kind: "step" | "txn" | "sleep" | "wait" | "child" | "job" | "each" | "deadline" | "undo",
 *   began: number, ended?: number,
 *   value?: any, counts?: { begun: number, done: number, failed: number, total?: number },
 *   error?: string, due?: number, signals?: string[], signal?: string, target?: string, id?: string,
 *   attempts?: number, last_error?: string }} RunStep
 * @typedef {RunSummary & { workflow: string, version?: number, input?: any, result?: any, attempts?: number, is_canceled?: boolean,
 *   held_by?: { kind: string, text: string, tenant?: string, step?: string, target?: string, id?: string },
 *   key?: string, priority?: number, is_trimmed?: boolean, reruns?: number, trace_id?: string,
 *   attempted?: { name: string, kind: string, began: number, attempts: number, error?: string, version?: number, worker?: string }[],
 *   timeline?: { state: string, step?: string, began: number, ended?: number, has_failed?: boolean }[],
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
   * Start a run, whose idempotency keys derive from `key_seed` if it is given. False: a run with this id is open or kept.
   * @param {string} id @param {unknown} [input] @param {Omit<PutOptions, "id" | "expires" | "expires_at"> & { key_seed?: string }} [options]
   * @returns {Promise<boolean>}
   */
  async start(id, input, options = {}) {
    checkOptions(options, ["key", "tenant", "priority", "delay", "at", "key_seed"]);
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
   * Run an ended run again, with its input and with new idempotency keys. False: it is open.
   * @param {string} id @returns {Promise<boolean>}
   */
  async rerun(id) {
    return (await this.#ask("POST", "rerun", { run: id })).is_new;
  }

  /**
   * Delete an ended run, with its children and what its jobs have left. False: no such run was kept. Throws "locked" while any is open.
   * @param {string} id @returns {Promise<boolean>}
   */
  async delete(id) {
    return (await this.#ask("POST", "delete", { run: id })).was_kept;
  }

  /**
   * What the run has returned. Throws "failed", "canceled", "stuck", or "timeout" after `wait`.
   * @param {string} id @param {{ wait?: number }} [options] @returns {Promise<any>}
   */
  async result(id, options = {}) {
    checkOptions(options, ["wait"]);
    const [wait, run] = [options.wait ?? 0, `run '${id}' of workflow '${this.name}'`];
    for (const deadline = now() + wait; ;) {
      const seconds = Math.max(0, Math.min(WAIT_MAX, deadline - now()));
      const found = await this.#ask("GET", "result", { run: id, wait: Math.ceil(seconds * 1000) / 1000 });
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
   * The first 100 or `count` open runs, or those of one state and tenant. `prefix` selects by id, `since` and `before` by the end.
   * @param {{ state?: RunState | "failing" | "ended", tenant?: string, prefix?: string, since?: number, before?: number,
   *   count?: number }} [options] @returns {Promise<RunSummary[]>}
   */
  async runs(options = {}) {
    checkOptions(options, ["state", "tenant", "prefix", "since", "before", "count"]);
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
   * @param {{ state?: RunState | "failing" | "ended", tenant?: string, prefix?: string, since?: number, before?: number,
   *   after?: string, count?: number }} [options]
   * @returns {Promise<{ runs: RunSummary[], has_more: boolean, cursor?: string }>}
   */
  async page(options = {}) {
    checkOptions(options, ["state", "tenant", "prefix", "since", "before", "after", "count"]);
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
   * A cancel, retry or delete may be repeated, and works without an Idempotency-Key while the cluster's state is full.
   * The long poll for a result belongs to no trace.
   * @param {"GET" | "POST"} method @param {string} verb @param {Record<string, any>} fields
   */
  async #ask(method, verb, fields) {
    const path = `${pathOf("workflow", this.name)}/${verb}`;
    return this.client._request(method, path, fields, {
      once: ["runs", "signal", "rerun"].includes(verb),
      context: verb === "result" ? undefined : activeContext(),
      storesContext: method === "POST" && ["runs", "signal"].includes(verb),
    });
  }
}

// --- src/client.mjs
// What `connect` returns.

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
 */

/** The members of one cluster. It connects when it is first used. */
export class Client {
  _puts = new Batches(); // All handles of a queue share these two, by the queue's path.
  _polls = new Batches({ isOrdered: false });

  /** @param {string | string[]} urls Default: HOLT_URL, with commas between URLs. @param {ClientOptions} options */
  constructor(urls = [], options = {}) {
    checkOptions(options, ["token", "ca", "timeout", "textKeys"]);
    const { token = process.env.HOLT_TOKEN, ca = process.env.HOLT_CA, timeout = 30, textKeys = false } = options;
    if (typeof textKeys !== "boolean") throw new HoltError("invalid", `\`textKeys\` is true or false, not '${textKeys}'`);
    this._textKeys = textKeys;
    if (urls.length === 0) urls = process.env.HOLT_URL || "http://127.0.0.1:8080";
    this._members = new Members({ urls: Array.isArray(urls) ? [...urls] : String(urls).split(","), token, ca, timeout });
  }

  get timeout() {
    return this._members.access.timeout;
  }

  set timeout(seconds) {
    this._members.access.timeout = seconds;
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

  /** @param {string} name @param {never} [options] */
  emitter(name, options) {
    if (options !== undefined) throw new HoltError("invalid", "emitter() takes only a name; its options are written in Lua");
    return new Emitter(this, name);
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
    const given = typeof fields === "string" ? tryParse(fields) ?? {} : fields;
    const wait = durationOf(path, given);
    let body;
    if (["POST", "PUT", "PATCH"].includes(method)) body = typeof fields === "string" ? fields : encodeFields(fields);
    else if (Object.keys(given).length > 0) path += (path.includes("?") ? "&" : "?") + encodeQuery(given);
    const tracedBody = storesContext && body ? withCarrier(body, carrierOf(context)) : body;
    const { text, answer } = await this._members.send({ method, path, body, tracedBody }, { once, wait, silence, goesOn, context });
    return decodeAnswer(text, answer, this._textKeys);
  }

  /** Close the connections. Idle ones do not keep the process alive. */
  close() {
    this._members.close();
  }
}

/** @param {string | string[]} [urls] @param {ClientOptions} [options] */
export const connect = (urls, options) => new Client(urls, options);

// --- src/testing.mjs
// A real node for a test.

const BARE_SCRIPT = 'require("holt").node { cluster = { members = 1 } }\n';
const NODE_FLAGS = ["--http", "127.0.0.1:0", "--api", "--control", "none", "--log-level", "info"];

// The shell becomes the node. Its subshell waits for the end of a pipe from the test, which also comes when the test is killed.
const GUARD = `folder=$1; shift; exec 3<&0
(read -r _ <&3; kill -KILL $$; rm -rf "$folder"; kill -KILL 0) >/dev/null 2>&1 &
exec "$@" </dev/null 3<&-`;

/** @param {string} url @param {number} seconds @returns {Promise<string | undefined>} Why the node is not ready. */
function askReady(url, seconds) {
  return new Promise((resolve) => {
    const onError = (/** @type {Error} */ error) => resolve(`/ready does not answer: ${error.message}`);
    const request = http.get(`${url}/ready`, { agent: false, timeout: seconds * 1000 }, (response) => {
      let text = "";
      response.on("error", onError).on("data", (piece) => (text += piece)).on("end", () => {
        resolve(response.statusCode === 200 ? undefined : tryParse(text)?.reason ?? `/ready answers ${response.statusCode}`);
      });
    });
    request.on("error", onError).on("timeout", () => request.destroy(new Error("timed out")));
  });
}

/** What `startNode` returns. */
export class TestNode {
  url = "";
  #program;
  #folder = fs.mkdtempSync(`${tmpdir()}/holt-node-`);
  #log = fs.openSync(`${this.#folder}/log`, "a+");
  #process;
  #exit;
  /** @type {number | string | undefined} How the process has ended. */
  #status;
  /** @type {Client | undefined} */
  #client;
  /** @type {string | undefined} It is set when the log is closed. */
  #lastOutput;
  /** @type {Promise<void> | undefined} */
  #closing;

  /** @param {string} program @param {string} [script] */
  constructor(program, script) {
    this.#program = program;
    if (script === undefined) {
      script = `${this.#folder}/node.lua`;
      fs.writeFileSync(script, BARE_SCRIPT);
    }
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("HOLT_")); // These may name a real cluster.
    const env = { ...Object.fromEntries(inherited), HOLT_TEST_DATA: `${this.#folder}/data` };
    const words = ["-c", GUARD, "sh", this.#folder, program, "run", script, ...NODE_FLAGS];
    this.#process = spawn("/bin/sh", words, { stdio: ["pipe", this.#log, this.#log], env, detached: true });
    this.#process.unref();
    this.#exit = new Promise((resolve) => {
      this.#process.on("error", (error) => resolve((this.#status = error.message)));
      this.#process.on("exit", (code, signal) => resolve((this.#status = code ?? String(signal))));
    });
  }

  /** A client of this node. */
  get client() {
    return (this.#client ??= new Client(this.url));
  }

  /** What the node has printed and logged so far. @returns {string} */
  output() {
    if (this.#lastOutput !== undefined) return this.#lastOutput;
    const bytes = Buffer.alloc(fs.fstatSync(this.#log).size);
    return bytes.toString("utf8", 0, fs.readSync(this.#log, bytes, 0, bytes.length, 0));
  }

  /** End the node, and delete its files. @returns {Promise<void>} */
  close() {
    return (this.#closing ??= this.#end());
  }

  async #end() {
    this.#client?.close();
    this.#process.ref();
    if (this.#process.pid && this.#status === undefined) process.kill(-this.#process.pid, "SIGKILL");
    await this.#exit;
    this.#lastOutput = this.output();
    fs.closeSync(this.#log);
    fs.rmSync(this.#folder, { recursive: true, force: true });
  }

  /** @param {number} timeout */
  async _waitUntilReady(timeout) {
    for (const deadline = now() + timeout; ; await sleep(TICK * 1000)) {
      if (this.#status === 126 || this.#status === 127) { // The shell could not run the program.
        throw new HoltError("not_found", `cannot run '${this.#program}'; install holt, or name the program in HOLT_PROGRAM`);
      }
      if (this.#status !== undefined) {
        throw new HoltError("failed", `the node has ended with status ${this.#status} before it was ready:\n${this.output()}`);
      }
      this.url = /dashboard at (http:\S+)\/dashboard/.exec(this.output())?.[1] ?? "";
      const problem = this.url ? await askReady(this.url, Math.max(TICK, deadline - now())) : "its script has not called holt.node";
      if (!problem) return;
      if (now() >= deadline) throw new HoltError("timeout", `the node is not ready after ${timeout} s: ${problem}\n${this.output()}`);
    }
  }
}

/**
 * @typedef {object} NodeOptions
 * @property {string | { href: string }} [script] The path or file URL of a Lua script. Default: that of a bare member.
 * @property {string} [program] Default: HOLT_PROGRAM, else `holt` in the PATH.
 * @property {number} [timeout] How long the node may take to become ready. Default: 30.
 */

/**
 * Run a node with the API at a free port, and return it when it is ready. Throws "not_found", "failed" or "timeout".
 * @param {{ after(hook: () => Promise<void>): unknown } | null} [context] That of a test of node:test. The node ends with that test.
 * @param {NodeOptions} [options]
 * @returns {Promise<TestNode>}
 */
export async function startNode(context, options = {}) {
  if (context != null && typeof context.after !== "function") {
    throw new HoltError("invalid", "startNode() takes the context of a test, or null; the options come after it");
  }
  checkOptions(options, ["script", "program", "timeout"]);
  const { script, program = process.env.HOLT_PROGRAM || "holt", timeout = 30 } = options;
  if (!(timeout >= 0)) throw new HoltError("invalid", `\`timeout\` is a number of seconds, not '${timeout}'`);
  const node = new TestNode(program, typeof script === "object" ? fileURLToPath(script.href) : script);
  try {
    await node._waitUntilReady(timeout);
    context?.after(() => node.close());
  } catch (error) {
    await node.close();
    throw error;
  }
  return node;
}

// --- src/index.mjs
// Jobs, workflows and emitters of a holt cluster, over its HTTP API. The manual is docs/use/languages.md. Times are seconds.
// After a change in this folder, run scripts/node-library.mjs, which writes holt.mjs and holt.d.mts.
