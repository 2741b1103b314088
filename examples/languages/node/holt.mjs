// The library of holt for Node. Do not edit: scripts/node-library.mjs generates this file from the folder src.
// src/batches.mjs
import { setImmediate as nextTurn } from "node:timers/promises";

// src/errors.mjs
import { inspect, types } from "node:util";
var HoltError = class extends Error {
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
    this.mayHaveRun = false;
    this.reason = void 0;
    this.fullQueue = void 0;
  }
};
var ERROR_MARK = /* @__PURE__ */ Symbol.for("holt.error");
Object.defineProperty(HoltError.prototype, ERROR_MARK, { value: true });
Object.defineProperty(HoltError, Symbol.hasInstance, {
  /** @this {Function} @param {any} value */
  value(value) {
    if (this === HoltError) return value?.[ERROR_MARK] === true;
    return Function.prototype[Symbol.hasInstance].call(this, value);
  }
});
var isError = (value) => value instanceof Error || types.isNativeError(value);
var isPromise = (value) => typeof value?.then === "function";
function checkOptions(options, names) {
  if (typeof options !== "object" || options === null || isPromise(options) || isError(options)) {
    const given = isError(options) ? "an Error" : inspect(options);
    throw new HoltError("invalid", `the options are an object, not ${given}; there are: ${names.join(", ")}`);
  }
  const unknown = Object.keys(options).find((name) => !names.includes(name));
  if (unknown) throw new HoltError("invalid", `there is no option '${unknown}'; there are: ${names.join(", ")}`);
}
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
function breakdown({ code = "", message }, isSent) {
  if (isSent) return new HoltError("unknown", message);
  if (/CERT|SIGNATURE/.test(code)) return new HoltError("tls", `${message}; give connect() the authority's file as \`ca\`, or set HOLT_CA`);
  return new HoltError("unreachable", `${message || code}; check the URL, and that the member runs with --http and --api`);
}
var isTransient = (error) => error instanceof HoltError && (error.code === "unreachable" || [0, 500, 503, 504].includes(error.status) && !["tls", "wrong_version"].includes(error.code));

// src/time.mjs
var SILENCE = 2;
var POLL = 1;
var WAIT_MAX = 20;
var TICK = 0.05;
var now = () => performance.now() / 1e3;

// src/batches.mjs
var BATCH_MAX = 1e3;
var BATCH_BYTES = 512 * 1024;
var mayAcceptPart = (error) => [400, 413].includes(error.status) || error.code === "wrong_version" || Boolean(error.fullQueue);
function failOverdue(calls, { at, error }) {
  const code = error.code === "unknown" ? "unreachable" : error.code;
  const unsent = new HoltError(code, `nothing was sent, because an earlier request has timed out: ${error.message}`);
  for (const call of calls) if (call.deadline <= at) call.reject(unsent);
  return calls.filter((call) => !(call.deadline <= at));
}
var Batches = class {
  /** @type {Map<string, Call[]>} */
  #waiting = /* @__PURE__ */ new Map();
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
        const sent = this.#send(calls.slice(0, calls.length >> 1), send, stall);
        if (this.#isOrdered) stall = await sent;
        stall = await this.#send(calls.slice(calls.length >> 1), send, stall);
      } else {
        for (const call of calls) call.reject(error);
        if (error instanceof HoltError && isTransient(error) && !error.fullQueue) stall = { at: now(), error };
      }
    }
    return stall;
  }
};

// src/maps.mjs
var { propertiesOf, keptMaps } = (
  /** @type {any} */
  globalThis[/* @__PURE__ */ Symbol.for("holt.maps")] ??= {
    propertiesOf: /* @__PURE__ */ new WeakMap(),
    keptMaps: /* @__PURE__ */ new WeakSet()
  }
);
function nameOfKey(key) {
  return ["string", "number", "bigint", "boolean"].includes(typeof key) ? String(key) : void 0;
}
function addProperty(map, key) {
  const name = nameOfKey(key);
  if (name === void 0 || name in Map.prototype) return;
  if (typeof key !== "string" && map.has(name)) return;
  const get = () => map.get(key);
  const set = (value) => void map.set(key, value);
  if (Reflect.defineProperty(map, name, { get, set, enumerable: false, configurable: true })) propertiesOf.get(map)?.set(name, key);
}
function removeProperty(map, key) {
  const [name, properties] = [nameOfKey(key), propertiesOf.get(map)];
  if (name === void 0 || !properties?.has(name) || !Object.is(properties.get(name), key)) return;
  properties.delete(name);
  Reflect.deleteProperty(map, name);
  if (map.has(keyOfName(name))) addProperty(map, keyOfName(name));
}
function keyOfName(name) {
  const number = Number(name);
  return Number.isFinite(number) && String(number) === name ? number : name;
}
var METHODS = {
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
  }
};
function mapWithProperties(pairs) {
  const map = new Map(pairs);
  propertiesOf.set(map, /* @__PURE__ */ new Map());
  if (pairs.every((_, i) => map.has(i + 1))) keptMaps.add(map);
  for (const [name, value] of Object.entries(METHODS)) Object.defineProperty(map, name, { value, writable: true, configurable: true });
  for (const key of map.keys()) addProperty(map, key);
  return map;
}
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
function markIfKept(map, pairs) {
  if (keptMaps.has(map) && Number.isSafeInteger(pairs[0][0])) pairs[0][0] = { $integer: String(pairs[0][0]) };
  return pairs;
}

// src/decode.mjs
var USER_FIELDS = /* @__PURE__ */ new Set(["body", "input", "key", "payload", "result", "value", "values"]);
var NOT_FINITE = { nan: NaN, inf: Infinity, "-inf": -Infinity };
function tableOf(pairs, textKeys) {
  if (pairs.every(([key]) => typeof key === "string")) return Object.fromEntries(pairs);
  if (textKeys) {
    const names = new Set(pairs.map(([key]) => nameOfKey(key)));
    if (names.size === pairs.length && !names.has(void 0)) return Object.fromEntries(pairs);
  }
  return mapWithProperties(pairs);
}
function fromExact(form, textKeys) {
  if (typeof form !== "object" || form === null) return form;
  if (Array.isArray(form)) return form.map((item) => fromExact(item, textKeys));
  if ("$bytes" in form) return Buffer.from(form.$bytes, "base64");
  if ("$integer" in form) return BigInt(form.$integer);
  if ("$float" in form) return NOT_FINITE[form.$float] ?? Number(form.$float);
  return tableOf(fromExact(form.$pairs ?? Object.entries(form), textKeys), textKeys);
}
function applyTwins(part, textKeys) {
  if (typeof part !== "object" || part === null) return;
  for (const name of Object.keys(part)) {
    if (name.endsWith("_exact")) part[name.slice(0, -"_exact".length)] = fromExact(part[name], textKeys);
    else if (!USER_FIELDS.has(name)) applyTwins(part[name], textKeys);
  }
}
function restoreIntegers(answer, text) {
  for (const name in answer) {
    if (!Number.isInteger(answer[name]) || Number.isSafeInteger(answer[name])) continue;
    const digits = text.match(`"${name}":(-?\\d+)[,}]`)?.[1];
    if (digits) answer[name] = BigInt(digits);
  }
}
function decodeAnswer(text, answer, textKeys = false) {
  restoreIntegers(answer, text);
  if (text.includes('_exact"')) applyTwins(answer, textKeys);
  return answer;
}

// src/members.mjs
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect as inspect2 } from "node:util";

// src/exchange.mjs
import http from "node:http";
import { urlToHttpOptions } from "node:url";
var PIECE_BYTES = 64 * 1024;
var SLOW_LINK = 8 * 1024;
var LATE_WAIT = 60;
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
    return void 0;
  }
}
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
    function lookAfter(seconds) {
      return setTimeout(() => setImmediate(look), Math.min(seconds, silence) * 1e3);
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
        if (!request.writableEnded) request.destroy();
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

// src/failures.mjs
var isUnconnected = (error) => error.code === "unreachable" && error.status === 0;
var Failures = class {
  /** @type {Map<string, { host: Host, address?: string, error: HoltError }>} A name that cannot be resolved has no address. */
  #attempts = /* @__PURE__ */ new Map();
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
    const refusal2 = [last, ...attempts.map((each) => each.error)].find((each) => each?.status && each.code !== "unreachable");
    return new HoltError(refusal2?.code ?? code, `no member has taken the request (${reasons})`);
  }
};

// src/hosts.mjs
import dns from "node:dns";
import { readFileSync } from "node:fs";
import http2 from "node:http";
import https from "node:https";
import { isIP } from "node:net";
import { urlToHttpOptions as urlToHttpOptions2 } from "node:url";
var IDLE_MAX = 32;
var Host = class {
  /** @type {string[]} Requests go to the first. One that fails becomes the last. */
  addresses = [];
  #name;
  #isAddress;
  #hasFailed = false;
  // An address has failed since the last lookup.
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
    this.root = urlToHttpOptions2(parsed);
    this.header = parsed.host;
    this.transport = parsed.protocol === "http:" ? http2 : https;
    this.agent = this.transport === http2 ? new http2.Agent(options) : new https.Agent({ ...options, ca: ca ? readFileSync(ca) : void 0 });
    this.#name = this.root.hostname ?? "";
    this.#isAddress = isIP(this.#name) !== 0;
  }
  /**
   * The address for the next attempt. The name is resolved after a failure, and when no connection is idle.
   * @param {Set<string>} tried @param {number} seconds
   */
  async choose(tried, seconds) {
    if (this.#isAddress) return this.#name;
    try {
      if (this.#hasFailed || !this.#hasIdleConnection()) await this.#resolveWithin(seconds);
    } catch (error) {
      if (this.addresses.length === 0) throw breakdown(
        /** @type {Error} */
        error,
        false
      );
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
    this.#hasFailed = false;
    const lookup = this.#lookup ??= this.#resolve().finally(() => this.#lookup = void 0);
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => setImmediate(() => reject(new Error(`the lookup of ${this.#name} has timed out`))), seconds * 1e3);
      lookup.then(resolve, reject).finally(() => clearTimeout(timer));
    });
  }
  async #resolve() {
    const answers = await new Promise((resolve, reject) => {
      dns.lookup(this.#name, { all: true }, (error, all) => error ? reject(error) : resolve(all));
    });
    const found = answers.map((answer) => answer.address);
    if (found.length === 0) throw new Error(`${this.#name} has no address`);
    this.addresses = [.../* @__PURE__ */ new Set([...this.addresses.filter((address) => found.includes(address)), ...found])];
  }
};

// src/traced-body.mjs
function withCarrier(object, carrier) {
  if (!carrier || object === "{}") return object;
  return `${object.slice(0, -1)},${JSON.stringify(carrier).slice(1)}`;
}
var TracedBody = class {
  /** @type {"traced" | "plain" | "committed"} */
  #state = "traced";
  #traced;
  #plain;
  /** @param {string} traced @param {string} plain */
  constructor(traced, plain) {
    this.#traced = traced;
    this.#plain = plain;
  }
  /** One attempt at one member. @param {(body: string) => Promise<Reply>} post @returns {Promise<Reply>} */
  async send(post) {
    try {
      return await post(this.#state === "plain" ? this.#plain : this.#traced);
    } catch (error) {
      if (this.#state === "traced" && error.status === 413) {
        this.#state = "plain";
      } else if (this.#state === "plain" && error.status === 422) {
        this.#state = "committed";
      } else if (this.#state === "committed" && error.status === 413) {
        throw new HoltError("unknown", "another member has taken the request, and this one cannot repeat its answer");
      } else {
        throw error;
      }
      return this.send(post);
    }
  }
};

// src/tracing.mjs
var OTEL_API = /* @__PURE__ */ Symbol.for("opentelemetry.js.api.1");
var SPAN_KEY = /* @__PURE__ */ Symbol.for("OpenTelemetry Context Key SPAN");
var SUPPRESS_KEY = /* @__PURE__ */ Symbol.for("OpenTelemetry SDK Context Key SUPPRESS_TRACING");
var SPAN_KINDS = { send: 3, process: 4 };
var STATUS_ERROR = 2;
var TRACEPARENT = /^00-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})$/;
var TRACESTATE = /^[ -~]{1,512}$/;
var STATUS_MESSAGE_MAX = 1e3;
var DATABASE_MESSAGE = /(postgres \S*?:\d+\/|postgres \S*?\/.*?:\d+\/|connection to server .*? failed: \S+: \w{5}|redis \S+:\d+|its store refused).+/s;
var registered = () => (
  /** @type {any} */
  globalThis[OTEL_API]
);
var newContext = (values) => ({
  getValue: (key) => values.get(key),
  setValue: (key, value) => newContext(new Map(values).set(key, value)),
  deleteValue: (key) => newContext(new Map([...values].filter(([other]) => other !== key)))
});
var ROOT_CONTEXT = newContext(/* @__PURE__ */ new Map());
var UNTRACED = ROOT_CONTEXT.setValue(SUPPRESS_KEY, true);
function newTraceState(entries) {
  const without = (key) => entries.filter((entry) => !entry.startsWith(`${key}=`));
  return {
    get: (key) => entries.find((entry) => entry.startsWith(`${key}=`))?.slice(key.length + 1),
    set: (key, value) => newTraceState([`${key}=${value}`, ...without(key)]),
    unset: (key) => newTraceState(without(key)),
    serialize: () => entries.join(",")
  };
}
function activeContext() {
  const api = registered();
  if (!api?.trace) return void 0;
  return api.context?.active() ?? ROOT_CONTEXT;
}
function withContext(context, call) {
  const manager = context && registered()?.context;
  return manager ? manager.with(context, call) : call();
}
function carrierOf(context) {
  const span = context?.getValue(SPAN_KEY);
  if (!span || context?.getValue(SUPPRESS_KEY)) return void 0;
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  const traceparent = `00-${traceId}-${spanId}-${(traceFlags & 255).toString(16).padStart(2, "0")}`.toLowerCase();
  if (!TRACEPARENT.test(traceparent)) return void 0;
  const tracestate = traceState?.serialize() ?? "";
  return TRACESTATE.test(tracestate) ? { traceparent, tracestate } : { traceparent };
}
function commonContext(contexts) {
  const traceIds = contexts.map((context) => context?.getValue(SPAN_KEY)?.spanContext().traceId);
  if (traceIds.some((id) => id !== traceIds[0])) return UNTRACED;
  return contexts[0] ?? UNTRACED;
}
function parseCarrier({ traceparent = "", tracestate }) {
  const [, traceId, spanId, flags] = TRACEPARENT.exec(traceparent) ?? [];
  if (!traceId) return void 0;
  const traceState = tracestate ? newTraceState(tracestate.split(",").map((entry) => entry.trim())) : void 0;
  return { traceId, spanId, traceFlags: parseInt(flags, 16), traceState, isRemote: true };
}
function describeFailure(why) {
  if (why instanceof HoltError) return { type: why.code, message: why.message };
  if (isError(why)) return { type: why.name, message: String(why.message) };
  return { type: "failed", message: typeof why === "string" ? why : "" };
}
var JobSpan = class {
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
    this.#span = void 0;
    try {
      if (this.#failures.length > 0) {
        const { type, message } = describeFailure(this.#failures[0]);
        span?.setAttribute("error.type", type);
        span?.setStatus({ code: STATUS_ERROR, message: message.slice(0, STATUS_MESSAGE_MAX).replace(DATABASE_MESSAGE, "$1\u2026") });
      }
      span?.end();
    } catch {
    }
  }
};
function beginSpan(operation, queue, parent, more) {
  const attributes = {
    "messaging.system": "holt",
    "messaging.operation.name": operation,
    "messaging.operation.type": operation,
    "messaging.destination.name": queue,
    ...Object.fromEntries(Object.entries(more).filter(([, value]) => value != null))
  };
  try {
    const options = { kind: SPAN_KINDS[operation], attributes };
    return new JobSpan(parent, registered().trace.getTracer("holt").startSpan(`${operation} ${queue}`, options, parent));
  } catch {
    return new JobSpan(parent);
  }
}
function beginSend(queue, tenant) {
  const parent = activeContext();
  return parent && beginSpan("send", queue, parent, { "holt.tenant": tenant });
}
function beginProcess(queue, job) {
  if (!registered()?.trace) return void 0;
  const attributes = { "messaging.message.id": job.id, "holt.attempt": job.attempts, "holt.tenant": job.tenant };
  const remote = parseCarrier(job);
  if (!remote) return beginSpan("process", queue, ROOT_CONTEXT, attributes);
  const parent = ROOT_CONTEXT.setValue(SPAN_KEY, { spanContext: () => remote, isRecording: () => false });
  return beginSpan("process", queue, parent, attributes);
}

// src/members.mjs
function pathOf(kind, name) {
  const hasNoText = typeof name === "object" && /^\[object \w+\]$/.test(String(name));
  const isMissing = name == null || Number.isNaN(name);
  if (isMissing || hasNoText || isError(name) || typeof name === "function") {
    throw new HoltError("invalid", `the name of ${kind === "emitter" ? "an" : "a"} ${kind} is a text, not ${inspect2(name, { depth: -1 })}`);
  }
  return `/${kind}s/${encodeURIComponent(name)}`;
}
var CONDITIONS = { PUT: ["If-Match", "If-None-Match"], DELETE: ["If-Match"] };
function splitConditions(method, path, fields) {
  const conditions = {};
  if (typeof fields !== "object" || !path.startsWith("/maps/")) return { conditions, rest: fields };
  let rest = fields;
  for (const header of CONDITIONS[method] ?? []) {
    const names = [header, header.toLowerCase().replaceAll("-", "_")].filter((name) => name in fields);
    if (names.length === 0) continue;
    const tags = names.map((name) => fields[name]).filter((tag) => tag != null).map(String);
    if (tags.length > 1 || !tags.every((tag) => /^[!-~]+$/.test(tag))) {
      throw new HoltError("invalid", `\`${header}\` takes one ETag, not ${tags.map((tag) => inspect2(tag)).join(" and ")}`);
    }
    if (tags.length > 0) conditions[header] = tags[0];
    rest = Object.fromEntries(Object.entries(rest).filter(([name]) => !names.includes(name)));
  }
  return { conditions, rest };
}
var Members = class {
  #hosts;
  #current = 0;
  outageCount = 0;
  // The attempts that got no answer from a member.
  /** @type {Record<string, string>} */
  #headers = { "Content-Type": "application/json" };
  /** @param {Access} access */
  constructor(access) {
    if (access.token) this.#headers.Authorization = `Bearer ${access.token.trim()}`;
    this.#hosts = access.urls.map((url) => new Host(url, access.ca));
    this.access = access;
  }
  /**
   * @param {Omit<Outgoing, "headers"> & { tracedBody?: string, conditions?: Record<string, string> }} outgoing `tracedBody` is `body`
   *   with the fields of a trace. `conditions` are further headers.
   * @param {{ once?: boolean, wait?: number, silence?: number, goesOn?: GoesOn, context?: Context }} options `wait` is the time that the
   *   operation may take. Without `context`, the request belongs to no trace.
   * @returns {Promise<Reply>}
   */
  send({ method, path, body = "", tracedBody = body, conditions, onLate, onArriving }, options) {
    const { once = false, wait = 0, silence = SILENCE, goesOn = () => true, context = UNTRACED } = options;
    const headers = { ...this.#headers, ...conditions, ...carrierOf(context) };
    if (once && method !== "GET") {
      headers["Idempotency-Key"] = randomUUID();
      headers["Idempotency-TTL"] = String(Math.ceil(Math.min(3600, Math.max(300, 2 * (this.access.timeout + wait)))));
    }
    const traced = tracedBody === body ? void 0 : new TracedBody(tracedBody, body);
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
    const visited = /* @__PURE__ */ new Set();
    const tried = /* @__PURE__ */ new Set();
    for (let index = this.#current, visits = 0; ; ) {
      const host = this.#hosts[index];
      let address;
      try {
        const left = Math.max(TICK, deadline - now());
        const seconds = Math.max(TICK, Math.min(silence, left, this.access.timeout));
        const chosen = address = await host.choose(tried, seconds);
        const stall = this.access.timeout / Math.max(count, host.addresses.length);
        const limits = { silence: seconds, wait: Math.min(wait, left), stall };
        if (traced) return await traced.send((body) => exchange(host, chosen, { ...outgoing, body }, limits));
        return await exchange(host, chosen, outgoing, limits);
      } catch (error) {
        if (!(error instanceof HoltError) || error.code !== "tls" && !isTransient(error)) throw error;
        const isFinal = error.code === "timeout" || error.mayHaveRun;
        if (isFinal && outgoing.path.startsWith("/calls/")) throw error;
        failures.add(host, address, error);
        if (error.status === 0 || error.code === "unreachable") this.outageCount++;
        if (error.fullQueue && !failures.mayHaveRun) throw error;
        if (address) {
          host.leave(address);
          tried.add(address);
        }
        const hasMore = address !== void 0 && host.addresses.some((each) => !tried.has(each));
        if (hasMore && isUnconnected(error)) continue;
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
};

// src/emitter.mjs
var Emitter = class {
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
};

// src/encode.mjs
import { inspect as inspect3, types as types2 } from "node:util";

// src/log.mjs
function logToConsole(message, { error }) {
  const isQuoted = error instanceof HoltError && message.includes(error.message);
  const causes = error === void 0 || isQuoted ? [] : [error];
  console.error("%s %s", (/* @__PURE__ */ new Date()).toISOString(), message, ...causes);
}
async function warn(log, text, details) {
  const message = details.queue === void 0 ? `holt: ${text}` : `holt: queue '${details.queue}': ${text}`;
  try {
    await log(message, details);
  } catch (error) {
    logToConsole(message, details);
    logToConsole("holt: the option `log` has failed", { error });
  }
}

// src/encode.mjs
var DEPTH_MAX = 200;
var FIELDS_WITH_TWINS = /* @__PURE__ */ new Set(["body", "input", "payload", "results", "value", "values"]);
var unfit = (value, advice) => new HoltError("invalid", `holt cannot carry ${inspect3(value, { depth: 0 }).slice(0, 200)}; ${advice}`);
var isPlainNumber = (number) => Math.abs(number) <= Number.MAX_SAFE_INTEGER && !Object.is(number, -0);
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
function digitsOf(integer) {
  if (BigInt.asIntN(64, integer) !== integer) throw unfit(integer, "an integer has 64 bits with its sign, so send it as a text");
  return String(integer);
}
function floatText(number) {
  if (Number.isNaN(number)) return "nan";
  if (!Number.isFinite(number)) return number > 0 ? "inf" : "-inf";
  return number === 0 ? "-0.0" : number.toExponential();
}
function identityOf(key) {
  if (typeof key === "string" || types2.isUint8Array(key)) return Buffer.from(key).toString("latin1");
  return typeof key === "number" && Number.isInteger(key) ? BigInt(key) : key;
}
function checkKeys(map) {
  const keys = new Set(Array.from(map.keys(), identityOf));
  if (keys.size < map.size) throw unfit(map, "two of its keys are the same number or the same bytes");
  if ([null, void 0, NaN].some((key) => keys.has(key))) throw unfit(map, "a key cannot be null, undefined or NaN");
}
var warnedKinds = /* @__PURE__ */ new WeakMap();
var kindOf = (value) => Object.prototype.toString.call(value).slice("[object ".length, -1);
function warnOfLoss(value, log, details) {
  const kind = kindOf(value);
  const kinds = warnedKinds.get(log) ?? /* @__PURE__ */ new Set();
  if (kinds.has(kind)) return;
  warnedKinds.set(log, kinds.add(kind));
  const advice = isPromise(value) ? "await it" : "convert it to plain data";
  warn(log, `a value of type ${kind} is sent as JSON.stringify writes it, which loses content; ${advice}`, details);
}
function refusePromiseOrError(value) {
  if (isPromise(value)) throw new HoltError("invalid", "holt cannot carry a promise; await it");
  if (isError(value)) throw new HoltError("invalid", "holt cannot carry an Error; send `error.message`");
}
function hidesContent(object) {
  if (isPromise(object) || isError(object) || ArrayBuffer.isView(object)) return true;
  if (kindOf(object) === "Object") return false;
  return Object.keys(object).length === 0;
}
function applyToJSON(value, key, walk) {
  if (typeof value?.toJSON !== "function" || types2.isUint8Array(value)) return value;
  const isInvalidDate = types2.isDate(value) && Number.isNaN(value.getTime());
  if (isInvalidDate || isPromise(value)) walk.onLoss(value);
  return value.toJSON(String(key));
}
function containerForm(object, walk) {
  if (Array.isArray(object)) return Array.from(object, (item, i) => exactForm(item, i, walk));
  if (types2.isSet(object)) throw unfit(object, "convert it to an array");
  if (types2.isMap(object)) {
    const entries = entriesToSend(object);
    checkKeys(entries);
    return entries.size > 0 ? { $pairs: markIfKept(object, exactForm([...entries], "", walk)) } : {};
  }
  if (hidesContent(object)) walk.onLoss(object);
  const forms = Object.entries(object).map(([name, item]) => (
    /** @type {const} */
    [name, exactForm(item, name, walk)]
  ));
  const pairs = forms.filter(([, form]) => form !== void 0);
  return pairs.some(([name]) => name.startsWith("$")) ? { $pairs: pairs } : Object.fromEntries(pairs);
}
function exactForm(given, key, walk) {
  let value = applyToJSON(given, key, walk);
  if (types2.isBoxedPrimitive(value)) value = value.valueOf();
  if (value == null) return value;
  if (typeof value === "string" || typeof value === "boolean") return value;
  if (typeof value === "number") return isPlainNumber(value) ? value : { $float: floatText(value) };
  if (typeof value === "bigint") return { $integer: digitsOf(value) };
  if (typeof value !== "object") return void walk.onLoss(value);
  if (types2.isUint8Array(value)) return { $bytes: Buffer.from(value).toString("base64") };
  if (walk.parents.includes(value)) throw unfit(value, "it contains itself");
  if (walk.parents.length > DEPTH_MAX) throw unfit(value, "it is nested too deeply");
  walk.parents.push(value);
  const form = containerForm(value, walk);
  walk.parents.pop();
  return form;
}
function stringify(form) {
  const text = JSON.stringify(form);
  if (text.includes("\\ud") && text.replaceAll("\\\\", "").includes("\\ud")) throw unfit(form, "a text has half of a surrogate pair");
  return text;
}
function encodeValue(value, onLoss) {
  if (isPlain(value)) return { text: stringify(value), needsTwin: false };
  const text = stringify(exactForm(value, "", { parents: [], onLoss }) ?? null);
  return { text, needsTwin: text.includes('{"$') };
}
function encodeField(name, value, log) {
  const label = JSON.stringify(name);
  const wholes = name === "values" && Array.isArray(value) ? value : [value];
  if (wholes.some((whole) => typeof whole === "function")) throw unfit(value, "call the function, and send what it returns");
  if (typeof value === "bigint" && !("toJSON" in BigInt.prototype)) return `${label}:${digitsOf(value)}`;
  if (name === "jobs" && Array.isArray(value)) return `${label}:[${value.map((job) => encodeFields(job, log))}]`;
  const hasTwin = FIELDS_WITH_TWINS.has(name) || types2.isUint8Array(value);
  if (!hasTwin && Number.isFinite(value)) return `${label}:${value}`;
  const { text, needsTwin } = encodeValue(value, (part) => {
    refusePromiseOrError(part);
    warnOfLoss(part, log, {});
  });
  if (!needsTwin) return `${label}:${text}`;
  if (!hasTwin) throw unfit(value, `\`${name}\` takes only what JSON can say`);
  return `${JSON.stringify(`${name}_exact`)}:${text}`;
}
function encodeFields(fields, log) {
  if (isPlain(fields)) return stringify(fields);
  refusePromiseOrError(fields);
  if (typeof fields.toJSON === "function") fields = fields.toJSON("");
  if (hidesContent(fields)) throw unfit(fields, "give the fields of a request as a plain object");
  const given = Object.entries(fields).filter(([name, value]) => value !== void 0 && fields[`${name}_exact`] == null);
  return `{${given.map(([name, value]) => encodeField(name, value, log))}}`;
}
function percentEncode(value) {
  [value].flat().forEach(refusePromiseOrError);
  if (types2.isUint8Array(value)) return Buffer.from(value).toString("hex").replace(/../g, "%$&");
  if (new RegExp("\\p{Surrogate}", "u").test(String(value))) throw unfit(value, "it has half of a surrogate pair");
  return encodeURIComponent(String(value));
}
function encodeQuery(fields) {
  const given = Object.entries(fields).filter(([, value]) => value != null);
  return given.map((pair) => pair.map(percentEncode).join("=")).join("&");
}

// src/queue.mjs
import { hostname as hostname2 } from "node:os";
import { setTimeout as sleep2 } from "node:timers/promises";

// src/arguments.mjs
import { inspect as inspect4, types as types3 } from "node:util";
var IDS = /* @__PURE__ */ new Set(["id", "job", "key", "run", "signal_id", "tenant"]);
var TIMES = /* @__PURE__ */ new Set(["at", "before", "expires_at", "since"]);
var TIME_OF_DURATION = /* @__PURE__ */ new Map([["delay", "at"], ["expires", "expires_at"]]);
var JOB_TIME_MAX = 1e11;
function textOf(name, id) {
  if (typeof id === "bigint" || Number.isSafeInteger(id)) return String(id);
  if (id == null || typeof id === "number" || typeof id === "boolean") {
    const advice = Number.isInteger(id) ? "; from 2^53 on, give a BigInt" : "";
    throw new HoltError("invalid", `\`${name}\` is a text or an integer, not ${inspect4(id)}${advice}`);
  }
  return id;
}
function convert(name, value) {
  if (value == null) return value;
  if (IDS.has(name)) return textOf(name, value);
  if (TIME_OF_DURATION.has(name) && types3.isDate(value)) {
    throw new HoltError("invalid", `\`${name}\` is a number of seconds; give a Date as \`${TIME_OF_DURATION.get(name)}\``);
  }
  const isJobTime = name === "at" || name === "expires_at";
  if (isJobTime && typeof value === "number" && value > JOB_TIME_MAX) {
    throw new HoltError("invalid", `\`${name}\` is a Date or seconds since 1970, not ${value}; for milliseconds, write new Date(${value})`);
  }
  if (!TIMES.has(name) || !types3.isDate(value)) return value;
  if (Number.isNaN(value.getTime())) throw new HoltError("invalid", `\`${name}\` is an invalid Date`);
  return value.getTime() / 1e3;
}
function apiFields(fields) {
  const converted = { ...fields };
  for (const name of Object.keys(converted)) converted[name] = convert(name, converted[name]);
  return converted;
}

// src/declaration.mjs
import { hostname } from "node:os";
var RETRY_PAUSE = 2;
var QUEUE_OPTIONS = [
  "visibility",
  "timeout",
  "attempts",
  "backoff",
  "dead",
  "rate",
  "concurrency",
  "max_jobs",
  "remember",
  "keep",
  "per_tenant"
];
var declarationOf = (options) => ({ options, by: hostname().slice(0, 64) });
var Declaration = class {
  #path;
  #warn;
  #dueAt = 0;
  #hasWarned = false;
  /** @param {string} path Of the queue. @param {string} body Of the request. @param {(message: string) => void} warn */
  constructor(path, body, warn2) {
    this.#path = path;
    this.body = body;
    this.#warn = warn2;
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
};

// src/worker.mjs
import { setImmediate as nextTurn2 } from "node:timers/promises";
import { inspect as inspect7, types as types4 } from "node:util";
import threads from "node:worker_threads";

// src/job.mjs
import { inspect as inspect6 } from "node:util";

// src/traceback.mjs
import { inspect as inspect5 } from "node:util";
var STACK_MAX = 4e3;
var ERRORS_MAX = 10;
function stackOf(error) {
  const text = isError(error) ? String(error.stack ?? error) : inspect5(error, { depth: -1 });
  return text.length > STACK_MAX ? `${text.slice(0, STACK_MAX / 2)}
...
${text.slice(-STACK_MAX / 2)}` : text;
}
function tracebackOf(thrown) {
  if (!isError(thrown)) return void 0;
  const errors = /* @__PURE__ */ new Set([thrown]);
  try {
    for (const error of errors) {
      if (!isError(error) || errors.size >= ERRORS_MAX) continue;
      if (error.cause != null) errors.add(error.cause);
      if (error instanceof AggregateError) error.errors.forEach((each) => errors.add(each));
    }
    return [...errors].slice(0, ERRORS_MAX).map(stackOf).join("\nCaused by: ");
  } catch {
    return void 0;
  }
}

// src/messages.mjs
var encodeText = (text, length) => JSON.stringify(Buffer.from(text.slice(0, length).replaceAll("\0", " ")).toString());
function failure(verb, why) {
  const traceback = tracebackOf(why);
  return { verb, fields: `"error":${encodeText(String(why), 4e3)}`, traceback: traceback && encodeText(traceback, 16e3) };
}
var notKept = (why) => ({ verb: "ack", result: encodeText(why, 2e3), resultField: "not_kept" });
var ACK = { verb: "ack" };
var GIVE_BACK = { verb: "snooze", fields: '"seconds":0' };

// src/job.mjs
var Job = class {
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
    this.uniqueKey = fields.unique_key;
    this.body = fields.body;
    this.key = fields.key;
    this.tenant = fields.tenant;
    this.attempts = fields.attempts;
    this.fence = fields.fence;
    this.error = fields.error;
  }
  /** It throws, so that no request goes out without a key. @deprecated Use `uniqueKey`. @returns {never} */
  get idempotencyKey() {
    throw new HoltError("invalid", "a job has no idempotencyKey; give job.uniqueKey to other systems, or use job.id within one queue");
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
  /**
   * When the handler has ended, this attempt has failed. The next one, if any is left, comes after `delay` seconds or the queue's backoff.
   * @param {{ error?: unknown, delay?: number }} [options]
   */
  nack(options = {}) {
    checkOptions(options, ["error", "delay"]);
    const { error, delay } = options;
    const step = error == null ? { verb: "nack" } : failure("nack", error);
    if (delay != null) {
      if (typeof delay !== "number" || !(delay >= 0 && delay <= 365 * 86400)) {
        throw new HoltError("invalid", `\`delay\` takes seconds from 0 to a year, not ${inspect6(delay)}`);
      }
      step.fields = [step.fields, `"delay":${delay}`].filter(Boolean).join(",");
    }
    this._outcome = step;
    this._span?.fail(error ?? "its handler has called nack");
  }
  /** When the handler has ended, the job becomes a dead letter, whatever attempts it has left. @param {unknown} why */
  fail(why) {
    this._outcome = failure("fail", why);
    this._span?.fail(why);
  }
};

// src/keeper-source.mjs
var KEEPER_SOURCE = `"use strict";
var __create = Object.create;
var __defProp = Object.defineProperty;
var __getOwnPropDesc = Object.getOwnPropertyDescriptor;
var __getOwnPropNames = Object.getOwnPropertyNames;
var __getProtoOf = Object.getPrototypeOf;
var __hasOwnProp = Object.prototype.hasOwnProperty;
var __copyProps = (to, from, except, desc) => {
  if (from && typeof from === "object" || typeof from === "function") {
    for (let key of __getOwnPropNames(from))
      if (!__hasOwnProp.call(to, key) && key !== except)
        __defProp(to, key, { get: () => from[key], enumerable: !(desc = __getOwnPropDesc(from, key)) || desc.enumerable });
  }
  return to;
};
var __toESM = (mod, isNodeMode, target) => (target = mod != null ? __create(__getProtoOf(mod)) : {}, __copyProps(
  // If the importer is in node compatibility mode or this is not an ESM
  // file that has been converted to a CommonJS file using a Babel-
  // compatible transform (i.e. "__esModule" has not been set), then set
  // "default" to the CommonJS "module.exports" for node compatibility.
  isNodeMode || !mod || !mod.__esModule ? __defProp(target, "default", { value: mod, enumerable: true }) : target,
  mod
));

// src/keeper.mjs
var import_node_fs2 = require("node:fs");
var import_promises3 = require("node:timers/promises");
var import_node_worker_threads = __toESM(require("node:worker_threads"), 1);

// src/batches.mjs
var import_promises = require("node:timers/promises");

// src/errors.mjs
var import_node_util = require("node:util");
var HoltError = class extends Error {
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
    this.mayHaveRun = false;
    this.reason = void 0;
    this.fullQueue = void 0;
  }
};
var ERROR_MARK = /* @__PURE__ */ Symbol.for("holt.error");
Object.defineProperty(HoltError.prototype, ERROR_MARK, { value: true });
Object.defineProperty(HoltError, Symbol.hasInstance, {
  /** @this {Function} @param {any} value */
  value(value) {
    if (this === HoltError) return value?.[ERROR_MARK] === true;
    return Function.prototype[Symbol.hasInstance].call(this, value);
  }
});
var isError = (value) => value instanceof Error || import_node_util.types.isNativeError(value);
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
var isTransient = (error) => error instanceof HoltError && (error.code === "unreachable" || [0, 500, 503, 504].includes(error.status) && !["tls", "wrong_version"].includes(error.code));

// src/time.mjs
var SILENCE = 2;
var POLL = 1;
var TICK = 0.05;
var now = () => performance.now() / 1e3;

// src/batches.mjs
var BATCH_MAX = 1e3;
var BATCH_BYTES = 512 * 1024;
var mayAcceptPart = (error) => [400, 413].includes(error.status) || error.code === "wrong_version" || Boolean(error.fullQueue);
function failOverdue(calls, { at, error }) {
  const code = error.code === "unknown" ? "unreachable" : error.code;
  const unsent = new HoltError(code, \`nothing was sent, because an earlier request has timed out: \${error.message}\`);
  for (const call of calls) if (call.deadline <= at) call.reject(unsent);
  return calls.filter((call) => !(call.deadline <= at));
}
var Batches = class {
  /** @type {Map<string, Call[]>} */
  #waiting = /* @__PURE__ */ new Map();
  #isOrdered;
  /** @param {{ isOrdered?: boolean }} [options] Without order, as for long polls, no request waits for an earlier one. */
  constructor({ isOrdered = true } = {}) {
    this.#isOrdered = isOrdered;
  }
  /**
   * When a request gives up, the unsent calls that have waited for their \`timeout\` fail too.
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
    for (await (0, import_promises.setImmediate)(); waiting.length > 0; await (0, import_promises.setImmediate)()) {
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
        const sent = this.#send(calls.slice(0, calls.length >> 1), send, stall);
        if (this.#isOrdered) stall = await sent;
        stall = await this.#send(calls.slice(calls.length >> 1), send, stall);
      } else {
        for (const call of calls) call.reject(error);
        if (error instanceof HoltError && isTransient(error) && !error.fullQueue) stall = { at: now(), error };
      }
    }
    return stall;
  }
};

// src/declaration.mjs
var RETRY_PAUSE = 2;
var Declaration = class {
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
  /** Whether \`store\` would send it now. */
  get isDue() {
    return now() >= this.#dueAt;
  }
  /** Have the next \`store\` send it again. */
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
      const outgoing = { method: "POST", path: \`\${this.#path}/declare\`, body: this.body };
      await members.send(outgoing, { goesOn: (error, haveAllFailed) => error.code !== "full" && goesOn(error, haveAllFailed) });
      this.#dueAt = Infinity;
    } catch (error) {
      if (!(error instanceof HoltError) || !["denied", "full", "wrong_version"].includes(error.code)) throw error;
      this.#dueAt = error.code === "denied" ? Infinity : now() + RETRY_PAUSE;
      if (!this.#hasWarned) this.#warn(\`its options are not stored: \${error.message}\`);
      this.#hasWarned = true;
    }
  }
};

// src/lost.mjs
var WARNING_PERIOD = 60;
var NAMES_MAX = 10;
var LostHandlers = class {
  #workers;
  #drain;
  /** @type {Map<string, { id: string, at: number, timeout: number }>} By lease. The oldest comes first. */
  #losses = /* @__PURE__ */ new Map();
  #warnedAt = -Infinity;
  /** @param {number} workers @param {number} drain */
  constructor(workers, drain) {
    this.#workers = workers;
    this.#drain = drain;
  }
  /** @param {{ text: string, id: string, timeout?: number }} lease @param {number} at */
  add({ text, id, timeout }, at) {
    this.#losses.set(text, { id, at, timeout: timeout || Infinity });
  }
  /** @param {string} text */
  delete(text) {
    this.#losses.delete(text);
  }
  /**
   * Whether they have held all places for a further \`timeout\` plus \`drain\`. Without a \`timeout\`, a handler may take any time.
   * @param {number} at
   */
  isStalled(at) {
    if (this.#losses.size < this.#workers) return false;
    return [...this.#losses.values()].every((loss) => at >= loss.at + loss.timeout + this.#drain);
  }
  /** Whether a warning is due. A handler that ends within a minute of its loss causes none. @param {number} at */
  takeWarning(at) {
    const [first] = this.#losses.values();
    if (!first || at < Math.max(first.at, this.#warnedAt) + WARNING_PERIOD) return false;
    this.#warnedAt = at;
    return true;
  }
  describe() {
    const names = [...this.#losses.values()].slice(0, NAMES_MAX).map(({ id }) => \`job \${id}\`);
    if (this.#losses.size > NAMES_MAX) names.push("...");
    const places = \`\${this.#losses.size} of \${this.#workers} \\\`workers\\\`\`;
    return \`\${places} are held by handlers that have lost their jobs and do not end (\${names.join(", ")})\`;
  }
};

// src/members.mjs
var import_node_crypto = require("node:crypto");
var import_promises2 = require("node:timers/promises");

// src/exchange.mjs
var import_node_http = __toESM(require("node:http"), 1);
var import_node_url = require("node:url");
var PIECE_BYTES = 64 * 1024;
var SLOW_LINK = 8 * 1024;
var LATE_WAIT = 60;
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
    return void 0;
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
    const target = /^[\\w/-]*$/.test(path) ? root.path + path : (0, import_node_url.urlToHttpOptions)(new URL(\`\${url}/v1\${path}\`)).path;
    const request = transport.request({ host: address, port, auth, path: target, method, headers: { Host: header, ...headers }, agent });
    const size = Buffer.byteLength(body);
    let isSent = false;
    let isLate = false;
    let due = now() + silence;
    let timer = lookAfter(silence);
    function lookAfter(seconds) {
      return setTimeout(() => setImmediate(look), Math.min(seconds, silence) * 1e3);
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
        if (!request.writableEnded) request.destroy();
      });
    }
    request.on("response", onResponse).on("error", fail).on("close", () => clearTimeout(timer));
    request.on("socket", (socket) => {
      if (request.reusedSocket || socket.bytesRead > 0) onSent();
      else socket.once(transport === import_node_http.default ? "connect" : "secureConnect", onSent);
    });
    if (size <= PIECE_BYTES) request.end(body);
    else upload(request.setHeader("Content-Length", size), Buffer.from(body), onSent);
  });
}

// src/failures.mjs
var isUnconnected = (error) => error.code === "unreachable" && error.status === 0;
var Failures = class {
  /** @type {Map<string, { host: Host, address?: string, error: HoltError }>} A name that cannot be resolved has no address. */
  #attempts = /* @__PURE__ */ new Map();
  mayHaveRun = false;
  /** @param {Host} host @param {string | undefined} address @param {HoltError} error */
  add(host, address, error) {
    this.#attempts.set(\`\${host.url} \${address}\`, { host, address, error });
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
    const reasons = attempts.map(({ host, address, error }) => \`\${host.label(address)}: \${error.message}\`).join("; ");
    if (this.mayHaveRun) return new HoltError("unknown", \`no member has confirmed the request, which may have been done (\${reasons})\`);
    const refusal2 = [last, ...attempts.map((each) => each.error)].find((each) => each?.status && each.code !== "unreachable");
    return new HoltError(refusal2?.code ?? code, \`no member has taken the request (\${reasons})\`);
  }
};

// src/hosts.mjs
var import_node_dns = __toESM(require("node:dns"), 1);
var import_node_fs = require("node:fs");
var import_node_http2 = __toESM(require("node:http"), 1);
var import_node_https = __toESM(require("node:https"), 1);
var import_node_net = require("node:net");
var import_node_url2 = require("node:url");
var IDLE_MAX = 32;
var Host = class {
  /** @type {string[]} Requests go to the first. One that fails becomes the last. */
  addresses = [];
  #name;
  #isAddress;
  #hasFailed = false;
  // An address has failed since the last lookup.
  /** @type {Promise<void> | undefined} All requests share the lookup that is in flight. */
  #lookup;
  /** @param {string} url @param {string} [ca] */
  constructor(url, ca) {
    this.url = String(url).trim().replace(/\\/+$/, "");
    if (!/^https?:\\/\\/[^/]/.test(this.url)) {
      throw new HoltError("invalid", \`'\${this.url}' is not the URL of a member; write it as http://127.0.0.1:8080\`);
    }
    const parsed = new URL(\`\${this.url}/v1\`);
    const options = { keepAlive: true, maxFreeSockets: IDLE_MAX };
    this.root = (0, import_node_url2.urlToHttpOptions)(parsed);
    this.header = parsed.host;
    this.transport = parsed.protocol === "http:" ? import_node_http2.default : import_node_https.default;
    this.agent = this.transport === import_node_http2.default ? new import_node_http2.default.Agent(options) : new import_node_https.default.Agent({ ...options, ca: ca ? (0, import_node_fs.readFileSync)(ca) : void 0 });
    this.#name = this.root.hostname ?? "";
    this.#isAddress = (0, import_node_net.isIP)(this.#name) !== 0;
  }
  /**
   * The address for the next attempt. The name is resolved after a failure, and when no connection is idle.
   * @param {Set<string>} tried @param {number} seconds
   */
  async choose(tried, seconds) {
    if (this.#isAddress) return this.#name;
    try {
      if (this.#hasFailed || !this.#hasIdleConnection()) await this.#resolveWithin(seconds);
    } catch (error) {
      if (this.addresses.length === 0) throw breakdown(
        /** @type {Error} */
        error,
        false
      );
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
    return address && this.addresses.length > 1 ? \`\${this.url} (\${address})\` : this.url;
  }
  #hasIdleConnection() {
    return Object.values(this.agent.freeSockets).some((sockets) => sockets?.[0]?.remoteAddress === this.addresses[0]);
  }
  /** After a long computation the timer is due, but the answer may be there: the loop reads first. @param {number} seconds */
  #resolveWithin(seconds) {
    this.#hasFailed = false;
    const lookup = this.#lookup ??= this.#resolve().finally(() => this.#lookup = void 0);
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => setImmediate(() => reject(new Error(\`the lookup of \${this.#name} has timed out\`))), seconds * 1e3);
      lookup.then(resolve, reject).finally(() => clearTimeout(timer));
    });
  }
  async #resolve() {
    const answers = await new Promise((resolve, reject) => {
      import_node_dns.default.lookup(this.#name, { all: true }, (error, all) => error ? reject(error) : resolve(all));
    });
    const found = answers.map((answer) => answer.address);
    if (found.length === 0) throw new Error(\`\${this.#name} has no address\`);
    this.addresses = [.../* @__PURE__ */ new Set([...this.addresses.filter((address) => found.includes(address)), ...found])];
  }
};

// src/traced-body.mjs
var TracedBody = class {
  /** @type {"traced" | "plain" | "committed"} */
  #state = "traced";
  #traced;
  #plain;
  /** @param {string} traced @param {string} plain */
  constructor(traced, plain) {
    this.#traced = traced;
    this.#plain = plain;
  }
  /** One attempt at one member. @param {(body: string) => Promise<Reply>} post @returns {Promise<Reply>} */
  async send(post) {
    try {
      return await post(this.#state === "plain" ? this.#plain : this.#traced);
    } catch (error) {
      if (this.#state === "traced" && error.status === 413) {
        this.#state = "plain";
      } else if (this.#state === "plain" && error.status === 422) {
        this.#state = "committed";
      } else if (this.#state === "committed" && error.status === 413) {
        throw new HoltError("unknown", "another member has taken the request, and this one cannot repeat its answer");
      } else {
        throw error;
      }
      return this.send(post);
    }
  }
};

// src/tracing.mjs
var OTEL_API = /* @__PURE__ */ Symbol.for("opentelemetry.js.api.1");
var SPAN_KEY = /* @__PURE__ */ Symbol.for("OpenTelemetry Context Key SPAN");
var SUPPRESS_KEY = /* @__PURE__ */ Symbol.for("OpenTelemetry SDK Context Key SUPPRESS_TRACING");
var TRACEPARENT = /^00-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})$/;
var TRACESTATE = /^[ -~]{1,512}$/;
var registered = () => (
  /** @type {any} */
  globalThis[OTEL_API]
);
var newContext = (values) => ({
  getValue: (key) => values.get(key),
  setValue: (key, value) => newContext(new Map(values).set(key, value)),
  deleteValue: (key) => newContext(new Map([...values].filter(([other]) => other !== key)))
});
var ROOT_CONTEXT = newContext(/* @__PURE__ */ new Map());
var UNTRACED = ROOT_CONTEXT.setValue(SUPPRESS_KEY, true);
function withContext(context, call) {
  const manager = context && registered()?.context;
  return manager ? manager.with(context, call) : call();
}
function carrierOf(context) {
  const span = context?.getValue(SPAN_KEY);
  if (!span || context?.getValue(SUPPRESS_KEY)) return void 0;
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  const traceparent = \`00-\${traceId}-\${spanId}-\${(traceFlags & 255).toString(16).padStart(2, "0")}\`.toLowerCase();
  if (!TRACEPARENT.test(traceparent)) return void 0;
  const tracestate = traceState?.serialize() ?? "";
  return TRACESTATE.test(tracestate) ? { traceparent, tracestate } : { traceparent };
}

// src/members.mjs
var Members = class {
  #hosts;
  #current = 0;
  outageCount = 0;
  // The attempts that got no answer from a member.
  /** @type {Record<string, string>} */
  #headers = { "Content-Type": "application/json" };
  /** @param {Access} access */
  constructor(access) {
    if (access.token) this.#headers.Authorization = \`Bearer \${access.token.trim()}\`;
    this.#hosts = access.urls.map((url) => new Host(url, access.ca));
    this.access = access;
  }
  /**
   * @param {Omit<Outgoing, "headers"> & { tracedBody?: string, conditions?: Record<string, string> }} outgoing \`tracedBody\` is \`body\`
   *   with the fields of a trace. \`conditions\` are further headers.
   * @param {{ once?: boolean, wait?: number, silence?: number, goesOn?: GoesOn, context?: Context }} options \`wait\` is the time that the
   *   operation may take. Without \`context\`, the request belongs to no trace.
   * @returns {Promise<Reply>}
   */
  send({ method, path, body = "", tracedBody = body, conditions, onLate, onArriving }, options) {
    const { once = false, wait = 0, silence = SILENCE, goesOn = () => true, context = UNTRACED } = options;
    const headers = { ...this.#headers, ...conditions, ...carrierOf(context) };
    if (once && method !== "GET") {
      headers["Idempotency-Key"] = (0, import_node_crypto.randomUUID)();
      headers["Idempotency-TTL"] = String(Math.ceil(Math.min(3600, Math.max(300, 2 * (this.access.timeout + wait)))));
    }
    const traced = tracedBody === body ? void 0 : new TracedBody(tracedBody, body);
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
    const visited = /* @__PURE__ */ new Set();
    const tried = /* @__PURE__ */ new Set();
    for (let index = this.#current, visits = 0; ; ) {
      const host = this.#hosts[index];
      let address;
      try {
        const left = Math.max(TICK, deadline - now());
        const seconds = Math.max(TICK, Math.min(silence, left, this.access.timeout));
        const chosen = address = await host.choose(tried, seconds);
        const stall = this.access.timeout / Math.max(count, host.addresses.length);
        const limits = { silence: seconds, wait: Math.min(wait, left), stall };
        if (traced) return await traced.send((body) => exchange(host, chosen, { ...outgoing, body }, limits));
        return await exchange(host, chosen, outgoing, limits);
      } catch (error) {
        if (!(error instanceof HoltError) || error.code !== "tls" && !isTransient(error)) throw error;
        const isFinal = error.code === "timeout" || error.mayHaveRun;
        if (isFinal && outgoing.path.startsWith("/calls/")) throw error;
        failures.add(host, address, error);
        if (error.status === 0 || error.code === "unreachable") this.outageCount++;
        if (error.fullQueue && !failures.mayHaveRun) throw error;
        if (address) {
          host.leave(address);
          tried.add(address);
        }
        const hasMore = address !== void 0 && host.addresses.some((each) => !tried.has(each));
        if (hasMore && isUnconnected(error)) continue;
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
        await (0, import_promises2.setTimeout)(Math.min(1, TICK * visits) * (500 + 500 * Math.random()));
      }
      index = this.#current;
      tried.clear();
    }
  }
};

// src/traceback.mjs
var import_node_util2 = require("node:util");
var STACK_MAX = 4e3;
var ERRORS_MAX = 10;
function stackOf(error) {
  const text = isError(error) ? String(error.stack ?? error) : (0, import_node_util2.inspect)(error, { depth: -1 });
  return text.length > STACK_MAX ? \`\${text.slice(0, STACK_MAX / 2)}
...
\${text.slice(-STACK_MAX / 2)}\` : text;
}
function tracebackOf(thrown) {
  if (!isError(thrown)) return void 0;
  const errors = /* @__PURE__ */ new Set([thrown]);
  try {
    for (const error of errors) {
      if (!isError(error) || errors.size >= ERRORS_MAX) continue;
      if (error.cause != null) errors.add(error.cause);
      if (error instanceof AggregateError) error.errors.forEach((each) => errors.add(each));
    }
    return [...errors].slice(0, ERRORS_MAX).map(stackOf).join("\\nCaused by: ");
  } catch {
    return void 0;
  }
}

// src/messages.mjs
var encodeText = (text, length) => JSON.stringify(Buffer.from(text.slice(0, length).replaceAll("\\0", " ")).toString());
function failure(verb, why) {
  const traceback = tracebackOf(why);
  return { verb, fields: \`"error":\${encodeText(String(why), 4e3)}\`, traceback: traceback && encodeText(traceback, 16e3) };
}
var notKept = (why) => ({ verb: "ack", result: encodeText(why, 2e3), resultField: "not_kept" });
var ACK = { verb: "ack" };
var GIVE_BACK = { verb: "snooze", fields: '"seconds":0' };

// src/keeper.mjs
var WATCH_PAUSE = 0.2;
var WATCH_WAIT = 5;
var WATCH_MAX = 1e4;
var LEAVING = 10;
var CONTACT_LOST = new Error("contact lost");
function newLease(text, visibility, began) {
  return { text, id: text, visibility, timeout: void 0, began, renewed: began, due: Infinity, isRenewing: false, hasResult: false };
}
var needsRenewal = (lease, time) => time >= lease.renewed + lease.visibility / 3 && !lease.isRenewing;
var fieldsOf = (error) => [error.code, error.message, error.status];
var Keeper = class {
  #settings;
  #port;
  #members;
  /** @type {Declaration | undefined} */
  #declaration;
  #outageCount = 0;
  // The count of \`#members\` when the options were last declared.
  #lost;
  #batches = new Batches();
  /** @type {Map<string, Lease>} */
  #held = /* @__PURE__ */ new Map();
  /** @type {Map<string, Lease>} Of canceled jobs whose handlers still run. */
  #revoked = /* @__PURE__ */ new Map();
  /** @type {Map<string, Lease>} Of jobs or acks that are on their way, which on a slow link may outlast a lease. */
  #inTransit = /* @__PURE__ */ new Map();
  #watchAt = 0;
  // the earliest time of the next poll for cancels
  #running = 0;
  // handlers
  #reporting = 0;
  // outcomes that the cluster has not confirmed
  #cutAt = Infinity;
  // the end of \`drain\`, once the worker stops
  #isTaking = true;
  #isReserving = false;
  // One reserve is in flight at a time: a long poll, or that of an ack.
  /** @type {string | undefined} The lease whose ack is about to be sent with a reserve. */
  #reserveWith;
  #canAckReserve = true;
  // A member of 0.9.0 refuses that field.
  #isGathering = false;
  // The next reserve waits for a word from the handlers' thread.
  #isCutOff = false;
  // a warning has said that no member answers
  #hasDroppedResult = false;
  // A warning has said that a result was not kept.
  #wake = () => {
  };
  /** @type {HoltError | undefined} */
  #error;
  /** @param {Settings} settings @param {threads.MessagePort} port */
  constructor(settings, port) {
    this.#settings = settings;
    this.#port = port.on("message", (message) => this.#receive(message));
    this.#members = new Members(settings.access);
    if (settings.declaration) {
      this.#declaration = new Declaration(settings.path, settings.declaration, (warning) => this.#tell({ warning }));
    }
    this.#lost = new LostHandlers(settings.workers, settings.drain);
  }
  async run() {
    this.#take();
    while ((this.#isTaking || this.#held.size + this.#revoked.size > 0 || this.#reporting > 0) && now() < this.#cutAt + LEAVING) {
      for (const lease of this.#held.values()) this.#tend(lease);
      this.#tendLost();
      for (const lease of this.#inTransit.values()) if (needsRenewal(lease, now())) this.#renew(lease, now());
      if (now() >= this.#cutAt) for (const text of this.#revoked.keys()) this.#letGo(text);
      if (now() >= this.#cutAt) for (const text of this.#inTransit.keys()) this.#abandon(text);
      await (0, import_promises3.setTimeout)(TICK * 1e3);
    }
    if (this.#reporting > 0) {
      this.#tell({ warning: \`the cluster has not confirmed the end of \${this.#reporting} jobs; they come again when their leases end\` });
    }
    this.#tell({ end: { error: this.#error && fieldsOf(this.#error) } });
    await (0, import_promises3.setTimeout)(LEAVING * 1e3);
    if (this.#lost.isStalled(now())) {
      const why = \`\${this.#lost.describe()}, and the event loop is blocked; kill the process\`;
      (0, import_node_fs2.writeSync)(2, \`\${(/* @__PURE__ */ new Date()).toISOString()} holt: queue '\${this.#settings.queue}': the worker has stopped, because \${why}
\`);
    }
  }
  /** @param {Lease} lease @param {string} text It follows the job's id. @param {HoltError} [error] */
  #warnOf(lease, text, error) {
    this.#tell({ warning: \`job \${lease.id} \${text}\`, job: lease.id, error: error && fieldsOf(error) });
  }
  /** @param {FromKeeper} message */
  #tell(message) {
    this.#port.postMessage(message);
  }
  /** @param {ToKeeper} message */
  #receive({ begun = "", ended = [], stop }) {
    this.#isGathering = false;
    const timed = this.#held.get(begun);
    if (timed?.timeout) timed.due = now() + timed.timeout;
    if (stop) this.#stop();
    for (const item of ended) {
      const [text, outcome] = typeof item === "string" ? [item, ACK] : item;
      const lease = this.#held.get(text);
      this.#running--;
      this.#lost.delete(text);
      if (lease && outcome.verb === "ack") this.#planReserve(text);
      if (lease) this.#end(lease, outcome);
      else this.#letGo(text);
    }
    this.#wake();
  }
  #stop() {
    this.#cutAt = Math.min(this.#cutAt, now() + this.#settings.drain);
  }
  /** How many jobs the next reserve asks for. */
  #room() {
    const { workers } = this.#settings;
    return Math.min(workers - this.#running, 2 * workers - this.#running - this.#reporting, BATCH_MAX);
  }
  /** An ack that waits for no other outcome takes the next reserve along, which saves a request for each job. @param {string} text */
  #planReserve(text) {
    if (!this.#canAckReserve || this.#isReserving || this.#reporting > 0) return;
    if (this.#declaration && (this.#declaration.isDue || this.#outageCount !== this.#members.outageCount)) return;
    this.#isReserving = true;
    this.#reserveWith = text;
  }
  /**
   * It makes one attempt, so that only \`#take\` deals with an outage. If it returns nothing, the ack is sent alone.
   * @param {string} path @param {string} fields Of the ack. @param {number} silence @returns {Promise<Reply | undefined>}
   */
  async #ackAndReserve(path, fields, silence) {
    const { visibility, name } = this.#settings;
    const count = this.#room();
    this.#reserveWith = void 0;
    try {
      if (count <= 0 || this.#cutAt < Infinity) return void 0;
      const body = \`{\${fields},"reserve":\${JSON.stringify({ count, visibility, worker: name })}}\`;
      const outgoing = { method: "POST", path, body, onLate: this.#giveBack, onArriving: this.#expect };
      const reply = await this.#members.send(outgoing, { silence, goesOn: () => false });
      if (reply.answer.jobs.length > 0) this.#admit(reply, this.#cutAt === Infinity);
      return reply;
    } catch (error) {
      if (!(error instanceof HoltError) || error.code === "fenced") throw error;
      if (error.message.includes("no field 'reserve'")) this.#canAckReserve = false;
      return void 0;
    } finally {
      this.#isReserving = false;
      this.#wake();
    }
  }
  async #take() {
    const { path, visibility, name } = this.#settings;
    while (this.#cutAt === Infinity) {
      const count = this.#room();
      if (count <= 0 || this.#isGathering || this.#isReserving) {
        await new Promise((resolve) => this.#wake = () => resolve(void 0));
        continue;
      }
      this.#isReserving = true;
      try {
        if (this.#declaration) await this.#declare(this.#declaration);
        const body = JSON.stringify({ count, wait: POLL, visibility, worker: name });
        const outgoing = { method: "POST", path: \`\${path}/reserve\`, body, onLate: this.#giveBack, onArriving: this.#expect };
        const reply = await this.#members.send(outgoing, { wait: POLL, goesOn: this.#goesOn });
        this.#isCutOff = false;
        if (reply.answer.jobs.length > 0) this.#admit(reply, this.#cutAt === Infinity);
        else await (0, import_promises3.setTimeout)(10);
      } catch (error) {
        if (error === CONTACT_LOST) continue;
        if (!(error instanceof HoltError)) throw error;
        if (this.#cutAt < Infinity) break;
        this.#tell({ warning: \`no job is taken: \${error.message}\`, error: fieldsOf(error) });
        if (isTransient(error) || error.code === "codec") continue;
        this.#error = error;
        this.#stop();
      } finally {
        this.#isReserving = false;
      }
    }
    this.#isTaking = false;
  }
  /**
   * A member without a data directory forgets the queue's options at a restart, so they are sent again after each outage.
   * @param {Declaration} declaration
   */
  async #declare(declaration) {
    if (this.#outageCount !== this.#members.outageCount) declaration.renew();
    await declaration.store(this.#members, this.#goesOn);
    this.#outageCount = this.#members.outageCount;
  }
  /** @type {GoesOn} */
  #goesOn = (error, haveAllFailed) => {
    if (haveAllFailed && !this.#isCutOff) {
      this.#isCutOff = true;
      this.#tell({ warning: \`the worker keeps trying: \${error.message}\`, error: fieldsOf(error) });
      if (this.#declaration) throw CONTACT_LOST;
    }
    return this.#cutAt === Infinity;
  };
  /** Renew the leases of jobs that are still arriving. If the link breaks or the worker stops, give them back. @param {Arriving} arriving */
  #expect = ({ leases, visibility }) => {
    for (const text of leases) this.#inTransit.set(text, newLease(text, visibility, now()));
    return (isWhole) => {
      if (!isWhole) leases.forEach((text) => this.#abandon(text));
    };
  };
  /** Give a job back if it is still arriving. @param {string} text */
  #abandon(text) {
    const lease = this.#inTransit.get(text);
    if (lease?.id !== text) return;
    this.#inTransit.delete(text);
    this.#report(lease, GIVE_BACK);
  }
  /** The jobs of a reserve that has timed out must not spend an attempt. @param {Reply} reply */
  #giveBack = (reply) => this.#admit(reply, false);
  /** The text of the answer passes between threads faster than its objects. @param {Reply} reply @param {boolean} isWanted */
  #admit({ answer, text: reserved, began }, isWanted) {
    const { jobs, visibility, keeps_results: hasResult } = answer;
    const timeout = this.#settings.timeout ?? answer.timeout;
    for (const { lease: text, id } of jobs) {
      const lease = this.#inTransit.get(text) ?? newLease(text, visibility, began);
      lease.id = id;
      lease.timeout = timeout;
      lease.hasResult = hasResult;
      this.#inTransit.delete(text);
      this.#held.set(text, lease);
      if (!isWanted) this.#end(lease, GIVE_BACK);
    }
    if (!isWanted) return;
    this.#running += jobs.length;
    const idle = this.#settings.workers - this.#running;
    this.#isGathering = idle > 0 && idle < jobs.length;
    this.#tell({ reserved, hasResult, isTimed: timeout !== void 0, wantsReply: this.#isGathering });
  }
  /** @param {Lease} lease */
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
  /** Nothing can end a handler from outside, so only a new process gets the places of hung handlers back. */
  #tendLost() {
    if (this.#cutAt < Infinity) return;
    if (this.#lost.isStalled(now())) {
      const why = \`the worker has stopped, because \${this.#lost.describe()}; restart the process, and give the handler's calls a timeout\`;
      this.#error = new HoltError("timeout", \`queue '\${this.#settings.queue}': \${why}\`);
      this.#tell({ warning: why });
      this.#cutAt = now();
      this.#wake();
    } else if (this.#lost.takeWarning(now())) {
      this.#tell({ warning: this.#lost.describe() });
    }
  }
  /** One long poll. The cancel of any running job ends it, so a job that begins meanwhile needs no poll of its own. */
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
      if (!isTransient(error)) pause = WATCH_WAIT;
    }
    this.#watchAt = now() + pause;
  }
  /** The cluster has ended the lease. If its time is over too, \`#tend\` deals with it. @param {string} text */
  #revoke(text) {
    const lease = this.#held.get(text);
    if (!lease || now() >= lease.renewed + lease.visibility) return;
    this.#revoked.set(text, lease);
    this.#cancel(lease, void 0, "was canceled, or its lease has expired and it may run again");
  }
  /** A handler or \`drain\` has ended. For a canceled job the cluster refuses this step, and frees its key. @param {string} text */
  async #letGo(text) {
    const lease = this.#revoked.get(text);
    if (!lease) return;
    this.#revoked.delete(text);
    this.#reporting++;
    await this.#submit(lease, GIVE_BACK).catch(() => {
    });
    this.#reporting--;
    this.#wake();
  }
  /** @param {Lease} lease @param {number} asked */
  async #renew(lease, asked) {
    lease.isRenewing = true;
    const holds = await this.#submit(lease, { verb: "extend", fields: \`"visibility":\${lease.visibility}\` }).catch(() => void 0);
    lease.isRenewing = false;
    if (holds) lease.renewed = asked;
    if (holds !== false) return;
    this.#inTransit.delete(lease.text);
    this.#revoke(lease.text);
  }
  /** @param {Lease} lease @param {Step | undefined} outcome @param {string} why */
  #cancel(lease, outcome, why) {
    if (!this.#held.has(lease.text)) return;
    this.#lost.add(lease, now());
    this.#tell({ canceled: lease.text, warning: \`job \${lease.id} \${why}\`, job: lease.id });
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
    if (outcome.resultField === "not_kept" && lease.hasResult && !this.#hasDroppedResult) {
      this.#hasDroppedResult = true;
      this.#warnOf(lease, \`is done, but the result was not kept: \${JSON.parse(String(outcome.result))}\`);
    }
    if (outcome.verb === "ack") this.#inTransit.set(lease.text, lease);
    try {
      const holds = await this.#submit(lease, outcome);
      this.#inTransit.delete(lease.text);
      const step = outcome === GIVE_BACK ? "job was given back" : outcome.verb;
      if (!holds) this.#warnOf(lease, \`was canceled, or may run again: its lease had ended before the \${step}\`);
    } catch (error) {
      if (!(error instanceof HoltError)) throw error;
      this.#inTransit.delete(lease.text);
      if (error.code === "full" && !lease.lacksRoom) {
        lease.lacksRoom = true;
        this.#warnOf(lease, \`waits with its result: \${error.message}\`, error);
      }
      const isRefused = [400, 413].includes(error.status);
      if (isTransient(error)) this.#report(lease, outcome);
      else if (error.status === 413 && outcome.traceback) {
        this.#report(lease, { ...outcome, traceback: void 0 });
      } else if (isRefused && outcome.result && outcome.resultField !== "not_kept") {
        this.#report(lease, notKept(\`the member has refused it: \${error.message}\`));
      } else this.#warnOf(lease, \`may run again: \${error.message}\`, error);
    }
    this.#reporting--;
    this.#wake();
  }
  /**
   * The answer says whether the lease still held. A repeat does no harm, so these requests need no Idempotency-Key.
   * A result that waits for room gets requests of its own, so that it blocks no other outcome.
   * @param {Lease} lease @param {Step} step @returns {Promise<boolean>}
   */
  #submit({ text, visibility, lacksRoom }, { verb, fields = "", result, resultField = "results", traceback }) {
    if (traceback) fields += \`,"traceback":\${traceback}\`;
    const isAlone = lacksRoom && verb === "ack";
    const goesOn = (error) => isAlone || verb !== "ack" || error.code !== "full";
    const key = isAlone ? text : verb + resultField + fields;
    return this.#batches.add(key, { text, result }, result ? Buffer.byteLength(result) : 0, async (items) => {
      const leases = items.map((item) => item.text);
      const results = items.some((item) => item.result) && \`"\${resultField}":[\${items.map((item) => item.result ?? "null")}]\`;
      const all = [\`"leases":\${JSON.stringify(leases)}\`, fields, results].filter(Boolean).join(",");
      const path = \`\${this.#settings.path}/\${verb}\`;
      const silence = Math.min(SILENCE, visibility / 4);
      try {
        const hasReserve = verb === "ack" && leases[0] === this.#reserveWith;
        let reply = hasReserve ? await this.#ackAndReserve(path, all, silence) : void 0;
        reply ??= await this.#members.send({ method: "POST", path, body: \`{\${all}}\` }, { silence, goesOn });
        const lost = new Set(reply.answer.lost);
        return leases.map((each) => !lost.has(each));
      } catch (error) {
        if (!(error instanceof HoltError) || error.code !== "fenced") throw error;
        return leases.map(() => false);
      }
    });
  }
};
if (import_node_worker_threads.default.parentPort) new Keeper(import_node_worker_threads.default.workerData, import_node_worker_threads.default.parentPort).run();
`;

// src/signals.mjs
var SIGNALS = (
  /** @type {const} */
  ["SIGTERM", "SIGINT"]
);
var ECHO = 0.5;
var signalState = (
  /** @type {any} */
  globalThis[/* @__PURE__ */ Symbol.for("holt.signals")] ??= { workers: /* @__PURE__ */ new Set(), listener: onSignal }
);
function stopListening() {
  for (const signal of SIGNALS) process.off(signal, signalState.listener);
}
function catchEcho(signal, onEcho) {
  const guard = () => {
    if (process.listenerCount(signal) === 0) process.on(signal, onEcho);
  };
  const release = () => process.off("removeListener", guard).off(signal, onEcho);
  process.on("removeListener", guard);
  guard();
  setTimeout(() => setImmediate(release), ECHO * 1e3).unref();
  return release;
}
function watchOwnSignals(onSent) {
  const kill = process.kill;
  const watched = (pid, signal) => {
    if ([process.pid, -process.pid, 0].includes(pid)) onSent();
    return kill.call(process, pid, signal);
  };
  const restore = () => {
    if (process.kill === watched) process.kill = kill;
  };
  process.kill = watched;
  setTimeout(() => setImmediate(restore), ECHO * 1e3).unref();
}
function onSignal(signal) {
  stopListening();
  const isAlone = process.listenerCount(signal) === 0;
  const stopped = Promise.all([...signalState.workers].map((worker) => worker.close()));
  const hasOnce = process.rawListeners(signal).some((listener) => "listener" in listener);
  let ignoresEcho = isAlone || hasOnce;
  if (hasOnce) watchOwnSignals(() => ignoresEcho = false);
  const release = catchEcho(signal, async () => {
    if (ignoresEcho) return;
    await stopped;
    release();
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal);
  });
  if (isAlone) stopped.then(() => setImmediate(() => process.exit()));
}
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

// src/worker.mjs
function isGenerator(value) {
  if (typeof value?.next !== "function") return false;
  if (value[Symbol.toStringTag] === "Iterator Helper") return true;
  return types4.isGeneratorObject(value) || typeof value.throw === "function";
}
function holdsPromise(value) {
  if (!Array.isArray(value)) return false;
  const arrays = /* @__PURE__ */ new Set([value]);
  for (const array of arrays) {
    if (array.some(isPromise)) return true;
    for (const item of array) if (Array.isArray(item)) arrays.add(item);
  }
  return false;
}
async function settle(pending, parents = []) {
  const value = await pending;
  if (parents.includes(value) || !holdsPromise(value)) return value;
  const parts = Array.from(value, (item) => settle(item, [...parents, value]));
  await Promise.allSettled(parts);
  return Promise.all(parts);
}
var Worker = class {
  #handler;
  #queue;
  #textKeys;
  #log;
  #thread;
  #ended;
  #isStopping = false;
  /** @type {Map<string, Job>} By lease. */
  #jobs = /* @__PURE__ */ new Map();
  /** @type {Ended[]} */
  #outcomes = [];
  /** @param {(job: Job) => unknown} handler @param {Settings} settings @param {boolean} textKeys @param {Log} log */
  constructor(handler, settings, textKeys, log) {
    this.#handler = handler;
    this.#queue = settings.queue;
    this.#textKeys = textKeys;
    this.#log = log;
    this.#thread = new threads.Worker(KEEPER_SOURCE, { eval: true, workerData: settings, execArgv: [] });
    const leaveSignals = settings.signals ? stopAtSignals(this) : void 0;
    this.#ended = new Promise((resolve, reject) => {
      this.#thread.on("error", reject).on("message", (message) => {
        if (message.end?.error) reject(new HoltError(...message.end.error));
        else if (message.end) resolve(void 0);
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
    await this.#ended.catch(() => {
    });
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
        await nextTurn2();
        await nextTurn2();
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
      result = await this.#handler.call(void 0, job);
      if (holdsPromise(result)) result = await settle(result);
    } catch (error) {
      if (!job._isCanceled) this.#warn(`job ${job.id} has failed`, job.id, error);
      job._span?.fail(error);
      const lacksRoom = error instanceof HoltError && error.fullQueue && error.status === 503;
      if (lacksRoom) return job._outcome ?? { verb: "snooze", fields: '"seconds":1' };
      return job._outcome ?? failure("nack", isError(error) || typeof error === "string" ? error : inspect7(error));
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
    } catch (error) {
      return notKept(isError(error) ? String(error.message) : inspect7(error));
    }
  }
};

// src/queue.mjs
var PUT_OPTIONS = ["id", "key", "tenant", "priority", "delay", "at", "expires", "expires_at", "remember"];
var SHARED_MAX = 1e4;
var Queue = class {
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
    if (!Array.isArray(jobs) || Array.from(jobs).some((job) => job?.body === void 0)) {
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
    refusePromiseOrError(id);
    id = textOf("id", id);
    const [wait, job] = [options.wait ?? 0, `job '${id}' of queue '${this.name}'`];
    for (const deadline = now() + wait; ; ) {
      const found = await this.client._polls.add(this.#path, { id, deadline }, Buffer.byteLength(String(id)), this.#results);
      if (found.state === "done" && found.error) throw new HoltError("not_kept", `${job} is done, but ${found.error}`);
      if (found.state === "done") return found.result ?? null;
      if (found.state === "failed") {
        const details = { reason: found.reason, mayHaveRun: found.may_have_run === true };
        throw Object.assign(new HoltError("failed", `${job} has failed: ${found.error ?? "no reason was given"}`), details);
      }
      if (found.state === "unknown") {
        const why = found.keep ? `none with this id has ended in the last ${found.keep} s` : "the queue keeps no results: it has no option `keep`";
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
    if (options.tenant != null) return await this.#ask("GET", "tenant", options) ?? empty;
    const times = { waits: { count: 0, seconds: 0 }, runs: { count: 0, seconds: 0 }, oldest: 0, unattended: 0 };
    return await this.#ask("GET", "counts") ?? { name: String(this.name), ...empty, failures: 0, finished: 0, ...times };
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
    return await this.#ask("GET", "jobs", { ...selection, count: limit }) ?? { jobs: [], has_more: false };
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
    if (options !== void 0) throw new HoltError("invalid", "retryAll() takes no options; retry(id) puts one dead letter back");
    return (await this.#ask("POST", "retry_all"))?.count ?? 0;
  }
  /**
   * Stop all workers from taking jobs, or those of one tenant, for `seconds` or until `resume`.
   * @param {{ seconds?: number, tenant?: Id }} [options]
   */
  async pause(options = {}) {
    checkOptions(options, ["seconds", "tenant"]);
    const tenant = options.tenant ?? void 0;
    await this.#changeSettings("POST", tenant === void 0 ? "pause" : "tenant/pause", { ...options, tenant });
  }
  /** End the pause of the queue, or that of one tenant. @param {{ tenant?: Id }} [options] */
  async resume(options = {}) {
    checkOptions(options, ["tenant"]);
    const tenant = options.tenant ?? void 0;
    await this.#ask("POST", tenant === void 0 ? "resume" : "tenant/resume", { tenant });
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
    const { workers = 1, drain = 5, signals = true, visibility, timeout, name = `${hostname2().slice(0, 48)}:${process.pid}` } = options;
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
  async #ask(method, verb, fields = {}, goesOn = void 0) {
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
    const jobs = [];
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
    const { results } = await this.client._request("POST", `${this.#path}/results`, fields, { once: false });
    if (results.length === 0) await sleep2(TICK * 1e3);
    const isFull = results.some((found) => found.state !== "pending");
    return items.map((_, i) => !results[i] || isFull && results[i].state === "pending" ? { state: "again" } : results[i]);
  };
};

// src/shared-map.mjs
import { inspect as inspect8, types as types5 } from "node:util";
function checkMapKey(key) {
  if (typeof key === "string" || types5.isUint8Array(key)) return;
  throw new HoltError("invalid", `the key of a map is a text or bytes, not ${inspect8(key, { depth: 0 })}; convert it with String()`);
}
function conditionOf(options) {
  if (!("revision" in options)) return {};
  const { revision } = options;
  if (!Number.isSafeInteger(revision) || Number(revision) < 0) {
    throw new HoltError("invalid", `\`revision\` is that of an entry, not ${inspect8(revision)}; for a key that is absent, call insert()`);
  }
  return { "If-Match": `"${revision}"` };
}
var SharedMap = class {
  /** @param {Client} client @param {string} name */
  constructor(client, name) {
    this.client = client;
    this.name = name;
  }
  /** The value of a key, or null. @param {MapKey} key @returns {Promise<Value | null>} */
  async get(key) {
    return (await this.entry(key))?.value ?? null;
  }
  /** The value of a key with its revision, or null. @param {MapKey} key @returns {Promise<MapEntry<Value> | null>} */
  async entry(key) {
    try {
      const { value, revision } = await this.#ask("GET", key, {});
      return { key, value, revision };
    } catch (error) {
      if (error instanceof HoltError && error.code === "not_found") return null;
      throw error;
    }
  }
  /**
   * Set the value of a key, and return its new revision. With `revision`, throws "contended" unless the entry still has it.
   * @param {MapKey} key @param {Value} value @param {{ ttl?: number, revision?: number }} [options] @returns {Promise<number>}
   */
  async set(key, value, options = {}) {
    checkOptions(options, ["ttl", "revision"]);
    return this.#write(key, value, { ttl: options.ttl, ...conditionOf(options) });
  }
  /**
   * Set a key that is absent. False: the map has this key.
   * @param {MapKey} key @param {Value} value @param {{ ttl?: number }} [options] @returns {Promise<boolean>}
   */
  async insert(key, value, options = {}) {
    checkOptions(options, ["ttl"]);
    try {
      await this.#write(key, value, { ttl: options.ttl, "If-None-Match": "*" });
      return true;
    } catch (error) {
      if (error instanceof HoltError && error.code === "exists") return false;
      throw error;
    }
  }
  /**
   * Remove a key. False: it was absent. With `revision`, throws "contended" unless the entry still has it.
   * @param {MapKey} key @param {{ revision?: number }} [options] @returns {Promise<boolean>}
   */
  async remove(key, options = {}) {
    checkOptions(options, ["revision"]);
    const condition = conditionOf(options);
    const answer = await this.#ask("DELETE", key, condition, { goesOn: ({ code }) => code !== "full" }).catch((error) => {
      if (error.code !== "full") throw error;
      return this.#ask("DELETE", key, condition, { once: false, goesOn: ({ code }) => code !== "unknown" });
    });
    return !answer.was_absent;
  }
  /**
   * A snapshot of entries in the order of their keys, by default 100. For the next page, pass the last key as `after`.
   * @param {{ prefix?: MapKey, after?: MapKey, limit?: number }} [options] @returns {Promise<MapPage<Value>>}
   */
  async page(options = {}) {
    checkOptions(options, ["prefix", "after", "limit"]);
    [options.prefix, options.after].filter((key) => key != null).forEach(checkMapKey);
    return this.client.request("GET", `${pathOf("map", this.name)}/entries`, options);
  }
  /** @param {MapKey} key @param {Value} value @param {object} fields @returns {Promise<number>} */
  async #write(key, value, fields) {
    if (value == null) throw new HoltError("invalid", `a map cannot hold ${value}; to delete the entry, call remove()`);
    return (await this.#ask("PUT", key, { value, ...fields })).revision;
  }
  /**
   * The key goes into the query, since clients and proxies change a path with such parts as "..".
   * @param {string} method @param {MapKey} key @param {object} fields @param {{ once?: boolean, goesOn?: GoesOn }} [options]
   */
  #ask(method, key, fields, options) {
    checkMapKey(key);
    return this.client.request(method, `${pathOf("map", this.name)}/entry?${encodeQuery({ key })}`, fields, options);
  }
};

// src/workflow.mjs
import { setTimeout as sleep3 } from "node:timers/promises";
var WITHOUT_RESULT = { failed: "has failed", canceled: "was canceled", stuck: "is stuck" };
var Workflow = class {
  /** @param {Client} client @param {string} name */
  constructor(client, name) {
    this.client = client;
    this.name = name;
  }
  /**
   * Start a run, whose idempotency keys derive from `key_seed` if it is given. False: a run with this id is open or kept.
   * @param {Id} id @param {unknown} [input]
   * @param {Omit<PutOptions, "id" | "expires" | "expires_at" | "remember"> & { key_seed?: string }} [options]
   * @returns {Promise<boolean>}
   */
  async start(id, input, options = {}) {
    checkOptions(options, ["key", "tenant", "priority", "delay", "at", "key_seed"]);
    return (await this.#ask("POST", "runs", { ...options, run: id, input })).is_new;
  }
  /**
   * Put a signal into the inbox of a run, unless one of its last 100 signals had this `signal_id`. False: the run has ended.
   * @param {Id} id @param {string} name @param {unknown} [value] @param {{ signal_id?: Id }} [options] @returns {Promise<boolean>}
   */
  async signal(id, name, value, options = {}) {
    checkOptions(options, ["signal_id"]);
    return (await this.#ask("POST", "signal", { ...options, run: id, signal: name, value })).is_open;
  }
  /**
   * Have a run undo its steps and end; with `force` it ends at once. False: it has ended before.
   * @param {Id} id @param {{ reason?: string, force?: boolean }} [options] @returns {Promise<boolean>}
   */
  async cancel(id, options = {}) {
    checkOptions(options, ["reason", "force"]);
    return (await this.#ask("POST", "cancel", { ...options, run: id })).is_open;
  }
  /**
   * Let a stuck run go on; without an id, all of them. Returns how many. Throws "not_found" for a run that is not stuck.
   * @param {Id} [id] @param {{ skip?: string }} [options] @returns {Promise<number>}
   */
  async retry(id, options = {}) {
    checkOptions(options, ["skip"]);
    if (id === void 0 && options.skip !== void 0) return this.retryAll(options);
    return (await this.#ask("POST", id === void 0 ? "retry_all" : "retry", { ...options, run: id })).count;
  }
  /**
   * Let the stuck or failing runs go on now; with `skip`, those that have this record, which the code lacks. Returns how many.
   * @param {{ tenant?: Id, state?: "stuck" | "failing", skip?: string }} [options] @returns {Promise<number>}
   */
  async retryAll(options = {}) {
    checkOptions(options, ["tenant", "state", "skip"]);
    return this.#steer("retry_page", options);
  }
  /**
   * Cancel the open runs of a tenant, or in a state; the state "open" selects all. Returns how many.
   * @param {{ tenant?: Id, state?: string, reason?: string, force?: boolean }} options @returns {Promise<number>}
   */
  async cancelAll(options = {}) {
    checkOptions(options, ["tenant", "state", "reason", "force"]);
    return this.#steer("cancel_page", options);
  }
  /**
   * Run an ended run again, with its input and with new idempotency keys. False: it is open.
   * @param {Id} id @returns {Promise<boolean>}
   */
  async rerun(id) {
    return (await this.#ask("POST", "rerun", { run: id })).is_new;
  }
  /**
   * Delete an ended run, with its children and what its jobs have left. False: no such run was kept. Throws "locked" while any is open.
   * @param {Id} id @returns {Promise<boolean>}
   */
  async delete(id) {
    return (await this.#ask("POST", "delete", { run: id })).was_kept;
  }
  /**
   * What the run has returned. Throws "failed", "canceled", "stuck", or "timeout" after `wait`.
   * @param {Id} id @param {{ wait?: number }} [options] @returns {Promise<any>}
   */
  async result(id, options = {}) {
    checkOptions(options, ["wait"]);
    const [wait, run] = [options.wait ?? 0, `run '${id}' of workflow '${this.name}'`];
    for (const deadline = now() + wait; ; ) {
      const seconds = Math.max(0, Math.min(WAIT_MAX, deadline - now()));
      const found = await this.#ask("GET", "result", { run: id, wait: Math.ceil(seconds * 1e3) / 1e3 });
      if (found.state === "done") return found.result ?? null;
      if (WITHOUT_RESULT[found.state]) throw new HoltError(found.state, `${run} ${WITHOUT_RESULT[found.state]}: ${found.error}`);
      if (!(now() < deadline)) {
        throw new HoltError("timeout", `${run} has not ended within ${wait} s; give a longer \`wait\`, and see with \`get\` why it waits`);
      }
      await sleep3(TICK * 1e3);
    }
  }
  /** A run with its steps, or null. @param {Id} id @returns {Promise<Run | null>} */
  async get(id) {
    return this.#ask("GET", "run", { run: id }).catch((error) => {
      if (error.code !== "not_found") throw error;
      return null;
    });
  }
  /**
   * All open runs, or those of one state and tenant; at most `count`. `prefix` selects by id, `since` and `before` by the end.
   * @param {{ state?: RunState | "failing" | "ended", tenant?: Id, prefix?: string, since?: Time, before?: Time,
   *   count?: number }} [options] @returns {Promise<RunSummary[]>}
   */
  async runs(options = {}) {
    checkOptions(options, ["state", "tenant", "prefix", "since", "before", "count"]);
    const count = options.count ?? Infinity;
    let page = await this.page({ ...options, count: Math.min(count, 1e3) });
    const runs = page.runs;
    while (runs.length < count && page.has_more && page.cursor) {
      page = await this.page({ ...options, after: page.cursor, count: Math.min(count - runs.length, 1e3) });
      runs.push(...page.runs);
    }
    return runs;
  }
  /**
   * At most 1,000 runs of the same list. Give its `cursor` as `after` for the next page.
   * @param {{ state?: RunState | "failing" | "ended", tenant?: Id, prefix?: string, since?: Time, before?: Time,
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
    return this.client._request(method, path, apiFields(fields), {
      once: ["runs", "signal", "rerun"].includes(verb),
      context: verb === "result" ? void 0 : activeContext(),
      storesContext: method === "POST" && ["runs", "signal"].includes(verb)
    });
  }
};

// src/client.mjs
function durationOf(path, fields) {
  if (path.includes("?")) fields = { ...Object.fromEntries(new URLSearchParams(path.split("?")[1])), ...fields };
  const runsHandlers = /^\/calls\/|^\/emitters\/.*\/publish$/.test(path);
  const waitsForOthers = runsHandlers || fields.holders > 0 || fields.majority;
  const seconds = Number(fields.wait ?? 0) + Number(fields.timeout ?? (waitsForOthers ? WAIT_MAX : 0));
  return seconds > 0 ? seconds : 0;
}
var Client = class {
  _puts = new Batches();
  // All handles of a queue share these two, by the queue's path.
  _polls = new Batches({ isOrdered: false });
  /** @type {Map<string, Declaration>} */
  _declarations = /* @__PURE__ */ new Map();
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
    if (options !== void 0) throw new HoltError("invalid", "workflow() takes only a name; its options and function are written in Lua");
    return new Workflow(this, name);
  }
  /** @template [Value=any] @param {string} name @param {never} [options] @returns {SharedMap<Value>} */
  map(name, options) {
    if (options !== void 0) throw new HoltError("invalid", "map() takes only a name; give `ttl` to each set() or insert()");
    return new SharedMap(this, name);
  }
  /** @param {string} name @param {never} [options] */
  emitter(name, options) {
    if (options !== void 0) throw new HoltError("invalid", "emitter() takes only a name; its options are written in Lua");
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
};
var connect = (urls, options) => new Client(urls, options);

// src/testing.mjs
import { spawn } from "node:child_process";
import fs from "node:fs";
import http3 from "node:http";
import { tmpdir } from "node:os";
import { setTimeout as sleep4 } from "node:timers/promises";
import { fileURLToPath } from "node:url";
var BARE_SCRIPT = 'require("holt").node { cluster = { members = 1 } }\n';
var NODE_FLAGS = ["--http", "127.0.0.1:0", "--api", "--control", "none", "--log-level", "info"];
var GUARD = `folder=$1; shift; exec 3<&0
(read -r _ <&3; kill -KILL $$; rm -rf "$folder"; kill -KILL 0) >/dev/null 2>&1 &
exec "$@" </dev/null 3<&-`;
function askReady(url, seconds) {
  return new Promise((resolve) => {
    const onError = (error) => resolve(`/ready does not answer: ${error.message}`);
    const request = http3.get(`${url}/ready`, { agent: false, timeout: seconds * 1e3 }, (response) => {
      let text = "";
      response.on("error", onError).on("data", (piece) => text += piece).on("end", () => {
        resolve(response.statusCode === 200 ? void 0 : tryParse(text)?.reason ?? `/ready answers ${response.statusCode}`);
      });
    });
    request.on("error", onError).on("timeout", () => request.destroy(new Error("timed out")));
  });
}
var TestNode = class {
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
    if (script === void 0) {
      script = `${this.#folder}/node.lua`;
      fs.writeFileSync(script, BARE_SCRIPT);
    }
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("HOLT_"));
    const env = { ...Object.fromEntries(inherited), HOLT_TEST_DATA: `${this.#folder}/data` };
    const words = ["-c", GUARD, "sh", this.#folder, program, "run", script, ...NODE_FLAGS];
    this.#process = spawn("/bin/sh", words, { stdio: ["pipe", this.#log, this.#log], env, detached: true });
    this.#process.unref();
    this.#exit = new Promise((resolve) => {
      this.#process.on("error", (error) => resolve(this.#status = error.message));
      this.#process.on("exit", (code, signal) => resolve(this.#status = code ?? String(signal)));
    });
  }
  /** A client of this node. */
  get client() {
    return this.#client ??= new Client(this.url);
  }
  /** What the node has printed and logged so far. @returns {string} */
  output() {
    if (this.#lastOutput !== void 0) return this.#lastOutput;
    const bytes = Buffer.alloc(fs.fstatSync(this.#log).size);
    return bytes.toString("utf8", 0, fs.readSync(this.#log, bytes, 0, bytes.length, 0));
  }
  /** End the node, and delete its files. @returns {Promise<void>} */
  close() {
    return this.#closing ??= this.#end();
  }
  async #end() {
    this.#client?.close();
    this.#process.ref();
    if (this.#process.pid && this.#status === void 0) process.kill(-this.#process.pid, "SIGKILL");
    await this.#exit;
    this.#lastOutput = this.output();
    fs.closeSync(this.#log);
    fs.rmSync(this.#folder, { recursive: true, force: true });
  }
  /** @param {number} timeout */
  async _waitUntilReady(timeout) {
    for (const deadline = now() + timeout; ; await sleep4(TICK * 1e3)) {
      if (this.#status === 126 || this.#status === 127) {
        throw new HoltError("not_found", `cannot run '${this.#program}'; install holt, or name the program in HOLT_PROGRAM`);
      }
      if (this.#status !== void 0) {
        throw new HoltError("failed", `the node has ended with status ${this.#status} before it was ready:
${this.output()}`);
      }
      this.url = /dashboard at (http:\S+)\/dashboard/.exec(this.output())?.[1] ?? "";
      const problem = this.url ? await askReady(this.url, Math.max(TICK, deadline - now())) : "its script has not called holt.node";
      if (!problem) return;
      if (now() >= deadline) throw new HoltError("timeout", `the node is not ready after ${timeout} s: ${problem}
${this.output()}`);
    }
  }
};
async function startNode(context, options = {}) {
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
export {
  Client,
  Emitter,
  HoltError,
  Job,
  Queue,
  SharedMap,
  TestNode,
  Worker,
  Workflow,
  connect,
  startNode
};
