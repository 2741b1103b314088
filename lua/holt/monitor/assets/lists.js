// Lists of runs and jobs, in pages. A list is read on demand, after an action, and when the state of the open run or job changes.
// The list of one workflow or queue is also polled. A search across all of them is not, because it may scan many runs and jobs.
/* global $, RowSelection, dialog, field, get, marked, navigate, openDetails, repeat, show, showActions */
/* exported ListView, Pager */
const PAGE_ROWS = 50, PAGE_REQUESTS = 25, LIST_MS = 15000;
const POLL_MS = 1000;
const UNANSWERED = "The node does not answer. Search again, or use the dashboard of another node.";
const LIST_FIELDS = ["state", "tenant", "prefix"];

/**
 * @typedef {object} Row
 * @property {string} id
 * @property {string} link
 * @property {string} state
 * @property {string} [tenant]
 * @property {string} [error]
 * @property {string} [canceled_by]
 * @property {number} [started] Of a run.
 * @property {number} [ended]
 * @property {number} [attempts] Of a job.
 * @property {number} [age] Seconds since a job was put, or since a run has started or ended.
 * @property {number} [died] When a dead letter was made, in seconds since 1970.
 * @property {string} [body]
 * @property {"run" | "job"} [kind] Of a result of the search.
 * @property {string} [name] Of its workflow or queue.
 */

/**
 * @typedef {object} Page
 * @property {Row[]} rows
 * @property {string} [cursor]
 * @property {string} [note] Why it cannot be read.
 * @property {boolean} [is_unanswered]
 * @property {string[]} [problems]
 * @property {string} [paused]
 * @property {Action[]} [actions]
 * @property {Record<string, unknown>} [options]
 */

class Pager {
  /**
   * @param {string} path
   * @param {string} noun The ids of its elements have this word.
   * @param {(page: Page) => void} draw
   */
  constructor(path, noun, draw) {
    this.path = path;
    this.noun = noun;
    this.draw = draw;
    this.selection = new RowSelection(noun);
    /** @type {Record<string, string> | undefined} */
    this.query = undefined;
    this.cursors = [""]; // Where each page up to the current one begins.
    this.next = "";
    this.loads = 0;
    this.pollsToSkip = 0; // A page that takes several requests is polled less often.
    this.isLoading = false;
    this.isStale = false;
    $(`more-${noun}s`).addEventListener("click", () => this.turn([...this.cursors, this.next]));
    $(`back-${noun}s`).addEventListener("click", () => this.turn(this.cursors.slice(0, -1)));
    for (const event of ["acted", "changed"]) addEventListener(event, () => this.reload());
  }

  // It does not interrupt a load that the user has asked for.
  reload() {
    this.isStale = this.isLoading;
    if (!this.isLoading) this.load(this.cursors);
  }

  // The rows stay as they are while the user confirms an action on them.
  async poll() {
    if (!this.query || this.isLoading || dialog.open) return;
    if (this.pollsToSkip > 0) this.pollsToSkip--;
    else await this.load(this.cursors, true);
  }

  /** @param {Record<string, string> | undefined} query */
  search(query) {
    this.query = query;
    this.draw({ rows: [] }); // The buttons and rows of the former search must not stand below the new title.
    this.selection.reset();
    $(`${this.noun}-list`).hidden = $(`more-${this.noun}s`).hidden = $(`back-${this.noun}s`).hidden = true;
    show(`${this.noun}-list-note`, "Searching…");
    return this.load([""]);
  }

  /** @param {string[]} cursors */
  async turn(cursors) {
    await this.load(cursors);
    const section = $(`${this.noun}-list`).closest("section");
    section?.querySelector("h2")?.focus();
  }

  /**
   * The node bounds the cost of a request, so a page may take several. Null: a newer load has begun.
   * @param {string} after
   * @param {number} load
   * @returns {Promise<Page | null>}
   */
  async read(after, load) {
    /** @type {Map<string, Row>} */
    const rows = new Map();
    /** @type {Set<string>} */
    const problems = new Set();
    for (let requests = 1; ; requests++) {
      /** @type {Page} */
      const part = await get(this.path, { ...this.query, after }, AbortSignal.timeout(LIST_MS))
        .catch(() => ({ rows: [], is_unanswered: true, note: UNANSWERED }));
      if (load !== this.loads) return null;
      this.pollsToSkip = requests - 1;
      for (const each of part.rows) rows.set(each.link, each);
      for (const problem of part.problems ?? []) problems.add(problem);
      const isComplete = rows.size >= PAGE_ROWS || requests === PAGE_REQUESTS;
      if (!part.cursor || isComplete) return { ...part, rows: [...rows.values()], problems: [...problems] };
      after = part.cursor;
    }
  }

  /**
   * @param {string[]} cursors
   * @param {boolean} isPoll If a poll gets no answer, the rows and their selection stay on the page.
   */
  async load(cursors, isPoll = false) {
    const load = ++this.loads;
    this.isLoading = Boolean(this.query);
    const page = this.query && await this.read(cursors[cursors.length - 1], load);
    if (!page) return;
    this.isLoading = false;
    this.cursors = cursors;
    if (isPoll && page.is_unanswered) show(`${this.noun}-list-note`, marked("error", UNANSWERED));
    else this.fill(page);
    if (this.isStale) this.reload();
  }

  /** @param {Page} page */
  fill(page) {
    const count = page.rows.length, isShort = count < PAGE_ROWS, cursors = this.cursors;
    this.next = page.cursor ?? "";
    this.draw(page);
    this.selection.keep(page.rows);
    $(`${this.noun}-list`).hidden = count === 0;
    $(`more-${this.noun}s`).hidden = !page.cursor;
    $(`back-${this.noun}s`).hidden = cursors.length === 1;
    show(`more-${this.noun}s`, isShort ? "Search further" : "Next page");
    let note = count > 0 ? `${count} found` : "Nothing found";
    if (cursors.length > 1) note += ` on page ${cursors.length}`;
    if (page.cursor) note += isShort ? " so far" : ", and there may be more";
    show(`${this.noun}-list-note`, page.note ? marked("error", page.note) : note + ".");
  }
}

// The runs of one workflow or the jobs of one queue, with their form.
class ListView {
  /**
   * @param {string} path
   * @param {"run" | "job"} noun
   * @param {"workflow" | "queue"} owner
   * @param {(page: Page) => void} draw
   */
  constructor(path, noun, owner, draw) {
    this.noun = noun;
    this.owner = owner;
    this.view = `${owner}s`;
    this.name = "";
    /** @type {string | undefined} The filter in the address that the rows belong to. */
    this.filter = undefined;
    this.pager = new Pager(path, noun, page => {
      show(`${noun}-list-paused`, page.paused ?? "");
      showActions(`${noun}-list-actions`, page.actions);
      draw(page);
    });
    repeat(() => this.pager.poll(), POLL_MS);
    $(`${noun}-state`).addEventListener("change", () => this.search());
    $(`find-${noun}`).addEventListener("submit", event => {
      event.preventDefault();
      const input = field(`${noun}-id`);
      if (input.value) openDetails(String(new URLSearchParams({ name: this.name, [noun === "run" ? "id" : "job"]: input.value })), input);
      else this.search();
    });
  }

  search() {
    const fields = LIST_FIELDS.map(name => [name, field(`${this.noun}-${name}`).value]).filter(([, value]) => value);
    this.filter = undefined; // The same search reads the list again.
    navigate(`${this.view}?${new URLSearchParams([["name", this.name], ...fields])}`);
  }

  /**
   * Opens a list and clears the fields of the previous search, so that the rows match the count that the user has clicked.
   * @param {string} name
   * @param {string} state
   * @param {string} tenant
   */
  open(name, state, tenant = "") {
    this.name = name;
    for (const [id, value] of Object.entries({ state, tenant, prefix: "", id: "" })) field(`${this.noun}-${id}`).value = value;
    this.search();
  }

  /** @param {URLSearchParams} filter From the address. Without a name, the list is closed. */
  async follow(filter) {
    if (String(filter) === this.filter) return;
    const section = $(`of-${this.owner}`);
    const query = Object.fromEntries(LIST_FIELDS.map(name => [name, filter.get(name) ?? ""]));
    this.filter = String(filter);
    if (filter.get("name") !== this.name) field(`${this.noun}-id`).value = "";
    this.name = filter.get("name") ?? "";
    for (const name of LIST_FIELDS) field(`${this.noun}-${name}`).value = query[name];
    section.hidden = !this.name;
    if (!this.name) return this.pager.search(undefined);
    show(this.owner, `${this.noun === "run" ? "Runs" : "Jobs"} of ${this.name}`);
    if (!section.contains(document.activeElement)) $(this.owner).focus({ preventScroll: true });
    await this.pager.search({ ...query, name: this.name });
    if (document.activeElement === $(this.owner)) section.scrollIntoView({ block: "nearest" });
  }
}
