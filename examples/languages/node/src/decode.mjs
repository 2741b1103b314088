// Values on their way from holt. Where an answer has a twin, NAME_exact, the field NAME gets the value that it stands for.

// These fields hold the user's values, in which a name that ends in _exact means nothing.
const USER_FIELDS = new Set(["body", "input", "key", "payload", "result", "value", "values"]);
/** @type {Record<string, number | undefined>} */
const NOT_FINITE = { nan: NaN, inf: Infinity, "-inf": -Infinity };

/** @param {any} form @returns {any} */
function fromExact(form) {
  if (typeof form !== "object" || form === null) return form;
  if (Array.isArray(form)) return form.map(fromExact);
  if ("$bytes" in form) return Buffer.from(form.$bytes, "base64");
  if ("$integer" in form) return BigInt(form.$integer);
  if ("$float" in form) return NOT_FINITE[form.$float] ?? Number(form.$float);
  /** @type {[unknown, unknown][]} */
  const pairs = fromExact(form.$pairs ?? Object.entries(form));
  return pairs.every(([key]) => typeof key === "string") ? Object.fromEntries(pairs) : new Map(pairs);
}

/** @param {any} part Of an answer. */
function applyTwins(part) {
  if (typeof part !== "object" || part === null) return;
  for (const name of Object.keys(part)) {
    if (name.endsWith("_exact")) part[name.slice(0, -"_exact".length)] = fromExact(part[name]);
    else if (!USER_FIELDS.has(name)) applyTwins(part[name]);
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
export function decodeAnswer(text, answer = JSON.parse(text)) {
  restoreIntegers(answer, text);
  if (text.includes('_exact"')) applyTwins(answer);
  return answer;
}
