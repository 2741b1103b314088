// The members of one cluster. A request goes from member to member until one answers.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import { HoltError, isError, isTransient } from "./errors.mjs";
import { exchange } from "./exchange.mjs";
import { Failures, isUnconnected } from "./failures.mjs";
import { Host } from "./hosts.mjs";
import { now, SILENCE, TICK } from "./time.mjs";
import { TracedBody } from "./traced-body.mjs";
import { carrierOf, UNTRACED, withContext } from "./tracing.mjs";
/** @import { Outgoing, Reply } from "./exchange.mjs" */
/** @import { Context } from "./tracing.mjs" */

/** @typedef {(error: HoltError, haveAllFailed: boolean) => boolean} GoesOn */
/** @typedef {{ urls: string[], token?: string, ca?: string, timeout: number }} Access */

/**
 * A number, or an object with a text of its own, also serves as a name.
 * @param {"queue" | "workflow" | "map" | "emitter"} kind @param {string} name
 */
export function pathOf(kind, name) {
  const hasNoText = typeof name === "object" && /^\[object \w+\]$/.test(String(name));
  const isMissing = name == null || Number.isNaN(name);
  if (isMissing || hasNoText || isError(name) || typeof name === "function") {
    throw new HoltError("invalid", `the name of ${kind === "emitter" ? "an" : "a"} ${kind} is a text, not ${inspect(name, { depth: -1 })}`);
  }
  return `/${kind}s/${encodeURIComponent(name)}`;
}

/** @type {Record<string, string[] | undefined>} The headers that a write of a map's entry takes. */
const CONDITIONS = { PUT: ["If-Match", "If-None-Match"], DELETE: ["If-Match"] };

/**
 * Move the conditions of a map's write from its fields to headers. Other operations would ignore the header, but refuse the field.
 * @param {string} method @param {string} path @param {Record<string, any> | string} fields
 */
export function splitConditions(method, path, fields) {
  /** @type {Record<string, string>} */
  const conditions = {};
  if (typeof fields !== "object" || !path.startsWith("/maps/")) return { conditions, rest: fields };
  let rest = fields;
  for (const header of CONDITIONS[method] ?? []) {
    const names = [header, header.toLowerCase().replaceAll("-", "_")].filter((name) => name in fields);
    if (names.length === 0) continue;
    const tags = names.map((name) => fields[name]).filter((tag) => tag != null).map(String);
    if (tags.length > 1 || !tags.every((tag) => /^[!-~]+$/.test(tag))) {
      throw new HoltError("invalid", `\`${header}\` takes one ETag, not ${tags.map((tag) => inspect(tag)).join(" and ")}`);
    }
    if (tags.length > 0) conditions[header] = tags[0];
    rest = Object.fromEntries(Object.entries(rest).filter(([name]) => !names.includes(name)));
  }
  return { conditions, rest };
}

export class Members {
  #hosts;
  #current = 0;
  outageCount = 0; // The attempts that got no answer from a member.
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
    /** @type {Record<string, string>} */
    const headers = { ...this.#headers, ...conditions, ...carrierOf(context) };
    if (once && method !== "GET") {
      headers["Idempotency-Key"] = randomUUID();
      headers["Idempotency-TTL"] = String(Math.ceil(Math.min(3600, Math.max(300, 2 * (this.access.timeout + wait)))));
    }
    const traced = tracedBody === body ? undefined : new TracedBody(tracedBody, body);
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
        if (error.status === 0 || error.code === "unreachable") this.outageCount++;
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
