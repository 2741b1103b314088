// The buttons of actions, and their confirmation. An action is a request to the API with a bearer token.
// The API takes no cookie and no password that the browser adds by itself, so a page of another origin cannot send one.
// The token is only in a variable of this script: the script's own pages share the origin, and could read the browser's storage.
/* global $, counted, field, get, make, marked, show, targetOf */
/* exported showActions */
const ACTION_MS = 30000, OUTCOME_MS = 10000, PROGRESS_MS = 250;
const MAY_BE_DONE = "It may have been done all the same: go back, and check the state before you try again.";

/**
 * @typedef {object} Action See pages/actions.lua.
 * @property {string} label
 * @property {string} verb
 * @property {string} object
 * @property {string} effect
 * @property {string} done
 * @property {string} path
 * @property {Record<string, unknown>} body
 * @property {"cancel" | "signal" | "pause" | "skip"} [form]
 * @property {boolean} [is_risky]
 * @property {string} [signal]
 * @property {string[]} [steps]
 * @property {string} [next]
 * @property {{ queue: string, count: number }} [letters] The dead letters that it retries together.
 */

/** @typedef {{ status: number, answer: Record<string, any> }} Reply The status is 0 if the node has not answered. */

/**
 * @typedef {object} Confirmation
 * @property {string} title
 * @property {string} label
 * @property {Content[]} effect
 * @property {Action[]} actions
 * @property {(replies: Map<Action, Reply>) => void} conclude An action without a reply was not sent.
 */

const dialog = /** @type {HTMLDialogElement} */ ($("confirm"));

/** @type {Map<string, Action[]>} By the id of the element that has their buttons. */
const offered = new Map();

/** @type {Confirmation & { signalId: string, isSending: boolean } | undefined} A refresh does not change what is being confirmed. */
let pending;
let token = "", outcomeTimer = 0;

/** @param {Action} action */
const keyOf = action => `${action.label} ${action.object}`;

/** @param {Action} action */
const isSkip = action => action.verb.startsWith("Skip");

/** @param {Action} action The ways to let a run or job go on stand together, before the other actions. */
const isRetryOrSkip = action => action.verb === "Retry" || isSkip(action);

/** @type {(action: Action, all: Action[]) => string} Where a skip is offered too, neither choice is recommended. */
function styleOf(action, all) {
  if (action.is_risky) return "risky";
  return action.verb === "Retry" && !all.some(isSkip) ? "solid" : "";
}

/** @param {string} text */
const capitalized = text => text[0].toUpperCase() + text.slice(1);

const randomId = () => crypto.getRandomValues(new Uint32Array(4)).join("-");

/**
 * @param {string} id
 * @param {Action[]} actions
 */
function showActions(id, actions = []) {
  offered.set(id, actions);
  const ordered = [...actions.filter(isRetryOrSkip), ...actions.filter(action => !isRetryOrSkip(action))];
  show(id, ...ordered.map(action => make("button", { "data-action": keyOf(action), class: styleOf(action, actions) }, action.label)));
}

/** @type {(level: string, text: string) => void} */
function showOutcome(level, text) {
  show("outcome", marked(level, text));
  clearTimeout(outcomeTimer);
  outcomeTimer = setTimeout(() => show("outcome"), OUTCOME_MS);
}

/**
 * A hidden field is also disabled, so that it is not required.
 * @param {Element} fieldset
 * @param {boolean} isShown
 */
function showFields(fieldset, isShown) {
  for (const attribute of ["hidden", "disabled"]) fieldset.toggleAttribute(attribute, !isShown);
}

/** @param {string} secret */
function keepToken(secret) {
  token = secret;
  field("token").value = "";
  $("forget").hidden = !token;
  showFields($("of-token"), !token);
}

/** @param {Confirmation} confirmation */
function askToConfirm(confirmation) {
  const action = confirmation.actions.find(each => each.form) ?? confirmation.actions[0];
  pending = { ...confirmation, signalId: randomId(), isSending: false };
  /** @type {HTMLFormElement} */ ($("action")).reset();
  for (const fieldset of dialog.querySelectorAll("[data-form]")) showFields(fieldset, fieldset.getAttribute("data-form") === action.form);
  field("signal").value = action.signal ?? "";
  show("skip", ...(action.steps ?? []).map(name => make("option", { value: name }, name)));
  field("skip").value = String(action.body.skip ?? "");
  show("question", `${confirmation.title}?`);
  show("effect", ...confirmation.effect);
  show("progress");
  show("refusal");
  show("confirmed", confirmation.label);
  $("confirmed").classList.toggle("risky", Boolean(action.is_risky));
  $("confirmed").ariaDisabled = "false";
  dialog.showModal();
  const first = /** @type {HTMLElement | null} */ (dialog.querySelector("fieldset:enabled :is(input, select)"));
  (first ?? $("back")).focus(); // A key that is held down must not confirm.
}

/**
 * Throws a SyntaxError if the value of a signal is not JSON.
 * @param {Action} action
 * @param {string} signalId A signal that is sent again after a lost answer arrives once.
 */
function bodyOf(action, signalId) {
  const body = { ...action.body };
  if (action.form === "cancel") Object.assign(body, { reason: field("reason").value || undefined, force: field("force").checked });
  if (action.form === "pause") body.seconds = Number(field("seconds").value) || undefined;
  if (action.form === "skip") body.skip = field("skip").value;
  if (action.form !== "signal") return JSON.stringify(body);
  const text = JSON.stringify({ ...body, signal: field("signal").value, signal_id: signalId }), value = field("value").value.trim();
  if (!value) return text;
  JSON.parse(value);
  return `${text.slice(0, -1)},"value":${value}}`; // The value goes as it was typed, because JavaScript rounds large integers.
}

/**
 * @param {string} path
 * @param {string} body
 * @param {string} secret
 * @returns {Promise<Reply>}
 */
async function post(path, body, secret) {
  const url = location.origin + location.pathname.replace(/\/dashboard$/, "") + path;
  // Without Holt-Audit, a signal would count as the traffic of a program, and get no audit line.
  const headers = { "Authorization": `Bearer ${secret}`, "Content-Type": "application/json", "Holt-Audit": "1" };
  try {
    const response = await fetch(url, { method: "POST", headers, body, redirect: "error", signal: AbortSignal.timeout(ACTION_MS) });
    return { status: response.status, answer: await response.json() };
  } catch {
    return { status: 0, answer: {} };
  }
}

/** @param {Reply} reply */
function refusalText({ status, answer }) {
  const reason = capitalized(`${answer.error ?? `status ${status}`}.`);
  if (status === 0) return `The node has not answered. ${MAY_BE_DONE}`;
  if (status === 401) return "The node does not know this token. Enter one from its file of API tokens.";
  if (status === 403) return `${reason} Nothing was changed. Use a token with this permission, or ask for the rule to be added.`;
  if (answer.code === "unknown" || answer.may_have_run) return `${reason} ${MAY_BE_DONE}`;
  if (answer.code === "not_found") return `${reason} Go back to see its current state.`;
  if (status >= 500) return `${reason} Try again in a moment, or at the dashboard of another node.`;
  return reason;
}

/** @param {Reply["answer"]} answer */
function unchangedText(answer) {
  if (answer.is_open === false) return "had already ended";
  return answer.is_new === false ? "is open already" : undefined;
}

/** @type {(letters: NonNullable<Action["letters"]>, count: number) => void} */
function showRetried(letters, count) {
  const text = `Retried ${counted(count, "dead letter")} of queue '${letters.queue}'.`;
  if (count >= letters.count) return showOutcome("good", text);
  showOutcome("warning", `${text} The others have expired or were removed, or belong to workflow runs that are open.`);
}

/**
 * While dead letters are being retried, show how many are left. A job that dies again counts again.
 * @param {NonNullable<typeof pending>} confirmation
 */
async function followProgress(confirmation) {
  const letters = confirmation.actions[0].letters;
  if (!letters) return;
  for (let left = letters.count; confirmation.isSending && pending === confirmation;) {
    show("progress", make("progress", { max: letters.count, value: Math.max(0, letters.count - left) }),
      `Retrying. Dead letters left: ${left} of ${letters.count}.`);
    await new Promise(resolve => setTimeout(resolve, PROGRESS_MS));
    const page = await get("dead", { name: letters.queue }).catch(() => ({}));
    left = page.count ?? left;
  }
}

/** @type {(action: Action) => Confirmation} */
const confirmationOf = action => ({
  title: `${action.verb} ${action.object}`,
  label: action.label,
  effect: [action.effect],
  actions: [action],
  conclude(replies) {
    const unchanged = unchangedText(replies.get(action)?.answer ?? {});
    if (unchanged) return showOutcome("warning", `${capitalized(action.object)} ${unchanged}. Nothing was changed.`);
    if (action.letters) return showRetried(action.letters, replies.get(action)?.answer.count);
    showOutcome("good", `${capitalized(action.object)} ${action.done}.`);
    dispatchEvent(new CustomEvent("succeeded", { detail: action }));
  },
});

/**
 * Sends the actions in order. It stops at a failure that the others would have too, and when the user goes back.
 * @param {Confirmation} confirmation
 * @param {string[]} bodies
 * @param {string} secret
 */
async function postAll(confirmation, bodies, secret) {
  /** @type {Map<Action, Reply>} */
  const replies = new Map();
  for (const [i, action] of confirmation.actions.entries()) {
    const reply = await post(action.path, bodies[i], secret);
    replies.set(action, reply);
    if ([0, 401].includes(reply.status) || reply.status >= 500) break;
    if (!dialog.open || pending !== confirmation) break;
  }
  return replies;
}

async function confirmAction() {
  const own = pending, secret = token || field("token").value.trim();
  if (!own || own.isSending) return;
  if (!/^[\w.~+/=-]+$/.test(secret)) return show("refusal", "Enter only the token, without its name and its rules.");
  let bodies;
  try {
    bodies = own.actions.map(action => bodyOf(action, own.signalId));
  } catch {
    return show("refusal", 'The value is not JSON. Put a text in quotes, as in "yes", or write an object, as in {"amount": 5}.');
  }
  own.isSending = true;
  $("confirmed").ariaDisabled = "true";
  show("refusal");
  dispatchEvent(new Event("acting"));
  followProgress(own);
  const replies = await postAll(own, bodies, secret);
  const [reply] = replies.values();
  const isShown = dialog.open && pending === own;
  const refusals = [...replies.values()].filter(each => each.status === 401 || each.status === 403);
  const lacksPermission = refusals.length === replies.size;
  const needsReport = own.actions.length > 1 && !lacksPermission;
  own.isSending = false;
  if (pending === own) show("progress");
  keepToken(refusals.length > 0 ? "" : secret);
  if (reply.status === 200 || needsReport) {
    if (isShown) dialog.close();
    own.conclude(replies);
    dispatchEvent(new Event("acted"));
  } else if (isShown) {
    $("confirmed").ariaDisabled = "false";
    show("refusal", refusalText(reply));
    $(lacksPermission ? "token" : "confirmed").focus();
  } else {
    showOutcome("error", `${own.title}: ${refusalText(reply)}`);
  }
}

document.addEventListener("click", event => {
  const button = targetOf(event);
  const action = offered.get(button.parentElement?.id ?? "")?.find(each => keyOf(each) === button.dataset.action);
  if (action) askToConfirm(confirmationOf(action));
});
$("action").addEventListener("submit", event => {
  event.preventDefault();
  confirmAction();
});
for (const id of ["signal", "value"]) $(id).addEventListener("input", () => pending && (pending.signalId = randomId()));
$("back").addEventListener("click", () => dialog.close());
$("forget").addEventListener("click", () => keepToken(""));
dialog.addEventListener("close", () => field("token").value = "");
