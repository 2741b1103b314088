// Joins the traces of a program that has registered an SDK of OpenTelemetry.
//
// All copies of OpenTelemetry's API in a process share the SDK through a global symbol. The library reads that symbol and imports
// nothing, so a bundler or a type checker finds no dependency. It reads and writes W3C Trace Context whatever the program's propagators are.
import { HoltError, isError } from "./errors.mjs";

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
export const UNTRACED = ROOT_CONTEXT.setValue(SUPPRESS_KEY, true);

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
export function activeContext() {
  const api = registered();
  if (!api?.trace) return undefined;
  return api.context?.active() ?? ROOT_CONTEXT;
}

/** @template T @param {Context | undefined} context @param {() => T} call @returns {T} */
export function withContext(context, call) {
  const manager = context && registered()?.context;
  return manager ? manager.with(context, call) : call();
}

/** @param {Context | undefined} context @returns {Carrier | undefined} Undefined if the context belongs to no trace. */
export function carrierOf(context) {
  const span = context?.getValue(SPAN_KEY);
  if (!span || context?.getValue(SUPPRESS_KEY)) return undefined;
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  const traceparent = `00-${traceId}-${spanId}-${(traceFlags & 0xff).toString(16).padStart(2, "0")}`.toLowerCase();
  if (!TRACEPARENT.test(traceparent)) return undefined;
  const tracestate = traceState?.serialize() ?? "";
  return TRACESTATE.test(tracestate) ? { traceparent, tracestate } : { traceparent };
}

/** The first of the contexts if all belong to one trace, or else UNTRACED. @param {(Context | undefined)[]} contexts */
export function commonContext(contexts) {
  const traceIds = contexts.map((context) => context?.getValue(SPAN_KEY)?.spanContext().traceId);
  if (traceIds.some((id) => id !== traceIds[0])) return UNTRACED;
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
  if (isError(why)) return { type: why.name, message: String(why.message) };
  return { type: "failed", message: typeof why === "string" ? why : "" };
}

/** The put of a job, or one attempt at it. */
export class JobSpan {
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
export function beginSend(queue, tenant) {
  const parent = activeContext();
  return parent && beginSpan("send", queue, parent, { "holt.tenant": tenant });
}

/**
 * A child of the job's context, and never of the span in which the worker was started. Undefined without an SDK.
 * @param {string} queue @param {Carrier & { id: string, attempts: number, tenant?: string }} job
 */
export function beginProcess(queue, job) {
  if (!registered()?.trace) return undefined;
  const attributes = { "messaging.message.id": job.id, "holt.attempt": job.attempts, "holt.tenant": job.tenant };
  const remote = parseCarrier(job);
  if (!remote) return beginSpan("process", queue, ROOT_CONTEXT, attributes);
  const parent = ROOT_CONTEXT.setValue(SPAN_KEY, { spanContext: () => remote, isRecording: () => false });
  return beginSpan("process", queue, parent, attributes);
}
