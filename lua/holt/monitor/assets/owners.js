// The owners of the chosen map: its nodes, its failing keys, and the key that the search field names.
/* exported hideOwners, refreshOwners */
/* global $, Reader, brief, counted, make, marked, show, table */
const FAILURES_MAX = 20;
const ownersReader = new Reader("owners");

/** @type {Record<string, string>} */
const KEY_LEVELS = { running: "good", serving: "good", failing: "error", unclaimed: "warning", unknown: "warning" };

/** @type {(share: Figures, partitions: number) => Cell[]} */
function shareCells(share, partitions) {
  const notes = [share.is_leaving && "leaving", share.problem].filter(Boolean).join("; ");
  const name = make("div", {}, make("div", {}, share.node ?? "–"), make("div", { class: "warning" }, notes));
  return [name, `${share.partitions}/${partitions}`, share.keys, share.failing > 0 ? marked("error", share.failing) : share.failing];
}

/** @type {(key: Figures) => Content[]} */
function keyLine({ key, node, state, error, problem }) {
  const reason = error ?? problem;
  return ["Key ", make("code", {}, key), node ? ` at ${node}: ` : ": ", marked(`state ${KEY_LEVELS[state] ?? ""}`, state),
    reason ? ` – ${reason}` : ""];
}

/** @param {Figures[]} shares */
function showFailures(shares) {
  const count = shares.reduce((sum, share) => sum + (share.failing ?? 0), 0);
  const rows = shares.flatMap(({ node, failing_keys }) => /** @type {Figures[]} */ (failing_keys ?? [])
    .map(({ key, error }) => [brief(key), node, brief(error)])).slice(0, FAILURES_MAX);
  $("failing-keys").hidden = count === 0;
  table("failing-keys", ["failing key", "node", "error"], rows);
  show("failing-note", count > rows.length ? `${rows.length} of ${count} failing keys.` : "");
}

/** @param {Figures} page */
function showOwners({ nodes, partitions, unclaimed, key }) {
  $("of-owners").hidden = !nodes;
  if (!nodes) return;
  /** @type {Figures[]} */
  const shares = nodes;
  const warning = unclaimed > 0 ? ` · ${counted(unclaimed, "partition")} without a node` : "";
  show("owners-count", counted(shares.length, "owning node"), marked("warning", warning));
  show("owner-of-key", ...key ? keyLine(key) : [marked("dim", "Search for a whole key to see its node and state.")]);
  table("owners", ["node", "share", "keys", "failing"], shares.map(share => shareCells(share, partitions)));
  showFailures(shares);
}

function hideOwners() {
  ownersReader.cancel();
  $("of-owners").hidden = true;
}

/** @type {(name: string, find: string) => Promise<void>} The section stays hidden for an object without owners. */
const refreshOwners = (name, find) => ownersReader.read({ name, find }, showOwners);
