// A real node for a test.
import { spawn } from "node:child_process";
import fs from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Client } from "./client.mjs";
import { checkOptions, HoltError } from "./errors.mjs";
import { tryParse } from "./exchange.mjs";
import { now, TICK } from "./time.mjs";

const BARE_SCRIPT = 'require("holt").node { cluster = { members = 1 } }\n';
const NODE_FLAGS = ["--http", "127.0.0.1:0", "--api", "--control", "none", "--log-level", "info"];

// The shell becomes the node. Its subshell waits for the end of a pipe from the test, which also comes when the test is killed.
const GUARD = `folder=$1; shift; exec 3<&0
(read -r _ <&3; kill -KILL $$; rm -rf "$folder"; kill -KILL 0) >/dev/null 2>&1 &
exec "$@" </dev/null 3<&-`;

/** @param {string} url @param {number} seconds @returns {Promise<string | undefined>} Why the node is not ready. */
function askReady(url, seconds) {
  return new Promise((resolve) => {
    const onError = (/** @type {Error} */ error) => resolve(`/ready does not answer: ${error.message}`);
    const request = http.get(`${url}/ready`, { agent: false, timeout: seconds * 1000 }, (response) => {
      let text = "";
      response.on("error", onError).on("data", (piece) => (text += piece)).on("end", () => {
        resolve(response.statusCode === 200 ? undefined : tryParse(text)?.reason ?? `/ready answers ${response.statusCode}`);
      });
    });
    request.on("error", onError).on("timeout", () => request.destroy(new Error("timed out")));
  });
}

/** What `startNode` returns. */
export class TestNode {
  url = "";
  #program;
  #folder = fs.mkdtempSync(`${tmpdir()}/holt-node-`);
  #log = fs.openSync(`${this.#folder}/log`, "a+");
  #process;
  #exit;
  /** @type {number | string | undefined} How the process has ended. */
  #status;
  /** @type {Client | undefined} */
  #client;
  /** @type {string | undefined} It is set when the log is closed. */
  #lastOutput;
  /** @type {Promise<void> | undefined} */
  #closing;

  /** @param {string} program @param {string} [script] */
  constructor(program, script) {
    this.#program = program;
    if (script === undefined) {
      script = `${this.#folder}/node.lua`;
      fs.writeFileSync(script, BARE_SCRIPT);
    }
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("HOLT_")); // These may name a real cluster.
    const env = { ...Object.fromEntries(inherited), HOLT_TEST_DATA: `${this.#folder}/data` };
    const words = ["-c", GUARD, "sh", this.#folder, program, "run", script, ...NODE_FLAGS];
    this.#process = spawn("/bin/sh", words, { stdio: ["pipe", this.#log, this.#log], env, detached: true });
    this.#process.unref();
    this.#exit = new Promise((resolve) => {
      this.#process.on("error", (error) => resolve((this.#status = error.message)));
      this.#process.on("exit", (code, signal) => resolve((this.#status = code ?? String(signal))));
    });
  }

  /** A client of this node. */
  get client() {
    return (this.#client ??= new Client(this.url));
  }

  /** What the node has printed and logged so far. @returns {string} */
  output() {
    if (this.#lastOutput !== undefined) return this.#lastOutput;
    const bytes = Buffer.alloc(fs.fstatSync(this.#log).size);
    return bytes.toString("utf8", 0, fs.readSync(this.#log, bytes, 0, bytes.length, 0));
  }

  /** End the node, and delete its files. @returns {Promise<void>} */
  close() {
    return (this.#closing ??= this.#end());
  }

  async #end() {
    this.#client?.close();
    this.#process.ref();
    if (this.#process.pid && this.#status === undefined) process.kill(-this.#process.pid, "SIGKILL");
    await this.#exit;
    this.#lastOutput = this.output();
    fs.closeSync(this.#log);
    fs.rmSync(this.#folder, { recursive: true, force: true });
  }

  /** @param {number} timeout */
  async _waitUntilReady(timeout) {
    for (const deadline = now() + timeout; ; await sleep(TICK * 1000)) {
      if (this.#status === 126 || this.#status === 127) { // The shell could not run the program.
        throw new HoltError("not_found", `cannot run '${this.#program}'; install holt, or name the program in HOLT_PROGRAM`);
      }
      if (this.#status !== undefined) {
        throw new HoltError("failed", `the node has ended with status ${this.#status} before it was ready:\n${this.output()}`);
      }
      this.url = /dashboard at (http:\S+)\/dashboard/.exec(this.output())?.[1] ?? "";
      const problem = this.url ? await askReady(this.url, Math.max(TICK, deadline - now())) : "its script has not called holt.node";
      if (!problem) return;
      if (now() >= deadline) throw new HoltError("timeout", `the node is not ready after ${timeout} s: ${problem}\n${this.output()}`);
    }
  }
}

/**
 * @typedef {object} NodeOptions
 * @property {string | { href: string }} [script] The path or file URL of a Lua script. Default: that of a bare member.
 * @property {string} [program] Default: HOLT_PROGRAM, else `holt` in the PATH.
 * @property {number} [timeout] How long the node may take to become ready. Default: 30.
 */

/**
 * Run a node with the API at a free port, and return it when it is ready. Throws "not_found", "failed" or "timeout".
 * @param {{ after(hook: () => Promise<void>): unknown } | null} [context] That of a test of node:test. The node ends with that test.
 * @param {NodeOptions} [options]
 * @returns {Promise<TestNode>}
 */
export async function startNode(context, options = {}) {
  if (context != null && typeof context.after !== "function") {
    throw new HoltError("invalid", "startNode() takes the context of a test, or null; the options come after it");
  }
  checkOptions(options, ["script", "program", "timeout"]);
  const { script, program = process.env.HOLT_PROGRAM || "holt", timeout = 30 } = options;
  if (!(timeout >= 0)) throw new HoltError("invalid", `\`timeout\` is a number of seconds, not '${timeout}'`);
  const node = new TestNode(program, typeof script === "object" ? fileURLToPath(script.href) : script);
  try {
    await node._waitUntilReady(timeout);
    context?.after(() => node.close());
  } catch (error) {
    await node.close();
    throw error;
  }
  return node;
}
