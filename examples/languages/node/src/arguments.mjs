// The ids and times that applications have, in the forms that the API takes.
import { inspect, types } from "node:util";
import { HoltError } from "./errors.mjs";

/**
 * @typedef {string | number | bigint} Id An integer stands for its digits.
 * @typedef {number | Date} Time A number is seconds since 1970.
 */

const IDS = new Set(["id", "job", "key", "run", "signal_id", "tenant"]);
const TIMES = new Set(["at", "before", "expires_at", "since"]);
const TIME_OF_DURATION = new Map([["delay", "at"], ["expires", "expires_at"]]);
const JOB_TIME_MAX = 1e11; // The API's limit. Date.now() is far above it.

/**
 * An integer is sent as its digits, because the API takes an integer for a job's number, which may belong to a different job.
 * @param {string} name @param {Id} id @returns {string}
 */
export function textOf(name, id) {
  if (typeof id === "bigint" || Number.isSafeInteger(id)) return String(id);
  if (id == null || typeof id === "number" || typeof id === "boolean") {
    const advice = Number.isInteger(id) ? "; from 2^53 on, give a BigInt" : "";
    throw new HoltError("invalid", `\`${name}\` is a text or an integer, not ${inspect(id)}${advice}`);
  }
  return id;
}

/** @param {string} name @param {any} value */
function convert(name, value) {
  if (value == null) return value;
  if (IDS.has(name)) return textOf(name, value);
  if (TIME_OF_DURATION.has(name) && types.isDate(value)) {
    throw new HoltError("invalid", `\`${name}\` is a number of seconds; give a Date as \`${TIME_OF_DURATION.get(name)}\``);
  }
  const isJobTime = name === "at" || name === "expires_at";
  if (isJobTime && typeof value === "number" && value > JOB_TIME_MAX) {
    throw new HoltError("invalid", `\`${name}\` is a Date or seconds since 1970, not ${value}; for milliseconds, write new Date(${value})`);
  }
  if (!TIMES.has(name) || !types.isDate(value)) return value;
  if (Number.isNaN(value.getTime())) throw new HoltError("invalid", `\`${name}\` is an invalid Date`);
  return value.getTime() / 1000;
}

/** The fields of a request about jobs or runs. @param {Record<string, any>} fields @returns {Record<string, any>} */
export function apiFields(fields) {
  const converted = { ...fields };
  for (const name of Object.keys(converted)) converted[name] = convert(name, converted[name]);
  return converted;
}
