// The shared objects, and the contents of one.
/* global $, OBJECTS_MS, Reader, by, counted, field, followAddress, hideOwners, make, marked, navigate, offerView, refreshOwners */
/* global PAGE_ROWS, repeat, show, table, targetOf, timeText */
/* exported followObject */
const KINDS_WITH_CONTENTS = new Set(["map", "queue", "record", "counter", "emitter"]);
const objectReaders = { "objects": new Reader("objects"), "own-objects": new Reader("objects") };
const contentsReader = new Reader("object");
const valueReader = new Reader("object");

// The page's address holds the name of an object, the search text (key), the token of the key after which a map's page begins (after),
// and the token of the key whose value is open (open).
let chosen = { name: "", key: "", after: "", open: "" };
let hasObjects = false;

/** @type {Map<string, string>} Maps the cursor of each known page of this search to the cursor of the page before it. */
const previousPages = new Map();

/** @param {Partial<typeof chosen>} changes */
const objectAddress = changes => `objects?${new URLSearchParams(Object.entries({ ...chosen, ...changes }).filter(([, text]) => text))}`;

/** @type {(label: string, changes: Partial<typeof chosen>) => Element} */
const objectLink = (label, changes) => make("a", { href: `#${objectAddress(changes)}` }, label);

/** @param {Figures} object */
function objectCells({ name, kind, size }) {
  const label = KINDS_WITH_CONTENTS.has(kind) ? make("button", { "data-name": name, "data-kind": kind }, name) : name;
  return [label, kind, kind === "counter" ? null : size];
}

/** @type {(id: "objects" | "own-objects", owner: string) => Promise<void>} */
const showObjects = (id, owner) => objectReaders[id].read({ find: field("find-object").value, owner }, ({ list, count, is_cut }) => {
  offerView("objects", "objects", count > 0);
  hasObjects = count > 0;
  $("of-objects").hidden = !hasObjects;
  $("of-contents").hidden = !hasObjects && !chosen.name;
  table(id, ["name", "kind", "size"], list.sort(by("name")).map(objectCells));
  show(`${id}-note`, is_cut ? `${list.length} of ${count} objects.` : "");
});

/** @param {Figures} page Of a map. */
function showPages({ rows, cursor, searched }) {
  const previous = previousPages.get(chosen.after);
  if (cursor) previousPages.set(cursor, chosen.after);
  const isPartial = cursor && rows.length < PAGE_ROWS;
  const links = [
    chosen.after && objectLink("First page", { after: "", open: "" }),
    previous !== undefined && objectLink("Previous page", { after: previous, open: "" }),
    cursor && objectLink(isPartial ? "Search further" : "Next page", { after: cursor, open: "" }),
  ];
  let note = chosen.after && rows.length === 0 ? "Nothing more found." : "";
  if (isPartial) note = `${rows.length} found in ${counted(searched, "key")}, and the map has more.`;
  show("row-pages", marked("dim", note), ...links.filter(Boolean));
}

/** @param {string[]} cells The key, the value and, if the value is cut, the key's token for the link that opens the whole value. */
function entryCells([key, value, open]) {
  return [key, open ? make("div", {}, make("div", { class: "brief" }, value), make("div", {}, objectLink("Show all", { open }))) : value];
}

/** @param {Figures} page */
function showContents(page) {
  const { kind, rows, note, jobs, cursor } = page;
  const counts = jobs ? ["ready", "leased", "delayed", "waiting"].map(state => `${jobs[state]} ${state}`).join(", ") + ". " : "";
  const prompt = kind === "emitter" ? "Find an event or node" : "Find a key or item";
  Object.assign($("find-row"), { placeholder: prompt, ariaLabel: prompt });
  show("object", kind ? `${kind} ${chosen.name}` : chosen.name);
  show("rows-note", counts + (jobs?.is_paused ? "Paused. " : "") + (note ?? ""));
  const head = kind === "emitter" ? ["event", "node", "metadata"] : ["key", "value"];
  table("rows", jobs ? ["place", "item"] : head, kind === "map" ? rows.map(entryCells) : rows);
  // An empty table says "None.", which is true only if the whole object was searched.
  const isPartial = Boolean(cursor || note || chosen.after);
  $("rows").hidden = rows.length === 0 && isPartial;
  showPages(page);
}

function refreshContents() {
  if (!chosen.name) return undefined;
  const query = { name: chosen.name, find: chosen.key, after: chosen.after };
  return Promise.all([contentsReader.read(query, showContents), refreshOwners(chosen.name, chosen.key)]);
}

// A value can be large, so it is read when it is opened and is not polled.
function openValue() {
  valueReader.cancel();
  $("of-value").hidden = true;
  if (!chosen.open) return;
  /** @param {Figures} answer */
  const draw = ({ key, value, note }) => {
    $("of-value").hidden = false;
    show("value-key", key ? `Value of ${key}` : "Value");
    show("value-close", objectLink("Close", { open: "" }));
    show("value-state", note ?? `As of ${timeText(Date.now() / 1000)}.`);
    show("whole-value", value ?? "");
    $("value-key").focus();
  };
  valueReader.read({ name: chosen.name, open: chosen.open }, draw, () => draw({ note: "The node does not answer; try holt get." }));
}

/** @param {URLSearchParams} filter From the address. Without a name, no object is shown. */
function followObject(filter) {
  const before = chosen;
  const text = (/** @type {string} */ name) => filter.get(name) ?? "";
  chosen = { name: text("name"), key: text("key"), after: text("after"), open: text("open") };
  const isOther = chosen.name !== before.name;
  if (isOther || chosen.key !== before.key) previousPages.clear();
  if (isOther) {
    contentsReader.cancel();
    hideOwners();
    for (const id of ["rows", "row-pages"]) show(id);
    show("object", chosen.name || "Contents");
    show("rows-note", chosen.name ? "" : "Choose an object to look into it.");
  }
  $("of-contents").hidden = !hasObjects && !chosen.name;
  $("find-row").hidden = !chosen.name;
  if (field("find-row").value !== chosen.key) field("find-row").value = chosen.key;
  if (isOther || chosen.open !== before.open) openValue();
  const hasMoved = isOther || chosen.after !== before.after || Boolean(before.open);
  const isTyping = document.activeElement === $("find-row");
  const takesFocus = hasMoved && !isTyping;
  if (chosen.name && takesFocus) $("object").focus();
  refreshContents();
}

function refreshObjects() {
  /** @type {(Promise<unknown> | undefined)[]} */
  const reads = [showObjects("objects", "user"), refreshContents()];
  if ($("own").hasAttribute("open") && !$("view-objects").hidden) reads.push(showObjects("own-objects", "holt"));
  return Promise.all(reads);
}

$("of-objects").addEventListener("click", event => {
  const { name } = targetOf(event).dataset;
  if (name) navigate(`objects?${new URLSearchParams({ name })}`);
});
$("find-row").addEventListener("input", () => {
  const fragment = objectAddress({ key: field("find-row").value, after: "", open: "" });
  history.replaceState(history.state, "", `#${fragment}`);
  followAddress();
});
$("own").addEventListener("toggle", refreshObjects);
$("find-object").addEventListener("input", refreshObjects);
repeat(refreshObjects, OBJECTS_MS);
