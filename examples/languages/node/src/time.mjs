// The clock, and the durations that several files share, in seconds.
export const SILENCE = 2; // A member that is silent for so long is left. It doubles with each round through the members.
export const POLL = 1; // The long poll for jobs is short, because a stop waits for its answer, which may hold leases.
export const WAIT_MAX = 20; // The API takes no longer `wait` or `timeout`.
export const TICK = 0.05; // The pause between two looks at the leases.

export const now = () => performance.now() / 1000;
