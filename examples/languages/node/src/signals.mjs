// SIGTERM and SIGINT stop the workers. The program's own listeners run once, and see the process as it is without holt.
//
// - Without such a listener, the process exits when the workers have stopped.
// - An exit hook removes itself and sends the signal again. That signal is held back until the workers have stopped.
// - A later signal is not caught.

const SIGNALS = /** @type {const} */ (["SIGTERM", "SIGINT"]);
const ECHO = 0.5; // A signal that comes again so soon is the same one, sent to the process and to its group.

/** @typedef {{ close(): Promise<void> }} Closable */

/**
 * Copies of the library in one process share this. Each would otherwise take the other for the program, and leave the exit to it.
 * @type {{ workers: Set<Closable>, listener: (signal: NodeJS.Signals) => void }}
 */
const signalState = (/** @type {any} */ (globalThis)[Symbol.for("holt.signals")] ??= { workers: new Set(), listener: onSignal });

function stopListening() {
  for (const signal of SIGNALS) process.off(signal, signalState.listener);
}

/** For a moment, catch the signal whenever nothing else does. @param {NodeJS.Signals} signal @param {() => void} onEcho */
function catchEcho(signal, onEcho) {
  const guard = () => {
    if (process.listenerCount(signal) === 0) process.on(signal, onEcho);
  };
  const release = () => process.off("removeListener", guard).off(signal, onEcho);
  process.on("removeListener", guard);
  guard();
  setTimeout(() => setImmediate(release), ECHO * 1000).unref(); // The loop first reads a signal that is pending.
  return release;
}

/**
 * For a moment, report each signal that the program sends to itself. Node does not tell a listener who the sender is.
 * @param {() => void} onSent
 */
function watchOwnSignals(onSent) {
  const kill = process.kill;
  /** @type {typeof kill} */
  const watched = (pid, signal) => {
    if ([process.pid, -process.pid, 0].includes(pid)) onSent();
    return kill.call(process, pid, signal);
  };
  const restore = () => {
    if (process.kill === watched) process.kill = kill;
  };
  process.kill = watched;
  setTimeout(() => setImmediate(restore), ECHO * 1000).unref();
}

/** @param {NodeJS.Signals} signal */
function onSignal(signal) {
  stopListening();
  const isAlone = process.listenerCount(signal) === 0;
  const stopped = Promise.all([...signalState.workers].map((worker) => worker.close()));
  // A listener of `process.once` is gone while it shuts the program down, and an echo must not cut that short.
  const hasOnce = process.rawListeners(signal).some((listener) => "listener" in listener);
  let ignoresEcho = isAlone || hasOnce;
  if (hasOnce) watchOwnSignals(() => (ignoresEcho = false));
  const release = catchEcho(signal, async () => {
    if (ignoresEcho) return;
    await stopped;
    release();
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal);
  });
  if (isAlone) stopped.then(() => setImmediate(() => process.exit()));
}

/** @param {Closable} worker @returns {() => void} Call it when the worker has stopped. */
export function stopAtSignals(worker) {
  const { workers, listener } = signalState;
  workers.add(worker);
  for (const signal of SIGNALS) {
    if (!process.listeners(signal).includes(listener)) process.prependListener(signal, listener);
  }
  return () => {
    workers.delete(worker);
    if (workers.size === 0) stopListening();
  };
}
