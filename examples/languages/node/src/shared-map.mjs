// Reads and writes the entries of a shared map.
import { inspect, types } from "node:util";
import { encodeQuery } from "./encode.mjs";
import { checkOptions, HoltError } from "./errors.mjs";
import { pathOf } from "./members.mjs";
/** @import { Client } from "./client.mjs" */
/** @import { GoesOn } from "./members.mjs" */

/** @typedef {string | Uint8Array} MapKey */
/** @template [Value=any] @typedef {{ key: MapKey, value: Value, revision: number }} MapEntry */
/** @template [Value=any] @typedef {{ entries: MapEntry<Value>[], has_more: boolean, revision: number }} MapPage */

/** A number does not become its digits, because 7 and "7" are two keys in Lua. @param {unknown} key */
function checkMapKey(key) {
  if (typeof key === "string" || types.isUint8Array(key)) return;
  throw new HoltError("invalid", `the key of a map is a text or bytes, not ${inspect(key, { depth: 0 })}; convert it with String()`);
}

/**
 * Undefined is refused: it comes from an entry that was absent, and a write without a condition could overwrite a newer one.
 * @param {{ revision?: number }} options
 */
function conditionOf(options) {
  if (!("revision" in options)) return {};
  const { revision } = options;
  if (!Number.isSafeInteger(revision) || Number(revision) < 0) {
    throw new HoltError("invalid", `\`revision\` is that of an entry, not ${inspect(revision)}; for a key that is absent, call insert()`);
  }
  return { "If-Match": `"${revision}"` };
}

/**
 * Values by key, the same on all members. A map that does not exist yet is empty.
 * @template [Value=any]
 */
export class SharedMap {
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
      // A full state has no room for the Idempotency-Key. Without one, a repeat could remove a newer entry.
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
}
