// Programs that have a worker as their guest: hosts.mjs HOST. A job ends when the file in its body exists.
import { existsSync, writeSync } from "node:fs";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { isMainThread } from "node:worker_threads";
import { connect } from "holt";

const queue = connect().queue(process.env.QUEUE);
const drain = Number(process.env.DRAIN);
const say = (text) => writeSync(1, `${text}\n`);

async function handle(job) {
  say("began");
  while (!existsSync(job.body)) await sleep(10);
  return job.attempts;
}

// Like the package signal-exit, this ends the process only as the last listener.
function exitHook() {
  if (process.listenerCount("SIGTERM") === 1) process.off("SIGTERM", exitHook).kill(process.pid, "SIGTERM");
}

const HOSTS = {
  alone: () => queue.work(handle, { drain }),
  service() {
    createServer().listen(0, "127.0.0.1");
    HOSTS.alone();
  },
  exit_hook() {
    process.on("SIGTERM", exitHook);
    HOSTS.service();
  },
  async own_handler() {
    process.on("SIGTERM", () => say("own handler"));
    await HOSTS.alone().wait();
    await sleep(100);
    say("own end");
  },
  no_signals() {
    process.on("SIGTERM", () => say("own handler"));
    queue.work(handle, { signals: false });
  },
  computes: () => queue.work((job) => {
    say("began");
    while (!existsSync(job.body)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
    return job.attempts;
  }),
};

say("top level");
if (isMainThread) HOSTS[process.argv[2]]();
