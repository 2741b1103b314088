// Publishes on a shared emitter, and lists its subscribers.
import { pathOf } from "./members.mjs";
/** @import { Client } from "./client.mjs" */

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
