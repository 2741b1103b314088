// Values on their way from holt. Where an answer has a twin, NAME_exact, the field NAME gets the value that it stands for.
import { mapWithProperties, nameOfKey } from "./maps.mjs";

// These fields hold the user's values, in which a name that ends in _exact means nothing.
const USER_FIELDS = new Set(["body", "input", "key", "payload", "result", "value", "values"]);
/** @type {Record<string, number | undefined>} */
const NOT_FINITE = { nan: NaN, inf: Infinity, "-inf": -Infinity };

/** A table stays a Map if texts cannot tell its keys apart. @param {[unknown, unknown][]} pairs @param {boolean} textKeys */
function tableOf(pairs, textKeys) {
  if (pairs.every(([key]) => typeof key === "string")) return Object.fromEntries(pairs);
  if (textKeys) {
    const names = new Set(pairs.map(([key]) => nameOfKey(key)));
    if (names.size === pairs.length && !names.has(undefined)) return Object.fromEntries(pairs);
  }
  return mapWithProperties(pairs);
}

/** @param {any} form @param {boolean} textKeys @returns {any} */
function fromExact(form, textKeys) {
  if (typeof form !== "object" || form === null) return form;
  if (Array.isArray(form)) return form.map((item) => fromExact(item, textKeys));
  if ("$bytes" in form) return Buffer.from(form.$bytes, "base64");
  if ("$integer" in form) return BigInt(form.$integer);
  if ("$float" in form) return NOT_FINITE[form.$float] ?? Number(form.$float);
  return tableOf(fromExact(form.$pairs ?? Object.entries(form), textKeys), textKeys);
}

/** @param {any} part Of an answer. @param {boolean} textKeys */
function applyTwins(part, textKeys) {
  if (typeof part !== "object" || part === null) return;
  for (const name of Object.keys(part)) {
    if (name.endsWith("_exact")) part[name.slice(0, -"_exact".length)] = fromExact(part[name], textKeys);
    else if (!USER_FIELDS.has(name)) applyTwins(part[name], textKeys);
  }
}

/** The integers of a counter have no twin, so their digits are read from the text. @param {any} answer @param {string} text */
function restoreIntegers(answer, text) {
  for (const name in answer) {
    if (!Number.isInteger(answer[name]) || Number.isSafeInteger(answer[name])) continue;
    const digits = text.match(`"${name}":(-?\\d+)[,}]`)?.[1];
    if (digits) answer[name] = BigInt(digits);
  }
}

/** @param {string} text @param {any} answer The parsed text, which is changed in place. @returns {any} */
export function decodeAnswer(text, answer, textKeys = false) {
  restoreIntegers(answer, text);
  if (text.includes('_exact"')) applyTwins(answer, textKeys);
  return answer;
}
