// The library of holt for Node. Do not edit: scripts/node-library.mjs generates this file from the folder src.
export class HoltError extends Error {
    /**
     * @param {string} code One of holt's error codes, or "failed" for a job or run.
     * @param {string} message
     * @param {number} status That of HTTP, or 0 if no member has refused the request.
     */
    constructor(code: string, message: string, status?: number);
    code: string;
    status: number;
    /** True if a member has said that the handler of a call has run, or can still run, or that an expired job may have run. */
    mayHaveRun: boolean;
    /** @type {"expired" | undefined} Set if a job has failed because it expired. */
    reason: "expired" | undefined;
    /** @type {string | undefined} With the code "full": the queue whose option max_jobs has refused the write. */
    fullQueue: string | undefined;
}
export type GoesOn = (error: HoltError, haveAllFailed: boolean) => boolean;
export type Access = {
    urls: string[];
    token?: string;
    ca?: string;
    timeout: number;
};
/** An emitter that the members' script has opened with `api = true`. For any other, a call throws "not_found". */
export class Emitter {
    /** @param {Client} client @param {string} name */
    constructor(client: Client, name: string);
    client: Client;
    name: string;
    /**
     * Publish an event at most once, and wait for its subscribers. Those that fail or do not respond are in the result.
     * @param {string} event @param {...unknown} values @returns {Promise<Published>}
     */
    publish(event: string, ...values: unknown[]): Promise<Published>;
    /** The subscriptions to one event, or to all. @param {string} [event] @returns {Promise<Subscriber[]>} */
    subscribers(event?: string): Promise<Subscriber[]>;
}
export type NodeFailure = {
    node: string;
    code: string;
    error: string;
    may_have_run: boolean;
};
export type Published = {
    handled: string[];
    silent: NodeFailure[];
    failed: NodeFailure[];
};
export type Subscriber = {
    event: string;
    node: string;
    meta?: any;
};
/**
 * `job` is the job's id.
 */
export type LogDetails = {
    queue?: string;
    job?: string;
    error?: unknown;
};
export type Log = (message: string, details: LogDetails) => void;
export class Queue {
    /** @param {Client} client @param {string} name @param {QueueOptions} [options] */
    constructor(client: Client, name: string, options?: QueueOptions);
    client: Client;
    name: string;
    /**
     * Put a job, and return its id once the cluster has the job. An `id` that the queue has, or remembers, is not put again.
     * @param {unknown} body @param {PutOptions} [options] @param {...never} surplus @returns {Promise<string>}
     */
    put(body: unknown, options?: PutOptions, ...surplus: never[]): Promise<string>;
    /**
     * Put up to 1,000 jobs, all or none. Each has `body`, and the options of `put`. Its receipt says whether it was a duplicate.
     * @param {readonly NewJob[]} jobs @returns {Promise<Receipt[]>}
     */
    putMany(jobs: readonly NewJob[]): Promise<Receipt[]>;
    /**
     * What the job's handler has returned. Throws "failed" for a job that has failed, "timeout" after `wait`, or "not_found".
     * @param {Id} id @param {{ wait?: number }} options @returns {Promise<any>}
     */
    result(id: Id, options?: {
        wait?: number;
    }): Promise<any>;
    /** How many jobs are in each state, of the queue or of one tenant. @param {{ tenant?: Id }} [options] @returns {Promise<JobCounts>} */
    counts(options?: {
        tenant?: Id;
    }): Promise<JobCounts>;
    /** A job in any state, or its dead letter. Null: it is done, or there is none. @param {Id} id @returns {Promise<JobInfo | null>} */
    get(id: Id): Promise<JobInfo | null>;
    /**
     * 100 or `limit` jobs, at most 1,000; dead ones only if `state` asks for them. Give its `cursor` as `after` for the next page.
     * @param {{ state?: JobState | "failing", tenant?: Id, prefix?: string, after?: string, limit?: number }} [options]
     * @returns {Promise<{ jobs: JobInfo[], has_more: boolean, cursor?: string }>}
     */
    page(options?: {
        state?: JobState | "failing";
        tenant?: Id;
        prefix?: string;
        after?: string;
        limit?: number;
    }): Promise<{
        jobs: JobInfo[];
        has_more: boolean;
        cursor?: string;
    }>;
    /** Remove a job in any state, or its dead letter. False: there is no such job. @param {Id} id @returns {Promise<boolean>} */
    cancel(id: Id): Promise<boolean>;
    /** End the delay or backoff of a job. False: there is no such job, or it has no delay. @param {Id} id @returns {Promise<boolean>} */
    promote(id: Id): Promise<boolean>;
    /** Put one dead letter back. Returns 1, or 0 if there is no such letter. @param {Id} id @returns {Promise<number>} */
    retry(id: Id): Promise<number>;
    /**
     * Put back the dead letters that came from this queue, or that it holds. Returns how many.
     * @param {never} [options] @returns {Promise<number>}
     */
    retryAll(options?: never): Promise<number>;
    /**
     * Stop all workers from taking jobs, or those of one tenant, for `seconds` or until `resume`.
     * @param {{ seconds?: number, tenant?: Id }} [options]
     */
    pause(options?: {
        seconds?: number;
        tenant?: Id;
    }): Promise<void>;
    /** End the pause of the queue, or that of one tenant. @param {{ tenant?: Id }} [options] */
    resume(options?: {
        tenant?: Id;
    }): Promise<void>;
    /** The options that are stored with the queue. @returns {Promise<QueueOptions>} */
    options(): Promise<QueueOptions>;
    /** Change stored options, as an operator does. False removes one, and those that are not named stay. @param {QueueChanges} changes */
    configure(changes: QueueChanges): Promise<void>;
    /**
     * Run `handler` for each job. It returns the job's result; if it throws, the job is tried again.
     * @param {(job: Job) => unknown} handler @param {WorkOptions} options
     */
    work(handler: (job: Job) => unknown, options?: WorkOptions): Worker;
}
export type PutOptions = {
    id?: Id;
    key?: Id;
    tenant?: Id;
    priority?: number;
    delay?: number;
    at?: Time;
    expires?: number;
    expires_at?: Time;
    remember?: number;
};
export type NewJob = PutOptions & {
    body: unknown;
};
export type Receipt = {
    id: string;
    is_duplicate: boolean;
};
export type JobState = "ready" | "leased" | "delayed" | "waiting" | "dead";
export type JobInfo = {
    id: string;
    number: number;
    queue: string;
    state: JobState;
    body: any;
    priority: number;
    attempts: number;
    key?: string;
    tenant?: string;
    age?: number;
    delay?: number;
    at?: number;
    expires_at?: number;
    lease?: number;
    holder?: string;
    error?: string;
    traceback?: string;
    trace_id?: string;
    history?: {
        started: number;
        duration: number;
        node?: string;
        worker?: string;
        error?: string;
    }[];
};
/**
 * Those of a tenant have only the required fields, `resumes_in` and `is_queue_paused`.
 */
export type JobCounts = {
    ready: number;
    leased: number;
    delayed: number;
    waiting: number;
    dead: number;
    failing: number;
    is_paused: boolean;
    name?: string;
    failures?: number;
    finished?: number;
    waits?: {
        count: number;
        seconds: number;
    };
    runs?: {
        count: number;
        seconds: number;
    };
    oldest?: number;
    unattended?: number;
    idle_workers?: number;
    max_jobs?: number;
    refusals?: number;
    last_error?: string;
    resumes_in?: number;
    paused_tenants?: string[];
    paused_tenant_count?: number;
    is_queue_paused?: boolean;
};
export type WorkOptions = {
    /**
     * Handlers at a time. Default: 1.
     */
    workers?: number | undefined;
    /**
     * The seconds that a stop gives them. Default: 5.
     */
    drain?: number | undefined;
    /**
     * It replaces the queue's option.
     */
    visibility?: number | undefined;
    /**
     * It replaces the queue's option.
     */
    timeout?: number | undefined;
    /**
     * It shows as a job's holder.
     */
    name?: string | undefined;
    /**
     * False leaves SIGTERM and SIGINT to the program, which calls `close` itself.
     */
    signals?: boolean | undefined;
};
/**
 * An integer stands for its digits.
 */
export type Id = string | number | bigint;
/**
 * A number is seconds since 1970.
 */
export type Time = number | Date;
export type QueueOptions = {
    visibility?: number;
    timeout?: number;
    attempts?: number;
    backoff?: number | {
        min?: number;
        max?: number;
    };
    dead?: string;
    rate?: number;
    concurrency?: number;
    max_jobs?: number;
    remember?: number;
    keep?: number;
    per_tenant?: {
        workers?: number;
        rate?: number;
    };
};
/**
 * False removes an option.
 */
export type QueueChanges = { [Name in keyof QueueOptions]: QueueOptions[Name] | false; };
/** Runs the handler for the jobs that its keeper sends, and sends their outcomes back. */
export class Worker {
    /** @param {(job: Job) => unknown} handler @param {Settings} settings @param {boolean} textKeys @param {Log} log */
    constructor(handler: (job: Job) => unknown, settings: Settings, textKeys: boolean, log: Log);
    /** Take no more jobs, give the handlers `drain` seconds, and give the other jobs back without spending an attempt. */
    close(): Promise<void>;
    /** Wait until the worker has stopped. Throws the error that has stopped it, such as a refused token or hung handlers. */
    wait(): Promise<void>;
}
/**
 * What a handler gets.
 * @template [Body=any]
 */
export class Job<Body = any> {
    /** @param {Reserved} fields */
    constructor(fields: Reserved);
    id: string;
    uniqueKey: string;
    /** @type {Body} */
    body: Body;
    key: string | undefined;
    tenant: string | undefined;
    attempts: number;
    fence: number;
    error: string | undefined;
    /** It throws, so that no request goes out without a key. @deprecated Use `uniqueKey`. @returns {never} */
    get idempotencyKey(): never;
    /** It aborts when the job has been taken from the handler, whose outcome then means nothing. @returns {AbortSignal} */
    get signal(): AbortSignal;
    /** When the handler has ended, the job waits so long and comes again. No attempt is spent. @param {number} seconds */
    snooze(seconds: number): void;
    /**
     * When the handler has ended, this attempt has failed. The next one, if any is left, comes after `delay` seconds or the queue's backoff.
     * @param {{ error?: unknown, delay?: number }} [options]
     */
    nack(options?: {
        error?: unknown;
        delay?: number;
    }): void;
    /** When the handler has ended, the job becomes a dead letter, whatever attempts it has left. @param {unknown} why */
    fail(why: unknown): void;
}
export type Reserved = {
    lease: string;
    id: string;
    body: any;
    key?: string;
    tenant?: string;
    attempts: number;
    fence: number;
    error?: string;
    idempotency_key?: string;
    unique_key: string;
    traceparent?: string;
    tracestate?: string;
};
/**
 * `declaration` is the body of that request.
 */
export type Settings = {
    access: Access;
    queue: string;
    path: string;
    workers: number;
    drain: number;
    visibility?: number;
    timeout?: number;
    name: string;
    signals: boolean;
    declaration?: string;
};
/**
 * Values by key, the same on all members. A map that does not exist yet is empty.
 * @template [Value=any]
 */
export class SharedMap<Value = any> {
    /** @param {Client} client @param {string} name */
    constructor(client: Client, name: string);
    client: Client;
    name: string;
    /** The value of a key, or null. @param {MapKey} key @returns {Promise<Value | null>} */
    get(key: MapKey): Promise<Value | null>;
    /** The value of a key with its revision, or null. @param {MapKey} key @returns {Promise<MapEntry<Value> | null>} */
    entry(key: MapKey): Promise<MapEntry<Value> | null>;
    /**
     * Set the value of a key, and return its new revision. With `revision`, throws "contended" unless the entry still has it.
     * @param {MapKey} key @param {Value} value @param {{ ttl?: number, revision?: number }} [options] @returns {Promise<number>}
     */
    set(key: MapKey, value: Value, options?: {
        ttl?: number;
        revision?: number;
    }): Promise<number>;
    /**
     * Set a key that is absent. False: the map has this key.
     * @param {MapKey} key @param {Value} value @param {{ ttl?: number }} [options] @returns {Promise<boolean>}
     */
    insert(key: MapKey, value: Value, options?: {
        ttl?: number;
    }): Promise<boolean>;
    /**
     * Remove a key. False: it was absent. With `revision`, throws "contended" unless the entry still has it.
     * @param {MapKey} key @param {{ revision?: number }} [options] @returns {Promise<boolean>}
     */
    remove(key: MapKey, options?: {
        revision?: number;
    }): Promise<boolean>;
    /**
     * A snapshot of entries in the order of their keys, by default 100. For the next page, pass the last key as `after`.
     * @param {{ prefix?: MapKey, after?: MapKey, limit?: number }} [options] @returns {Promise<MapPage<Value>>}
     */
    page(options?: {
        prefix?: MapKey;
        after?: MapKey;
        limit?: number;
    }): Promise<MapPage<Value>>;
}
export type MapKey = string | Uint8Array;
export type MapEntry<Value = any> = {
    key: MapKey;
    value: Value;
    revision: number;
};
export type MapPage<Value = any> = {
    entries: MapEntry<Value>[];
    has_more: boolean;
    revision: number;
};
/** The runs of a workflow, whose function is written in Lua. A call for an unknown run throws "not_found", except `get`. */
export class Workflow {
    /** @param {Client} client @param {string} name */
    constructor(client: Client, name: string);
    client: Client;
    name: string;
    /**
     * Start a run, whose idempotency keys derive from `key_seed` if it is given. False: a run with this id is open or kept.
     * @param {Id} id @param {unknown} [input]
     * @param {Omit<PutOptions, "id" | "expires" | "expires_at" | "remember"> & { key_seed?: string }} [options]
     * @returns {Promise<boolean>}
     */
    start(id: Id, input?: unknown, options?: Omit<PutOptions, "id" | "expires" | "expires_at" | "remember"> & {
        key_seed?: string;
    }): Promise<boolean>;
    /**
     * Put a signal into the inbox of a run, unless one of its last 100 signals had this `signal_id`. False: the run has ended.
     * @param {Id} id @param {string} name @param {unknown} [value] @param {{ signal_id?: Id }} [options] @returns {Promise<boolean>}
     */
    signal(id: Id, name: string, value?: unknown, options?: {
        signal_id?: Id;
    }): Promise<boolean>;
    /**
     * Have a run undo its steps and end; with `force` it ends at once. False: it has ended before.
     * @param {Id} id @param {{ reason?: string, force?: boolean }} [options] @returns {Promise<boolean>}
     */
    cancel(id: Id, options?: {
        reason?: string;
        force?: boolean;
    }): Promise<boolean>;
    /**
     * Let a stuck run go on; without an id, all of them. Returns how many. Throws "not_found" for a run that is not stuck.
     * @param {Id} [id] @param {{ skip?: string }} [options] @returns {Promise<number>}
     */
    retry(id?: Id, options?: {
        skip?: string;
    }): Promise<number>;
    /**
     * Let the stuck or failing runs go on now; with `skip`, those that have this record, which the code lacks. Returns how many.
     * @param {{ tenant?: Id, state?: "stuck" | "failing", skip?: string }} [options] @returns {Promise<number>}
     */
    retryAll(options?: {
        tenant?: Id;
        state?: "stuck" | "failing";
        skip?: string;
    }): Promise<number>;
    /**
     * Cancel the open runs of a tenant, or in a state; the state "open" selects all. Returns how many.
     * @param {{ tenant?: Id, state?: string, reason?: string, force?: boolean }} options @returns {Promise<number>}
     */
    cancelAll(options?: {
        tenant?: Id;
        state?: string;
        reason?: string;
        force?: boolean;
    }): Promise<number>;
    /**
     * Run an ended run again, with its input and with new idempotency keys. False: it is open.
     * @param {Id} id @returns {Promise<boolean>}
     */
    rerun(id: Id): Promise<boolean>;
    /**
     * Delete an ended run, with its children and what its jobs have left. False: no such run was kept. Throws "locked" while any is open.
     * @param {Id} id @returns {Promise<boolean>}
     */
    delete(id: Id): Promise<boolean>;
    /**
     * What the run has returned. Throws "failed", "canceled", "stuck", or "timeout" after `wait`.
     * @param {Id} id @param {{ wait?: number }} [options] @returns {Promise<any>}
     */
    result(id: Id, options?: {
        wait?: number;
    }): Promise<any>;
    /** A run with its steps, or null. @param {Id} id @returns {Promise<Run | null>} */
    get(id: Id): Promise<Run | null>;
    /**
     * All open runs, or those of one state and tenant; at most `count`. `prefix` selects by id, `since` and `before` by the end.
     * @param {{ state?: RunState | "failing" | "ended", tenant?: Id, prefix?: string, since?: Time, before?: Time,
     *   count?: number }} [options] @returns {Promise<RunSummary[]>}
     */
    runs(options?: {
        state?: RunState | "failing" | "ended";
        tenant?: Id;
        prefix?: string;
        since?: Time;
        before?: Time;
        count?: number;
    }): Promise<RunSummary[]>;
    /**
     * At most 1,000 runs of the same list. Give its `cursor` as `after` for the next page.
     * @param {{ state?: RunState | "failing" | "ended", tenant?: Id, prefix?: string, since?: Time, before?: Time,
     *   after?: string, count?: number }} [options]
     * @returns {Promise<{ runs: RunSummary[], has_more: boolean, cursor?: string }>}
     */
    page(options?: {
        state?: RunState | "failing" | "ended";
        tenant?: Id;
        prefix?: string;
        since?: Time;
        before?: Time;
        after?: string;
        count?: number;
    }): Promise<{
        runs: RunSummary[];
        has_more: boolean;
        cursor?: string;
    }>;
}
export type RunState = "running" | "waiting" | "stuck" | "done" | "failed" | "canceled";
export type RunCounts = {
    name: string;
    running: number;
    waiting: number;
    stuck: number;
    failing: number;
};
export type RunSummary = {
    id: string;
    state: RunState;
    tenant?: string;
    started: number;
    ended?: number;
    error?: string;
    canceled_by?: string;
};
export type RunStep = {
    name: string;
    kind: "step" | "txn" | "sleep" | "wait" | "child" | "job" | "each" | "deadline" | "undo";
    began: number;
    ended?: number;
    value?: any;
    counts?: {
        begun: number;
        done: number;
        failed: number;
        total?: number;
    };
    error?: string;
    due?: number;
    signals?: string[];
    signal?: string;
    target?: string;
    id?: string;
    attempts?: number;
    last_error?: string;
};
export type Run = RunSummary & {
    workflow: string;
    version?: number;
    input?: any;
    result?: any;
    attempts?: number;
    is_canceled?: boolean;
    held_by?: {
        kind: string;
        text: string;
        tenant?: string;
        step?: string;
        target?: string;
        id?: string;
    };
    key?: string;
    priority?: number;
    is_trimmed?: boolean;
    reruns?: number;
    trace_id?: string;
    attempted?: {
        name: string;
        kind: string;
        began: number;
        attempts: number;
        error?: string;
        version?: number;
        worker?: string;
    }[];
    timeline?: {
        state: string;
        step?: string;
        began: number;
        ended?: number;
        has_failed?: boolean;
    }[];
    parent?: {
        workflow: string;
        id: string;
    };
    inbox: {
        name: string;
        value?: any;
        at: number;
    }[];
    steps: RunStep[];
};
/** The members of one cluster. It connects when it is first used. */
export class Client {
    /** @param {string | string[]} urls Default: HOLT_URL, with commas between URLs. @param {ClientOptions} options */
    constructor(urls?: string | string[], options?: ClientOptions);
    set timeout(seconds: number);
    get timeout(): number;
    /**
     * The handle's first `put` or `work` stores those of the options that have changed in the program.
     * @param {string} name @param {QueueOptions} [options]
     */
    queue(name: string, options?: QueueOptions): Queue;
    /** @param {string} name @param {never} [options] */
    workflow(name: string, options?: never): Workflow;
    /** @template [Value=any] @param {string} name @param {never} [options] @returns {SharedMap<Value>} */
    map<Value = any>(name: string, options?: never): SharedMap<Value>;
    /** @param {string} name @param {never} [options] */
    emitter(name: string, options?: never): Emitter;
    /** The counts of each queue that the token may read. @returns {Promise<JobCounts[]>} */
    queues(): Promise<JobCounts[]>;
    /** The open runs of each workflow that the token may read. @returns {Promise<RunCounts[]>} */
    workflows(): Promise<RunCounts[]>;
    /**
     * Any operation of the API, by its path below /v1. The request goes from member to member until one answers.
     * @param {string} method
     * @param {string} path
     * @param {Record<string, any> | string} fields They may be JSON text.
     * @param {{ once?: boolean, patience?: number, goesOn?: GoesOn }} options `once` gives a write an Idempotency-Key. Each member has
     *   `patience` seconds of silence, besides the time that the operation may take. `goesOn` is asked before each repeat.
     * @returns {Promise<any>}
     */
    request(method: string, path: string, fields?: Record<string, any> | string, { once, patience, goesOn }?: {
        once?: boolean;
        patience?: number;
        goesOn?: GoesOn;
    }): Promise<any>;
    /** Close the connections. Idle ones do not keep the process alive. */
    close(): void;
}
export function connect(urls?: string | string[], options?: ClientOptions): Client;
export type ClientOptions = {
    /**
     * Default: HOLT_TOKEN.
     */
    token?: string | undefined;
    /**
     * The PEM file of the authority. Default: HOLT_CA.
     */
    ca?: string | undefined;
    /**
     * How long a request is tried while no member answers. Default: 30.
     */
    timeout?: number | undefined;
    /**
     * A table with numbers or booleans as keys arrives as an object, not as a Map. Default: false.
     */
    textKeys?: boolean | undefined;
    /**
     * It gets the library's warnings. Default: the time and the message go to `console.error`.
     */
    log?: Log | undefined;
};
/**
 * Run a node with the API at a free port, and return it when it is ready. Throws "not_found", "failed" or "timeout".
 * @param {{ after(hook: () => Promise<void>): unknown } | null} [context] That of a test of node:test. The node ends with that test.
 * @param {NodeOptions} [options]
 * @returns {Promise<TestNode>}
 */
export function startNode(context?: {
    after(hook: () => Promise<void>): unknown;
} | null, options?: NodeOptions): Promise<TestNode>;
/** What `startNode` returns. */
export class TestNode {
    /** @param {string} program @param {string} [script] */
    constructor(program: string, script?: string);
    url: string;
    /** A client of this node. */
    get client(): Client;
    /** What the node has printed and logged so far. @returns {string} */
    output(): string;
    /** End the node, and delete its files. @returns {Promise<void>} */
    close(): Promise<void>;
}
export type NodeOptions = {
    /**
     * The path or file URL of a Lua script. Default: that of a bare member.
     */
    script?: string | {
        href: string;
    } | undefined;
    /**
     * Default: HOLT_PROGRAM, else `holt` in the PATH.
     */
    program?: string | undefined;
    /**
     * How long the node may take to become ready. Default: 30.
     */
    timeout?: number | undefined;
};
