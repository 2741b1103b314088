// Jobs, workflows, maps and emitters of a holt cluster, over its HTTP API. The manual is docs/use/languages.md. Times are seconds.
// After a change in this folder, run scripts/node-library.mjs, which writes holt.mjs, holt.cjs and their types.
export { Client, connect } from "./client.mjs";
export { Emitter } from "./emitter.mjs";
export { HoltError } from "./errors.mjs";
export { Job } from "./job.mjs";
export { Queue } from "./queue.mjs";
export { SharedMap } from "./shared-map.mjs";
export { startNode, TestNode } from "./testing.mjs";
export { Worker } from "./worker.mjs";
export { Workflow } from "./workflow.mjs";
