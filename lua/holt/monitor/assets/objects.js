// The shared objects, and the contents of one.
/* global $, OBJECTS_MS, Reader, by, field, hideOwners, make, offerView, refreshOwners, repeat, show, table, targetOf */
const KINDS_WITH_CONTENTS = new Set(["map", "queue", "record", "counter", "emitter"]);
const objectReaders = { "objects": new Reader("objects"), "own-objects": new Reader("objects") };
const contentsReader = new Reader("object");

/** @type {{ name: string, kind: string } | undefined} */
let chosen;

/** @param {Figures} object */
function objectCells({ name, kind, size }) {
  const label = KINDS_WITH_CONTENTS.has(kind) ? make("button", { "data-name": name, "data-kind": kind }, name) : name;
  return [label, kind, kind === "counter" ? null : size];
}

/** @type {(id: "objects" | "own-objects", owner: string) => Promise<void>} */
const showObjects = (id, owner) => objectReaders[id].read({ find: field("find-object").value, owner }, ({ list, count, is_cut }) => {
  offerView("objects", "objects", count > 0);
  for (const part of ["of-objects", "of-contents"]) $(part).hidden = count === 0;
  table(id, ["name", "kind", "size"], list.sort(by("name")).map(objectCells));
  show(`${id}-note`, is_cut ? `${list.length} of ${count} objects.` : "");
});

/** @param {{ name: string, kind: string }} object */
const showContents = object => contentsReader.read({ ...object, find: field("find-row").value }, ({ rows, note, jobs }) => {
  const counts = jobs ? ["ready", "leased", "delayed", "waiting"].map(state => `${jobs[state]} ${state}`).join(", ") + ". " : "";
  show("object", `${object.kind} ${object.name}`);
  show("rows-note", counts + (jobs?.is_paused ? "Paused. " : "") + (note ?? ""));
  const head = object.kind === "emitter" ? ["event", "node", "metadata"] : ["key", "value"];
  table("rows", jobs ? ["place", "item"] : head, rows);
});

function refreshObjects() {
  const reads = [showObjects("objects", "user")];
  if ($("own").hasAttribute("open") && !$("view-objects").hidden) reads.push(showObjects("own-objects", "holt"));
  if (chosen) reads.push(showContents(chosen));
  if (chosen?.kind === "map" && !$("view-objects").hidden) reads.push(refreshOwners(chosen.name));
  return Promise.all(reads);
}

$("of-objects").addEventListener("click", async event => {
  const { name, kind } = targetOf(event).dataset;
  if (!name || !kind) return;
  chosen = { name, kind };
  const prompt = kind === "emitter" ? "Find an event or node" : "Find a key or item";
  Object.assign($("find-row"), { hidden: false, value: "", placeholder: prompt, ariaLabel: prompt });
  hideOwners();
  if (kind === "map") refreshOwners(name);
  await showContents(chosen);
  $("object").scrollIntoView({ block: "nearest" });
});
$("own").addEventListener("toggle", refreshObjects);
for (const id of ["find-object", "find-row"]) $(id).addEventListener("input", refreshObjects);
repeat(refreshObjects, OBJECTS_MS);
