// Values on their way to holt. What JSON would change goes into the twin of its field, NAME_exact, or is refused.
import { inspect, types } from "node:util";
import { HoltError } from "./errors.mjs";

const DEPTH_MAX = 200; // This ends a cycle. The member has a lower limit of its own.
const FIELDS_WITH_TWINS = new Set(["body", "input", "payload", "results", "value", "values"]);

/** @param {unknown} value @param {string} advice */
const unfit = (value, advice) => new HoltError("invalid", `holt cannot carry ${inspect(value, { depth: 0 }).slice(0, 200)}; ${advice}`);

/** @param {number} number */
const isPlainNumber = (number) => Math.abs(number) <= Number.MAX_SAFE_INTEGER && !Object.is(number, -0);

/** The fast path: whether JSON.stringify is sure to say a value exactly. @param {any} value @returns {boolean} */
function isPlain(value, depth = 0) {
  if (typeof value === "string" || typeof value === "boolean") return true;
  if (typeof value === "number") return isPlainNumber(value);
  if (value == null) return true;
  if (typeof value !== "object") return false;
  if (depth > DEPTH_MAX || value.toJSON) return false;
  if (Array.isArray(value)) return value.every((item) => isPlain(item, depth + 1));
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const name in value) if (!isPlain(value[name], depth + 1)) return false;
  return true;
}

/** @param {bigint} integer */
function digitsOf(integer) {
  if (BigInt.asIntN(64, integer) !== integer) throw unfit(integer, "an integer has 64 bits with its sign, so send it as a text");
  return String(integer);
}

/** @param {number} number */
function floatText(number) {
  if (Number.isNaN(number)) return "nan";
  if (!Number.isFinite(number)) return number > 0 ? "inf" : "-inf";
  return number === 0 ? "-0.0" : number.toExponential();
}

/** What is equal for two keys that are one key in Lua. @param {unknown} key */
function identityOf(key) {
  if (typeof key === "string" || types.isUint8Array(key)) return Buffer.from(key).toString("latin1");
  return typeof key === "number" && Number.isInteger(key) ? BigInt(key) : key;
}

/** @param {Map<unknown, unknown>} map */
function checkKeys(map) {
  const keys = new Set(Array.from(map.keys(), identityOf));
  if (keys.size < map.size) throw unfit(map, "two of its keys are the same number or the same bytes");
  if ([null, undefined, NaN].some((key) => keys.has(key))) throw unfit(map, "a key cannot be null, undefined or NaN");
}

/** The fields of an object, without the methods of an instance. @param {object} object */
function entriesOf(object) {
  const entries = Object.entries(object).filter(([, item]) => item !== undefined);
  if (Object.getPrototypeOf(object) === Object.prototype) return entries;
  const isOrdinary = Object.prototype.toString.call(object) === "[object Object]";
  const hidesContent = entries.length === 0 || [ArrayBuffer.isView, types.isNativeError].some((is) => is(object));
  if (!isOrdinary && hidesContent) throw unfit(object, "convert it to an array, a plain object, a Map or a Buffer");
  return entries.filter(([, item]) => typeof item !== "function");
}

/** @param {any} value @param {number} depth @returns {unknown} */
function exactForm(value, depth) {
  if (value == null) return null;
  if (typeof value === "string" || typeof value === "boolean") return value;
  if (typeof value === "number") return isPlainNumber(value) ? value : { $float: floatText(value) };
  if (typeof value === "bigint") return { $integer: digitsOf(value) };
  if (typeof value !== "object") throw unfit(value, "send only data");
  if (depth > DEPTH_MAX) throw unfit(value, "it contains itself, or is nested too deeply");
  if (types.isUint8Array(value)) return { $bytes: Buffer.from(value).toString("base64") };
  if (types.isDate(value) && Number.isNaN(value.getTime())) throw unfit(value, "send a valid date, or null");

  const formOf = (/** @type {unknown} */ item) => exactForm(item, depth + 1);
  const converted = typeof value.toJSON === "function" ? value.toJSON() : value;
  if (converted !== value) return formOf(converted);
  if (types.isBoxedPrimitive(value)) return formOf(value.valueOf());
  if (Array.isArray(value)) return value.map(formOf);
  if (types.isMap(value)) {
    checkKeys(value);
    return value.size > 0 ? { $pairs: formOf([...value]) } : {};
  }
  const pairs = entriesOf(value).map(([name, item]) => /** @type {const} */ ([name, formOf(item)]));
  return pairs.some(([name]) => name.startsWith("$")) ? { $pairs: pairs } : Object.fromEntries(pairs);
}

/** JSON.stringify escapes a surrogate only if it stands alone, which UTF-8 cannot say. @param {unknown} form */
function stringify(form) {
  const text = JSON.stringify(form);
  if (text.includes("\\ud") && text.replaceAll("\\\\", "").includes("\\ud")) throw unfit(form, "a text has half of a surrogate pair");
  return text;
}

/** JSON text, and whether it belongs into the twin. @param {unknown} value */
export function encodeValue(value) {
  if (isPlain(value)) return { text: stringify(value), needsTwin: false };
  const text = stringify(exactForm(value, 0));
  return { text, needsTwin: text.includes('{"$') };
}

/** @param {string} name @param {unknown} value @returns {string} */
function encodeField(name, value) {
  const label = JSON.stringify(name);
  if (typeof value === "bigint") return `${label}:${digitsOf(value)}`;
  if (name === "jobs" && Array.isArray(value)) return `${label}:[${value.map(encodeFields)}]`;
  const hasTwin = FIELDS_WITH_TWINS.has(name) || types.isUint8Array(value);
  if (!hasTwin && Number.isFinite(value)) return `${label}:${value}`;
  const { text, needsTwin } = encodeValue(value);
  if (!needsTwin) return `${label}:${text}`;
  if (!hasTwin) throw unfit(value, `\`${name}\` takes only what JSON can say`);
  return `${JSON.stringify(`${name}_exact`)}:${text}`;
}

/** The body of a request. A twin that the caller gives wins over its field. @param {Record<string, unknown>} fields */
export function encodeFields(fields) {
  if (isPlain(fields)) return stringify(fields);
  const given = entriesOf(fields).filter(([name]) => fields[`${name}_exact`] == null);
  return `{${given.map(([name, value]) => encodeField(name, value))}}`;
}

/** @param {unknown} value */
function percentEncode(value) {
  if (types.isUint8Array(value)) return Buffer.from(value).toString("hex").replace(/../g, "%$&");
  if (/\p{Surrogate}/u.test(String(value))) throw unfit(value, "it has half of a surrogate pair");
  return encodeURIComponent(String(value));
}

/** The query of a request. @param {Record<string, unknown>} fields */
export function encodeQuery(fields) {
  const given = Object.entries(fields).filter(([, value]) => value != null);
  return given.map((pair) => pair.map(percentEncode).join("=")).join("&");
}
