// A table whose keys are not all texts arrives as a true Map. Its entries are also properties that are not enumerable, so m[7] is m.get(7).
// A name that every Map has, such as `size`, keeps its meaning. Of the keys 7 and "7", the text has the property.

/** @typedef {Map<unknown, unknown>} AnyMap */

/**
 * Copies of the library in one process share this, because one may send a Map that has arrived through another.
 * @typedef {object} ArrivedMaps
 * @property {WeakMap<AnyMap, Map<string, unknown>>} propertiesOf For each Map that has arrived, its keys by the names of their properties.
 * @property {WeakSet<AnyMap>} keptMaps The Maps that have arrived with the keys 1 to n, as only a dict of Python does.
 */

/** @type {ArrivedMaps} */
const { propertiesOf, keptMaps } = (/** @type {any} */ (globalThis)[Symbol.for("holt.maps")] ??= {
  propertiesOf: new WeakMap(),
  keptMaps: new WeakSet(),
});

/** @param {unknown} key @returns {string | undefined} */
export function nameOfKey(key) {
  return ["string", "number", "bigint", "boolean"].includes(typeof key) ? String(key) : undefined;
}

/** @param {AnyMap} map @param {unknown} key */
function addProperty(map, key) {
  const name = nameOfKey(key);
  if (name === undefined || name in Map.prototype) return;
  if (typeof key !== "string" && map.has(name)) return;
  const get = () => map.get(key);
  const set = (/** @type {unknown} */ value) => void map.set(key, value);
  if (Reflect.defineProperty(map, name, { get, set, enumerable: false, configurable: true })) propertiesOf.get(map)?.set(name, key);
}

/** @param {AnyMap} map @param {unknown} key */
function removeProperty(map, key) {
  const [name, properties] = [nameOfKey(key), propertiesOf.get(map)];
  if (name === undefined || !properties?.has(name) || !Object.is(properties.get(name), key)) return;
  properties.delete(name);
  Reflect.deleteProperty(map, name);
  if (map.has(keyOfName(name))) addProperty(map, keyOfName(name));
}

/** @param {string} name */
function keyOfName(name) {
  const number = Number(name);
  return Number.isFinite(number) && String(number) === name ? number : name;
}

/** These keep the properties in step. Each Map has them itself, because with another prototype it would equal no other Map. */
const METHODS = {
  /** @this {AnyMap} @param {unknown} key @param {unknown} value */
  set(key, value) {
    Map.prototype.set.call(this, key, value);
    addProperty(this, key);
    return this;
  },
  /** @this {AnyMap} @param {unknown} key */
  delete(key) {
    const wasThere = Map.prototype.delete.call(this, key);
    removeProperty(this, key);
    return wasThere;
  },
  /** @this {AnyMap} */
  clear() {
    for (const key of this.keys()) this.delete(key);
  },
};

/** @param {[unknown, unknown][]} pairs @returns {AnyMap} */
export function mapWithProperties(pairs) {
  const map = new Map(pairs);
  propertiesOf.set(map, new Map());
  if (pairs.every((_, i) => map.has(i + 1))) keptMaps.add(map);
  for (const [name, value] of Object.entries(METHODS)) Object.defineProperty(map, name, { value, writable: true, configurable: true });
  for (const key of map.keys()) addProperty(map, key);
  return map;
}

/** The entries to send. A Map cannot notice `delete m[7]`, or `m[8] = 1` for a new key, so they are applied here. @param {AnyMap} map */
export function entriesToSend(map) {
  const properties = propertiesOf.get(map);
  if (!properties) return map;
  const entries = new Map(map);
  for (const [name, key] of properties) {
    if (!Object.hasOwn(map, name)) entries.delete(key);
  }
  for (const [name, value] of Object.entries(map)) {
    entries.set(properties.get(name) ?? keyOfName(name), value);
  }
  return entries;
}

/** Ask holt not to make a list of a Map that has arrived with the keys 1 to n. @param {AnyMap} map @param {any} pairs Its exact form. */
export function markIfKept(map, pairs) {
  if (keptMaps.has(map) && Number.isSafeInteger(pairs[0][0])) pairs[0][0] = { $integer: String(pairs[0][0]) };
  return pairs;
}
