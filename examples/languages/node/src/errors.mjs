// The error of all calls, and how failures of HTTP become one.
import { inspect, types } from "node:util";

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

// A program may load both holt.mjs and holt.cjs, so `instanceof HoltError` tests for a mark that all copies of the class share.
const ERROR_MARK = Symbol.for("holt.error");
Object.defineProperty(HoltError.prototype, ERROR_MARK, { value: true });
Object.defineProperty(HoltError, Symbol.hasInstance, {
  /** @this {Function} @param {any} value */
  value(value) {
    if (this === HoltError) return value?.[ERROR_MARK] === true;
    return Function.prototype[Symbol.hasInstance].call(this, value); // A subclass inherits this method, and keeps the usual test.
  },
});

/** Also one of another realm, and a DOMException. @param {unknown} value @returns {value is Error} */
export const isError = (value) => value instanceof Error || types.isNativeError(value);

/** Also any other thenable, such as the query of a database library. @param {any} value */
export const isPromise = (value) => typeof value?.then === "function";

/** @param {object} options @param {string[]} names */
export function checkOptions(options, names) {
  if (typeof options !== "object" || options === null || isPromise(options) || isError(options)) {
    const given = isError(options) ? "an Error" : inspect(options);
    throw new HoltError("invalid", `the options are an object, not ${given}; there are: ${names.join(", ")}`);
  }
  const unknown = Object.keys(options).find((name) => !names.includes(name));
  if (unknown) throw new HoltError("invalid", `there is no option '${unknown}'; there are: ${names.join(", ")}`);
}

/** @param {number} status @param {any} answer */
export function refusal(status, answer) {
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
export function breakdown({ code = "", message }, isSent) {
  if (isSent) return new HoltError("unknown", message);
  if (/CERT|SIGNATURE/.test(code)) return new HoltError("tls", `${message}; give connect() the authority's file as \`ca\`, or set HOLT_CA`);
  return new HoltError("unreachable", `${message || code}; check the URL, and that the member runs with --http and --api`);
}

/** @param {unknown} error */
export const isTransient = (error) => error instanceof HoltError
  && (error.code === "unreachable" || ([0, 500, 503, 504].includes(error.status) && !["tls", "wrong_version"].includes(error.code)));
