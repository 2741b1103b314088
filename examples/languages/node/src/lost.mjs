// The handlers that still run after they have lost their jobs. Each holds one of the places of `workers` until it ends.

const WARNING_PERIOD = 60;
const NAMES_MAX = 10;

export class LostHandlers {
  #workers;
  #drain;
  /** @type {Map<string, { id: string, at: number, timeout: number }>} By lease. The oldest comes first. */
  #losses = new Map();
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
   * Whether they have held all places for a further `timeout` plus `drain`. Without a `timeout`, a handler may take any time.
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
    const names = [...this.#losses.values()].slice(0, NAMES_MAX).map(({ id }) => `job ${id}`);
    if (this.#losses.size > NAMES_MAX) names.push("...");
    const places = `${this.#losses.size} of ${this.#workers} \`workers\``;
    return `${places} are held by handlers that have lost their jobs and do not end (${names.join(", ")})`;
  }
}
