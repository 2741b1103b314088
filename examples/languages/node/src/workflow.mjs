// Starts, reads and steers runs.
import { setTimeout as sleep } from "node:timers/promises";
import { apiFields } from "./arguments.mjs";
import { checkOptions, HoltError } from "./errors.mjs";
import { pathOf } from "./members.mjs";
import { now, TICK, WAIT_MAX } from "./time.mjs";
import { activeContext } from "./tracing.mjs";
/** @import { Id, Time } from "./arguments.mjs" */
/** @import { Client } from "./client.mjs" */
/** @import { PutOptions } from "./queue.mjs" */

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
    if (id === undefined && options.skip !== undefined) return this.retryAll(options);
    return (await this.#ask("POST", id === undefined ? "retry_all" : "retry", { ...options, run: id })).count;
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
      context: verb === "result" ? undefined : activeContext(),
      storesContext: method === "POST" && ["runs", "signal"].includes(verb),
    });
  }
}
