// The failed attempts of one request, and the error that they add up to.
import { HoltError } from "./errors.mjs";
/** @import { Host } from "./hosts.mjs" */

/** @param {HoltError} error */
export const isUnconnected = (error) => error.code === "unreachable" && error.status === 0;

export class Failures {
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
