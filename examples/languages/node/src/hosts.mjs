// One URL of a client: the addresses that its name stands for, and the idle connections to them.
import dns from "node:dns";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { isIP } from "node:net";
import { urlToHttpOptions } from "node:url";
import { breakdown, HoltError } from "./errors.mjs";

const IDLE_MAX = 32; // Idle connections to one address. Those in use have no limit, so no request waits behind a long poll.

export class Host {
  /** @type {string[]} Requests go to the first. One that fails becomes the last. */
  addresses = [];
  #name;
  #isAddress;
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
