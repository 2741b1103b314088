// The body of a request that has trace contexts in its fields, which can push it over a member's limit.
//
// A member that answers 413 gets the plain body, under the same Idempotency-Key. A key stands for the bytes of one body, so the cluster
// carries out at most one of the two. If it refuses the plain body with 422, the traced one has arrived before at a member with a higher
// limit, and only that body gets the answer again.
import { HoltError } from "./errors.mjs";
/** @import { Reply } from "./exchange.mjs" */
/** @import { Carrier } from "./tracing.mjs" */

/** @param {string} object JSON text. An empty object is an invalid request, and stays as it is. @param {Carrier | undefined} carrier */
export function withCarrier(object, carrier) {
  if (!carrier || object === "{}") return object;
  return `${object.slice(0, -1)},${JSON.stringify(carrier).slice(1)}`;
}

export class TracedBody {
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
    } catch (/** @type {any} */ error) {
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
}
