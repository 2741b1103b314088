// The search in all workflows and queues. The query of the page's address has its fields, so a search has a link and outlasts a reload.
/* global $, Pager, detailsLink, dialog, errorCell, field, jobList, make, marked, navigate, runList, show, span, stateMark, table */
/* global selectable, targetOf, viewFragment */
/* exported searchByAddress */
const SEARCH_FIELDS = ["id", "tenant", "state"];

/** @type {string | undefined} The query of the address that the results belong to. */
let searched;

/** @param {Row} result */
function resultCells(result) {
  const owner = make("button", { "data-owner": result.name ?? "", "data-of": result.kind ?? "" }, result.name ?? "");
  return [selectable(result, detailsLink(result.link, result.id)), stateMark(result.state),
    make("span", {}, marked("dim", result.kind === "run" ? "workflow " : "queue "), owner), result.tenant,
    result.age === undefined ? null : marked("dim", `${span(result.age)} ago`), errorCell(result)];
}

const results = new Pager("search", "result", page => {
  table("result-list", ["id", "state", "in", "tenant", "when", "error"], page.rows.map(resultCells));
  show("search-problems", ...(page.problems ?? []).slice(0, 5).map(problem => make("li", {}, problem)));
});

function searchByAddress() {
  if (location.search === searched) return;
  const given = new URLSearchParams(location.search), isSearch = SEARCH_FIELDS.some(name => given.has(name));
  const query = { id: given.get("id") ?? "", tenant: given.get("tenant") ?? "", state: given.get("state") ?? "any" };
  for (const [name, value] of Object.entries(query)) field(`search-${name}`).value = value;
  searched = location.search;
  $("of-results").hidden = !isSearch;
  $("search").classList.toggle("idle", !isSearch);
  results.search(isSearch ? query : undefined);
}

/** @param {string[][]} fields */
function searchFor(fields) {
  const query = fields.length > 0 ? `?${new URLSearchParams(fields)}` : "";
  searched = undefined; // The same search reads the results again.
  navigate(viewFragment, query);
}

const searchByForm = () => searchFor(SEARCH_FIELDS.map(name => [name, field(`search-${name}`).value.trim()]).filter(([, value]) => value));

$("search").addEventListener("submit", event => {
  event.preventDefault();
  searchByForm();
});
$("search-state").addEventListener("change", searchByForm);
$("clear-search").addEventListener("click", () => {
  searchFor([]);
  $("search-id").focus();
});
$("result-list").addEventListener("click", event => {
  const { owner, of } = targetOf(event).dataset;
  if (!owner) return;
  (of === "run" ? runList : jobList).open(owner, "", results.query?.tenant);
});
document.addEventListener("keydown", event => {
  if (event.key !== "/" || event.ctrlKey || event.metaKey || dialog.open || targetOf(event).matches("input, textarea")) return;
  event.preventDefault();
  $("search-id").focus();
});
