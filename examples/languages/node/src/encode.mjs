// Values on their way to holt. What JSON would change goes into the twin of its field, NAME_exact, or is refused.
// What is not data, such as a function, travels as JSON.stringify writes it, with a warning. An argument may hold no promise or Error.
import { inspect, types } from "node:util";
import { HoltError, isError, isPromise } from "./errors.mjs";
import { warn } from "./log.mjs";
import { entriesToSend, markIfKept } from "./maps.mjs";
/** @import { Log, LogDetails } from "./log.mjs" */

const DEPTH_MAX = 200; // The member has a lower limit of its own.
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

/** @typedef {{ parents: object[], onLoss: (value: unknown) => void }} Walk `parents` are the objects around the current value. */

/** @type {WeakMap<Log, Set<string>>} */
const warnedKinds = new WeakMap();

/** @param {unknown} value */
const kindOf = (value) => Object.prototype.toString.call(value).slice("[object ".length, -1);

/** Each log gets one warning for each type. @param {unknown} value @param {Log} log @param {LogDetails} details */
export function warnOfLoss(value, log, details) {
  const kind = kindOf(value);
  const kinds = warnedKinds.get(log) ?? new Set();
  if (kinds.has(kind)) return;
  warnedKinds.set(log, kinds.add(kind));
  const advice = isPromise(value) ? "await it" : "convert it to plain data";
  warn(log, `a value of type ${kind} is sent as JSON.stringify writes it, which loses content; ${advice}`, details);
}

/** @param {unknown} value An argument, or a part of one. */
export function refusePromiseOrError(value) {
  if (isPromise(value)) throw new HoltError("invalid", "holt cannot carry a promise; await it");
  if (isError(value)) throw new HoltError("invalid", "holt cannot carry an Error; send `error.message`");
}

/** Whether an object is more than its fields say. @param {object} object */
function hidesContent(object) {
  if (isPromise(object) || isError(object) || ArrayBuffer.isView(object)) return true;
  if (kindOf(object) === "Object") return false;
  return Object.keys(object).length === 0;
}

/** @param {any} value @param {string | number} key @param {Walk} walk */
function applyToJSON(value, key, walk) {
  if (typeof value?.toJSON !== "function" || types.isUint8Array(value)) return value;
  const isInvalidDate = types.isDate(value) && Number.isNaN(value.getTime());
  if (isInvalidDate || isPromise(value)) walk.onLoss(value);
  return value.toJSON(String(key));
}

/** @param {object} object @param {Walk} walk */
function containerForm(object, walk) {
  if (Array.isArray(object)) return Array.from(object, (item, i) => exactForm(item, i, walk));
  if (types.isSet(object)) throw unfit(object, "convert it to an array");
  if (types.isMap(object)) {
    const entries = entriesToSend(object);
    checkKeys(entries);
    return entries.size > 0 ? { $pairs: markIfKept(object, exactForm([...entries], "", walk)) } : {};
  }
  if (hidesContent(object)) walk.onLoss(object);
  const forms = Object.entries(object).map(([name, item]) => /** @type {const} */ ([name, exactForm(item, name, walk)]));
  const pairs = forms.filter(([, form]) => form !== undefined);
  return pairs.some(([name]) => name.startsWith("$")) ? { $pairs: pairs } : Object.fromEntries(pairs);
}

/** @param {unknown} given @param {string | number} key @param {Walk} walk @returns {unknown} Undefined for what JSON leaves out. */
function exactForm(given, key, walk) {
  let value = applyToJSON(given, key, walk);
  if (types.isBoxedPrimitive(value)) value = value.valueOf();
  if (value == null) return value;
  if (typeof value === "string" || typeof value === "boolean") return value;
  if (typeof value === "number") return isPlainNumber(value) ? value : { $float: floatText(value) };
  if (typeof value === "bigint") return { $integer: digitsOf(value) };
  if (typeof value !== "object") return void walk.onLoss(value);
  if (types.isUint8Array(value)) return { $bytes: Buffer.from(value).toString("base64") };
  if (walk.parents.includes(value)) throw unfit(value, "it contains itself");
  if (walk.parents.length > DEPTH_MAX) throw unfit(value, "it is nested too deeply");
  walk.parents.push(value);
  const form = containerForm(value, walk);
  walk.parents.pop();
  return form;
}

/** JSON.stringify escapes a surrogate only if it stands alone, which UTF-8 cannot say. @param {unknown} form */
function stringify(form) {
  const text = JSON.stringify(form);
  if (text.includes("\\ud") && text.replaceAll("\\\\", "").includes("\\ud")) throw unfit(form, "a text has half of a surrogate pair");
  return text;
}

/** JSON text, and whether it belongs into the twin. @param {unknown} value @param {Walk["onLoss"]} onLoss */
export function encodeValue(value, onLoss) {
  if (isPlain(value)) return { text: stringify(value), needsTwin: false };
  const text = stringify(exactForm(value, "", { parents: [], onLoss }) ?? null);
  return { text, needsTwin: text.includes('{"$') };
}

/** @param {string} name @param {unknown} value @param {Log} log @returns {string} */
function encodeField(name, value, log) {
  const label = JSON.stringify(name);
  const wholes = name === "values" && Array.isArray(value) ? value : [value];
  if (wholes.some((whole) => typeof whole === "function")) throw unfit(value, "call the function, and send what it returns");
  if (typeof value === "bigint" && !("toJSON" in BigInt.prototype)) return `${label}:${digitsOf(value)}`;
  if (name === "jobs" && Array.isArray(value)) return `${label}:[${value.map((job) => encodeFields(job, log))}]`;
  const hasTwin = FIELDS_WITH_TWINS.has(name) || types.isUint8Array(value);
  if (!hasTwin && Number.isFinite(value)) return `${label}:${value}`;
  const { text, needsTwin } = encodeValue(value, (part) => {
    refusePromiseOrError(part);
    warnOfLoss(part, log, {});
  });
  if (!needsTwin) return `${label}:${text}`;
  if (!hasTwin) throw unfit(value, `\`${name}\` takes only what JSON can say`);
  return `${JSON.stringify(`${name}_exact`)}:${text}`;
}

/** The body of a request. A twin that the caller gives wins over its field. @param {Record<string, unknown>} fields @param {Log} log */
export function encodeFields(fields, log) {
  if (isPlain(fields)) return stringify(fields);
  refusePromiseOrError(fields);
  if (typeof fields.toJSON === "function") fields = fields.toJSON("");
  if (hidesContent(fields)) throw unfit(fields, "give the fields of a request as a plain object");
  const given = Object.entries(fields).filter(([name, value]) => value !== undefined && fields[`${name}_exact`] == null);
  return `{${given.map(([name, value]) => encodeField(name, value, log))}}`;
}

/** @param {unknown} value */
function percentEncode(value) {
  [value].flat().forEach(refusePromiseOrError);
  if (types.isUint8Array(value)) return Buffer.from(value).toString("hex").replace(/../g, "%$&");
  if (/\p{Surrogate}/u.test(String(value))) throw unfit(value, "it has half of a surrogate pair");
  return encodeURIComponent(String(value));
}

/** The query of a request. @param {Record<string, unknown>} fields */
export function encodeQuery(fields) {
  const given = Object.entries(fields).filter(([, value]) => value != null);
  return given.map((pair) => pair.map(percentEncode).join("=")).join("&");
}
