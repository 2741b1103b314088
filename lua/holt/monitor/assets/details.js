// The details of one run or job. The fragment of the page's address names it, so it has a link, and the browser's history leads back.
// The details stand below the list that they were opened from. Closing them returns the focus to that list.
/* global $, OBJECTS_MS, Reader, capitalized, dialog, isRetryOrSkip, marked, navigate, offered, pending, repeat, show, showActions */
/* global showOutcome, targetOf, viewFragment */
/* exported DetailsView, afterAction, openDetails, showDetails */

/** @typedef {{ run?: Run, job?: Job, note?: string, is_absent?: boolean, actions?: Action[] }} Details */

/** @type {DetailsView[]} */
const detailsViews = [];

/** @type {{ control: HTMLElement, section: HTMLElement } | undefined} */
let openedFrom;

/** @param {Details} page */
const stateOf = ({ run, job }) => (run ?? job)?.state;

/**
 * Shows a job as ended if it was retried or promoted, and is now neither in its queue nor among the dead letters.
 * @param {Details} page
 * @param {Action | undefined} action The latest action on the job that has succeeded.
 * @returns {Details}
 */
function afterAction(page, action) {
  if (!page.is_absent || !action?.next) return page;
  const note = "The job has left its queue, and is not a dead letter. It is done, unless it was canceled or has expired. "
    + "A queue shows the outcome only for the time of its option keep.";
  return { job: { state: "ended", history: [] }, note };
}

/** @type {(action: Action, state: string) => void} */
function showConsequence(action, state) {
  const object = capitalized(action.object);
  const isStuck = state === "stuck" || state === "dead";
  if (isStuck && isRetryOrSkip(action)) showOutcome("stuck", `${object} was retried, but is ${state} now. Its error tells why.`);
  else showOutcome(isStuck || state === "failed" ? "stuck" : "good", `${object} ${action.done}. Its state is now: ${state}.`);
}

class DetailsView {
  /**
   * @param {"run" | "job"} kind The path of its page, and the beginning of the ids of its elements.
   * @param {string} idField The field of a link that has the id.
   * @param {(page: any) => void} draw
   */
  constructor(kind, idField, draw) {
    this.kind = kind;
    this.idField = idField;
    this.draw = draw;
    this.section = $(`of-${kind}`);
    this.link = "";
    this.reader = new Reader(kind);
    /** @type {Action | undefined} The last action on this run or job. */
    this.action = undefined;
    /** @type {string | undefined} */
    this.state = undefined;
    detailsViews.push(this);
  }

  /** @param {string} link It hides the details unless it is of this kind. */
  async open(link) {
    const query = new URLSearchParams(link), id = query.get(this.idField);
    this.link = id === null ? "" : link;
    this.state = undefined;
    this.action = undefined;
    this.reader.cancel();
    this.section.hidden = !this.link;
    if (!this.link) return;
    this.fill({ note: "Loading…" }); // The buttons of the former run or job must not stand below this title.
    show(`${this.kind}-title`, `${this.kind === "run" ? "Run" : "Job"} ${id} of ${query.get("name")}`);
    if (openedFrom?.section.closest("[hidden]")) openedFrom = undefined;
    (openedFrom?.section ?? $("of-search")).after(this.section);
    $(`${this.kind}-title`).focus({ preventScroll: true });
    await this.refresh();
    this.section.scrollIntoView({ block: "nearest" });
  }

  /** @param {Details} page */
  fill(page) {
    show(`${this.kind}-note`, page.note ?? "");
    showActions(`${this.kind}-actions`, page.actions);
    this.draw(page);
  }

  // While an action is in flight, an answer could be from before or after it, and the job may have moved.
  async refresh() {
    if (!this.link || pending?.isSending) return;
    const onFailure = () => show(`${this.kind}-note`, marked("error", "The node does not answer."));
    await this.reader.read(this.link, page => this.receive(afterAction(page, this.action)), onFailure);
  }

  /** @param {Details} page */
  receive(page) {
    const former = this.state;
    this.fill(page);
    this.state = stateOf(page) ?? "absent";
    if (former === this.state) return;
    if (this.action && stateOf(page)) showConsequence(this.action, this.state);
    if (former || this.action) dispatchEvent(new Event("changed"));
  }

  /** @param {Action} action The latest action on the job that has succeeded. If it is one of these details, they report each state from now on. */
  follow(action) {
    const isOwn = this.link && offered.get(`${this.kind}-actions`)?.some(each => each.object === action.object);
    this.action = undefined;
    if (!isOwn) return;
    if (action.next) navigate(action.next, location.search);
    this.action = action;
    this.state = undefined;
  }
}

/** @param {string} link */
const showDetails = link => detailsViews.forEach(view => view.open(link));
const refreshDetails = () => Promise.all(detailsViews.filter(view => !view.reader.request).map(view => view.refresh()));

/**
 * @param {string} link
 * @param {HTMLElement} control What the user has activated.
 */
function openDetails(link, control) {
  const section = control.closest("section");
  if (section && !section.matches(".details")) openedFrom = { control, section };
  navigate(link, location.search);
}

function closeDetails() {
  navigate(viewFragment, location.search);
  if (openedFrom?.control.isConnected) openedFrom.control.focus();
  else (openedFrom?.section ?? $("of-search")).querySelector("h2")?.focus();
}

document.addEventListener("click", event => {
  if (targetOf(event).matches(".close")) closeDetails();
});
document.addEventListener("keydown", event => {
  if (event.key === "Escape" && !dialog.open && targetOf(event).closest(".details")) closeDetails();
});
addEventListener("acting", () => detailsViews.forEach(view => view.reader.cancel()));
addEventListener("succeeded", event => detailsViews.forEach(view => view.follow(/** @type {CustomEvent<Action>} */ (event).detail)));
addEventListener("acted", refreshDetails);
repeat(refreshDetails, OBJECTS_MS);
