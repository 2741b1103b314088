// The side of a worker that runs in a thread of its own, so that leases are renewed while a handler computes.
import { writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import threads from "node:worker_threads";
import { BATCH_MAX, Batches } from "./batches.mjs";
import { Declaration } from "./declaration.mjs";
import { HoltError, isTransient } from "./errors.mjs";
import { LostHandlers } from "./lost.mjs";
import { Members } from "./members.mjs";
import { ACK, failure, GIVE_BACK, notKept } from "./messages.mjs";
import { now, POLL, SILENCE, TICK } from "./time.mjs";
/** @import { Arriving, Reply } from "./exchange.mjs" */
/** @import { GoesOn } from "./members.mjs" */
/** @import { ErrorFields, FromKeeper, Settings, Step, ToKeeper } from "./messages.mjs" */

const WATCH_PAUSE = 0.2; // A job that has run so long is watched for a cancel; also the least time between two such polls.
const WATCH_WAIT = 5;
const WATCH_MAX = 10000;
const LEAVING = 10; // the most that a stop waits for the cluster, after `drain`
// Aborts a reserve when all members have failed, so that the worker declares the queue's options again before it takes a job.
const CONTACT_LOST = new Error("contact lost");

/**
 * @typedef {{ text: string, id: string, visibility: number, timeout?: number, began: number, renewed: number, due: number,
 *   isRenewing: boolean, hasResult?: boolean, lacksRoom?: boolean }} Lease
 */

/**
 * The lease stands for the job's id until the job has arrived.
 * @param {string} text @param {number} visibility @param {number} began @returns {Lease}
 */
function newLease(text, visibility, began) {
  return { text, id: text, visibility, timeout: undefined, began, renewed: began, due: Infinity, isRenewing: false, hasResult: false };
}

/** @param {Lease} lease @param {number} time */
const needsRenewal = (lease, time) => time >= lease.renewed + lease.visibility / 3 && !lease.isRenewing;

/** @param {HoltError} error @returns {ErrorFields} */
const fieldsOf = (error) => [error.code, error.message, error.status];

/** Reserves jobs for the idle handlers, renews their leases, and reports outcomes. A lease is `#held` until its outcome is decided. */
class Keeper {
  #settings;
  #port;
  #members;
  /** @type {Declaration | undefined} */
  #declaration;
  #outageCount = 0; // The count of `#members` when the options were last declared.
  #lost;
  #batches = new Batches();
  /** @type {Map<string, Lease>} */
  #held = new Map();
  /** @type {Map<string, Lease>} Of canceled jobs whose handlers still run. */
  #revoked = new Map();
  /** @type {Map<string, Lease>} Of jobs or acks that are on their way, which on a slow link may outlast a lease. */
  #inTransit = new Map();
  #watchAt = 0; // the earliest time of the next poll for cancels
  #running = 0; // handlers
  #reporting = 0; // outcomes that the cluster has not confirmed
  #cutAt = Infinity; // the end of `drain`, once the worker stops
  #isTaking = true;
  #isReserving = false; // One reserve is in flight at a time: a long poll, or that of an ack.
  /** @type {string | undefined} The lease whose ack is about to be sent with a reserve. */
  #reserveWith;
  #canAckReserve = true; // A member of 0.9.0 refuses that field.
  #isGathering = false; // The next reserve waits for a word from the handlers' thread.
  #isCutOff = false; // a warning has said that no member answers
  #hasDroppedResult = false; // A warning has said that a result was not kept.
  #wake = () => {};
  /** @type {HoltError | undefined} */
  #error;

  /** @param {Settings} settings @param {threads.MessagePort} port */
  constructor(settings, port) {
    this.#settings = settings;
    this.#port = port.on("message", (message) => this.#receive(message));
    this.#members = new Members(settings.access);
    if (settings.declaration) {
      this.#declaration = new Declaration(settings.path, settings.declaration, (warning) => this.#tell({ warning }));
    }
    this.#lost = new LostHandlers(settings.workers, settings.drain);
  }

  async run() {
    this.#take();
    while ((this.#isTaking || this.#held.size + this.#revoked.size > 0 || this.#reporting > 0) && now() < this.#cutAt + LEAVING) {
      for (const lease of this.#held.values()) this.#tend(lease);
      this.#tendLost();
      for (const lease of this.#inTransit.values()) if (needsRenewal(lease, now())) this.#renew(lease, now());
      if (now() >= this.#cutAt) for (const text of this.#revoked.keys()) this.#letGo(text);
      if (now() >= this.#cutAt) for (const text of this.#inTransit.keys()) this.#abandon(text);
      await sleep(TICK * 1000);
    }
    if (this.#reporting > 0) {
      this.#tell({ warning: `the cluster has not confirmed the end of ${this.#reporting} jobs; they come again when their leases end` });
    }
    this.#tell({ end: { error: this.#error && fieldsOf(this.#error) } });
    // The program's thread now ends this one, unless a handler blocks it. Then neither `log` nor the console can write anything.
    await sleep(LEAVING * 1000);
    if (this.#lost.isStalled(now())) {
      const why = `${this.#lost.describe()}, and the event loop is blocked; kill the process`;
      writeSync(2, `${new Date().toISOString()} holt: queue '${this.#settings.queue}': the worker has stopped, because ${why}\n`);
    }
  }

  /** @param {Lease} lease @param {string} text It follows the job's id. @param {HoltError} [error] */
  #warnOf(lease, text, error) {
    this.#tell({ warning: `job ${lease.id} ${text}`, job: lease.id, error: error && fieldsOf(error) });
  }

  /** @param {FromKeeper} message */
  #tell(message) {
    this.#port.postMessage(message);
  }

  /** @param {ToKeeper} message */
  #receive({ begun = "", ended = [], stop }) {
    this.#isGathering = false;
    const timed = this.#held.get(begun);
    if (timed?.timeout) timed.due = now() + timed.timeout;
    if (stop) this.#stop();
    for (const item of ended) {
      const [text, outcome] = typeof item === "string" ? [item, ACK] : item;
      const lease = this.#held.get(text);
      this.#running--;
      this.#lost.delete(text);
      if (lease && outcome.verb === "ack") this.#planReserve(text);
      if (lease) this.#end(lease, outcome);
      else this.#letGo(text);
    }
    this.#wake();
  }

  #stop() {
    this.#cutAt = Math.min(this.#cutAt, now() + this.#settings.drain);
  }

  /** How many jobs the next reserve asks for. */
  #room() {
    const { workers } = this.#settings;
    return Math.min(workers - this.#running, 2 * workers - this.#running - this.#reporting, BATCH_MAX);
  }

  /** An ack that waits for no other outcome takes the next reserve along, which saves a request for each job. @param {string} text */
  #planReserve(text) {
    if (!this.#canAckReserve || this.#isReserving || this.#reporting > 0) return;
    if (this.#declaration && (this.#declaration.isDue || this.#outageCount !== this.#members.outageCount)) return;
    this.#isReserving = true;
    this.#reserveWith = text;
  }

  /**
   * It makes one attempt, so that only `#take` deals with an outage. If it returns nothing, the ack is sent alone.
   * @param {string} path @param {string} fields Of the ack. @param {number} silence @returns {Promise<Reply | undefined>}
   */
  async #ackAndReserve(path, fields, silence) {
    const { visibility, name } = this.#settings;
    const count = this.#room();
    this.#reserveWith = undefined;
    try {
      if (count <= 0 || this.#cutAt < Infinity) return undefined;
      const body = `{${fields},"reserve":${JSON.stringify({ count, visibility, worker: name })}}`;
      const outgoing = { method: "POST", path, body, onLate: this.#giveBack, onArriving: this.#expect };
      const reply = await this.#members.send(outgoing, { silence, goesOn: () => false });
      if (reply.answer.jobs.length > 0) this.#admit(reply, this.#cutAt === Infinity);
      return reply;
    } catch (error) {
      if (!(error instanceof HoltError) || error.code === "fenced") throw error;
      if (error.message.includes("no field 'reserve'")) this.#canAckReserve = false;
      return undefined;
    } finally {
      this.#isReserving = false;
      this.#wake();
    }
  }

  async #take() {
    const { path, visibility, name } = this.#settings;
    while (this.#cutAt === Infinity) {
      const count = this.#room();
      if (count <= 0 || this.#isGathering || this.#isReserving) {
        await new Promise((resolve) => (this.#wake = () => resolve(undefined)));
        continue;
      }
      this.#isReserving = true;
      try {
        if (this.#declaration) await this.#declare(this.#declaration);
        const body = JSON.stringify({ count, wait: POLL, visibility, worker: name });
        const outgoing = { method: "POST", path: `${path}/reserve`, body, onLate: this.#giveBack, onArriving: this.#expect };
        const reply = await this.#members.send(outgoing, { wait: POLL, goesOn: this.#goesOn });
        this.#isCutOff = false;
        if (reply.answer.jobs.length > 0) this.#admit(reply, this.#cutAt === Infinity);
        else await sleep(10); // a member that stops or reloads ends each poll at once
      } catch (error) {
        if (error === CONTACT_LOST) continue;
        if (!(error instanceof HoltError)) throw error;
        if (this.#cutAt < Infinity) break;
        this.#tell({ warning: `no job is taken: ${error.message}`, error: fieldsOf(error) });
        if (isTransient(error) || error.code === "codec") continue; // one job's body
        this.#error = error;
        this.#stop();
      } finally {
        this.#isReserving = false;
      }
    }
    this.#isTaking = false;
  }

  /**
   * A member without a data directory forgets the queue's options at a restart, so they are sent again after each outage.
   * @param {Declaration} declaration
   */
  async #declare(declaration) {
    if (this.#outageCount !== this.#members.outageCount) declaration.renew();
    await declaration.store(this.#members, this.#goesOn);
    this.#outageCount = this.#members.outageCount;
  }

  /** @type {GoesOn} */
  #goesOn = (error, haveAllFailed) => {
    if (haveAllFailed && !this.#isCutOff) {
      this.#isCutOff = true;
      this.#tell({ warning: `the worker keeps trying: ${error.message}`, error: fieldsOf(error) });
      if (this.#declaration) throw CONTACT_LOST;
    }
    return this.#cutAt === Infinity;
  };

  /** Renew the leases of jobs that are still arriving. If the link breaks or the worker stops, give them back. @param {Arriving} arriving */
  #expect = ({ leases, visibility }) => {
    for (const text of leases) this.#inTransit.set(text, newLease(text, visibility, now()));
    return (/** @type {boolean} */ isWhole) => {
      if (!isWhole) leases.forEach((text) => this.#abandon(text));
    };
  };

  /** Give a job back if it is still arriving. @param {string} text */
  #abandon(text) {
    const lease = this.#inTransit.get(text);
    if (lease?.id !== text) return;
    this.#inTransit.delete(text);
    this.#report(lease, GIVE_BACK);
  }

  /** The jobs of a reserve that has timed out must not spend an attempt. @param {Reply} reply */
  #giveBack = (reply) => this.#admit(reply, false);

  /** The text of the answer passes between threads faster than its objects. @param {Reply} reply @param {boolean} isWanted */
  #admit({ answer, text: reserved, began }, isWanted) {
    const { jobs, visibility, keeps_results: hasResult } = answer;
    const timeout = this.#settings.timeout ?? answer.timeout;
    for (const { lease: text, id } of jobs) {
      const lease = this.#inTransit.get(text) ?? newLease(text, visibility, began);
      lease.id = id;
      lease.timeout = timeout;
      lease.hasResult = hasResult;
      this.#inTransit.delete(text);
      this.#held.set(text, lease);
      if (!isWanted) this.#end(lease, GIVE_BACK);
    }
    if (!isWanted) return;
    this.#running += jobs.length;
    // A few idle handlers wait for the many that may end at once. Otherwise two groups would take turns, and double the requests.
    const idle = this.#settings.workers - this.#running;
    this.#isGathering = idle > 0 && idle < jobs.length;
    this.#tell({ reserved, hasResult, isTimed: timeout !== undefined, wantsReply: this.#isGathering });
  }

  /** @param {Lease} lease */
  #tend(lease) {
    const time = now();
    if (time >= this.#cutAt) {
      this.#cancel(lease, GIVE_BACK, "is given back, because the worker stops");
    } else if (time >= lease.due) {
      const why = `did not end within ${lease.timeout} s (option 'timeout')`;
      this.#cancel(lease, failure("nack", `it ${why}`), why);
    } else if (time >= lease.renewed + lease.visibility) {
      this.#cancel(lease, GIVE_BACK, "has a lease that was not renewed in time; another worker may have the job, or it was canceled");
    } else if (needsRenewal(lease, time)) {
      this.#renew(lease, time);
    } else if (time >= Math.max(this.#watchAt, lease.began + WATCH_PAUSE)) {
      this.#watch();
    }
  }

  /** Nothing can end a handler from outside, so only a new process gets the places of hung handlers back. */
  #tendLost() {
    if (this.#cutAt < Infinity) return;
    if (this.#lost.isStalled(now())) {
      const why = `the worker has stopped, because ${this.#lost.describe()}; restart the process, and give the handler's calls a timeout`;
      this.#error = new HoltError("timeout", `queue '${this.#settings.queue}': ${why}`);
      this.#tell({ warning: why });
      this.#cutAt = now();
      this.#wake();
    } else if (this.#lost.takeWarning(now())) {
      this.#tell({ warning: this.#lost.describe() });
    }
  }

  /** One long poll. The cancel of any running job ends it, so a job that begins meanwhile needs no poll of its own. */
  async #watch() {
    this.#watchAt = Infinity;
    const path = `${this.#settings.path}/watch`;
    const fields = { leases: [...this.#held.keys()].slice(0, WATCH_MAX), wait: WATCH_WAIT };
    let pause = WATCH_PAUSE;
    try {
      const outgoing = { method: "POST", path, body: JSON.stringify(fields) };
      const { answer } = await this.#members.send(outgoing, { wait: WATCH_WAIT, goesOn: () => false });
      for (const text of answer.lost) this.#revoke(text);
    } catch (error) {
      if (!isTransient(error)) pause = WATCH_WAIT; // The token may lack the permission. The next renewal finds the cancel.
    }
    this.#watchAt = now() + pause;
  }

  /** The cluster has ended the lease. If its time is over too, `#tend` deals with it. @param {string} text */
  #revoke(text) {
    const lease = this.#held.get(text);
    if (!lease || now() >= lease.renewed + lease.visibility) return;
    this.#revoked.set(text, lease);
    this.#cancel(lease, undefined, "was canceled, or its lease has expired and it may run again");
  }

  /** A handler or `drain` has ended. For a canceled job the cluster refuses this step, and frees its key. @param {string} text */
  async #letGo(text) {
    const lease = this.#revoked.get(text);
    if (!lease) return;
    this.#revoked.delete(text);
    this.#reporting++;
    await this.#submit(lease, GIVE_BACK).catch(() => {}); // The key is also free when the lease expires.
    this.#reporting--;
    this.#wake();
  }

  /** @param {Lease} lease @param {number} asked */
  async #renew(lease, asked) {
    lease.isRenewing = true;
    const holds = await this.#submit(lease, { verb: "extend", fields: `"visibility":${lease.visibility}` }).catch(() => undefined);
    lease.isRenewing = false;
    if (holds) lease.renewed = asked;
    if (holds !== false) return;
    this.#inTransit.delete(lease.text);
    this.#revoke(lease.text);
  }

  /** @param {Lease} lease @param {Step | undefined} outcome @param {string} why */
  #cancel(lease, outcome, why) {
    if (!this.#held.has(lease.text)) return;
    this.#lost.add(lease, now());
    this.#tell({ canceled: lease.text, warning: `job ${lease.id} ${why}`, job: lease.id });
    this.#end(lease, outcome);
  }

  /** @param {Lease} lease @param {Step | undefined} outcome */
  #end(lease, outcome) {
    this.#held.delete(lease.text);
    if (outcome) this.#report(lease, outcome);
  }

  /** @param {Lease} lease @param {Step} outcome */
  async #report(lease, outcome) {
    this.#reporting++;
    if (outcome.resultField === "not_kept" && lease.hasResult && !this.#hasDroppedResult) {
      this.#hasDroppedResult = true;
      this.#warnOf(lease, `is done, but the result was not kept: ${JSON.parse(String(outcome.result))}`);
    }
    if (outcome.verb === "ack") this.#inTransit.set(lease.text, lease);
    try {
      const holds = await this.#submit(lease, outcome);
      this.#inTransit.delete(lease.text);
      const step = outcome === GIVE_BACK ? "job was given back" : outcome.verb;
      if (!holds) this.#warnOf(lease, `was canceled, or may run again: its lease had ended before the ${step}`);
    } catch (error) {
      if (!(error instanceof HoltError)) throw error;
      this.#inTransit.delete(lease.text);
      if (error.code === "full" && !lease.lacksRoom) {
        lease.lacksRoom = true;
        this.#warnOf(lease, `waits with its result: ${error.message}`, error);
      }
      const isRefused = [400, 413].includes(error.status);
      if (isTransient(error)) this.#report(lease, outcome);
      else if (error.status === 413 && outcome.traceback) { // The traceback has made the request too large.
        this.#report(lease, { ...outcome, traceback: undefined });
      } else if (isRefused && outcome.result && outcome.resultField !== "not_kept") {
        this.#report(lease, notKept(`the member has refused it: ${error.message}`));
      } else this.#warnOf(lease, `may run again: ${error.message}`, error);
    }
    this.#reporting--;
    this.#wake();
  }

  /**
   * The answer says whether the lease still held. A repeat does no harm, so these requests need no Idempotency-Key.
   * A result that waits for room gets requests of its own, so that it blocks no other outcome.
   * @param {Lease} lease @param {Step} step @returns {Promise<boolean>}
   */
  #submit({ text, visibility, lacksRoom }, { verb, fields = "", result, resultField = "results", traceback }) {
    if (traceback) fields += `,"traceback":${traceback}`;
    const isAlone = lacksRoom && verb === "ack";
    /** @type {GoesOn} */
    const goesOn = (error) => isAlone || verb !== "ack" || error.code !== "full";
    const key = isAlone ? text : verb + resultField + fields;
    return this.#batches.add(key, { text, result }, result ? Buffer.byteLength(result) : 0, async (items) => {
      const leases = items.map((item) => item.text);
      const results = items.some((item) => item.result) && `"${resultField}":[${items.map((item) => item.result ?? "null")}]`;
      const all = [`"leases":${JSON.stringify(leases)}`, fields, results].filter(Boolean).join(",");
      const path = `${this.#settings.path}/${verb}`;
      const silence = Math.min(SILENCE, visibility / 4);
      try {
        const hasReserve = verb === "ack" && leases[0] === this.#reserveWith;
        let reply = hasReserve ? await this.#ackAndReserve(path, all, silence) : undefined;
        reply ??= await this.#members.send({ method: "POST", path, body: `{${all}}` }, { silence, goesOn });
        const lost = new Set(reply.answer.lost);
        return leases.map((each) => !lost.has(each));
      } catch (error) {
        if (!(error instanceof HoltError) || error.code !== "fenced") throw error;
        return leases.map(() => false);
      }
    });
  }
}

if (threads.parentPort) new Keeper(threads.workerData, threads.parentPort).run();
