// The views, and the fragment of the page's address, which has one of three forms:
//   queues                        the id of an element; its view is shown
//   queues?name=mail&state=dead   a view with one of its lists, or with the contents of an object
//   name=mail&job=m-17            the details of a job or run; the browser's history keeps the view that they were opened from
/* global $, alertCount, followObject, jobList, marked, openDetails, runList, searchByAddress, show, showDetails, targetOf */
/* exported followAddress, navigate, offerView, showBadges, viewFragment */
const VIEWS = ["overview", "objects", "queues", "workflows", "handlers", "fleet"];

/** @type {Map<string, Map<string, boolean>>} Whether the node has anything for each part of a view, as far as it has answered. */
const viewParts = new Map(VIEWS.map(view => [view, new Map()]));

let viewFragment = ""; // It names the current view and its list, also while the address names details.
let followedUrl = "";

/** @param {string} fragment */
const isDetails = fragment => /^[^?]*=/.test(fragment);

/** @param {string} fragment */
const elementOf = fragment => document.getElementById(fragment.split("?")[0] || "view-overview");

/** @param {string} fragment */
const viewOf = fragment => elementOf(fragment)?.closest(".view")?.id.replace("view-", "") ?? "overview";

function showViews() {
  const current = viewOf(viewFragment);
  for (const [view, parts] of viewParts) {
    const hasContent = view === "overview" || [...parts.values()].includes(true);
    $(`view-${view}`).hidden = view !== current;
    $(`tab-${view}`).hidden = view !== current && !hasContent;
    $(`tab-${view}`).ariaCurrent = view === current ? "page" : null;
    if (view !== current) continue;
    const isEmpty = parts.size > 0 && !hasContent;
    $("empty-view").hidden = !isEmpty || location.hash.includes("=");
    show("empty-view", `This node has no ${view} to show you.`);
  }
}

/** @type {(view: string, part: string, hasContent: boolean) => void} */
function offerView(view, part, hasContent) {
  if (viewParts.get(view)?.get(part) === hasContent) return;
  viewParts.get(view)?.set(part, hasContent);
  showViews();
}

/** @param {Alert[]} alerts The gravest first. */
function showBadges(alerts) {
  for (const view of VIEWS.slice(1)) {
    const own = alerts.filter(alert => alert.link && viewOf(alert.link) === view);
    show(`badge-${view}`, ...own.length ? [marked(`badge ${own[0].level}`, alertCount(own)), marked("unseen", " alerts")] : []);
  }
}

function followAddress() {
  if (location.href === followedUrl) return; // One move can cause both popstate and hashchange.
  followedUrl = location.href;
  const fragment = location.hash.slice(1);
  const home = new URLSearchParams(fragment).has("job") ? "queues" : "workflows";
  viewFragment = isDetails(fragment) ? history.state?.viewFragment ?? home : fragment;
  showViews();
  searchByAddress();
  const filter = new URLSearchParams(viewFragment.replace(/^[^?]*/, ""));
  for (const list of [jobList, runList]) list.follow(list.view === viewOf(viewFragment) ? filter : new URLSearchParams());
  followObject(viewOf(viewFragment) === "objects" ? filter : new URLSearchParams());
  showDetails(isDetails(fragment) ? fragment : "");
}

/**
 * @param {string} fragment
 * @param {string} query Of the search, with its question mark.
 */
function navigate(fragment, query = "") {
  const address = query + (fragment && `#${fragment}`);
  if (address !== location.search + location.hash) history.pushState({ viewFragment }, "", location.pathname + address);
  followedUrl = "";
  dispatchEvent(new Event("hashchange"));
}

/** @param {string} fragment */
function focusTable(fragment) {
  const heading = elementOf(fragment)?.closest("section")?.querySelector("h2");
  heading?.setAttribute("tabindex", "-1");
  heading?.focus();
}

document.addEventListener("click", event => {
  const control = targetOf(event).closest("a") ?? targetOf(event);
  const link = control.dataset.link ?? control.getAttribute("href")?.match(/^#(.+)/)?.[1];
  if (!link || [event.ctrlKey, event.metaKey, event.shiftKey].includes(true)) return;
  event.preventDefault();
  if (isDetails(link)) return openDetails(link, control);
  navigate(link);
  if (control.closest("#alerts") && !link.includes("?")) focusTable(link); // A list takes the focus by itself.
});
for (const event of ["DOMContentLoaded", "hashchange", "popstate"]) addEventListener(event, followAddress);
