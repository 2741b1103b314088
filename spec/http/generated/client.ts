// A client on the types that openapi-typescript makes of a node's document. It prints what it was answered, as JSON.
//
//   node client.js TOKEN URL OTHER_URL
import createClient from "openapi-fetch";
import type { components, paths } from "./api.js";

declare const process: { argv: string[] };

const [token, ...urls] = process.argv.slice(2);
const [one, other] = urls.map((baseUrl) => createClient<paths>({ baseUrl, headers: { Authorization: `Bearer ${token}` } }));

type Result<T> = { data?: T; error?: components["schemas"]["Error"]; response: Response };

async function ok<T>(request: Promise<Result<T>>): Promise<T> {
  const { data, error } = await request;
  if (data === undefined) throw new Error(error?.error);
  return data;
}

async function refusal<T>(request: Promise<Result<T>>) {
  const { error, response } = await request;
  return { status: response.status, code: error?.code, text: error?.error };
}

async function maps() {
  const entry = "/v1/maps/{name}/entries/{key}";
  const path = { name: "conf", key: "app/é ?#%" };
  const first = await one.PUT(entry, { params: { path, header: { "If-None-Match": "*" } }, body: { value: { sizes: [1, 2] } } });
  const header = { "If-Match": first.response.headers.get("ETag") ?? "" };
  const read = await ok(other.GET(entry, { params: { path, query: { stale: false } } }));
  const second = await ok(other.PUT(entry, { params: { path, header }, body: { value: "second" } }));
  const outdated = await refusal(one.DELETE(entry, { params: { path, header } }));
  await ok(one.PUT(entry, { params: { path: { name: "conf", key: "zone" } }, body: { value: 1, ttl: 600 } }));
  const page = await ok(one.GET("/v1/maps/{name}/entries", { params: { path: { name: "conf" }, query: { prefix: "app/", limit: 5 } } }));

  const params = { path: { name: "conf" }, header: { "Last-Event-ID": read.revision } };
  const changes = (await ok(other.GET("/v1/maps/{name}/changes", { params, parseAs: "stream" })))!.getReader();
  let text = "";
  while (!text.includes('"second"')) text += new TextDecoder().decode((await changes.read()).value ?? fail("the watch has ended"));
  await changes.cancel();

  return {
    read: read.value,
    rises: second.revision! > read.revision,
    outdated: outdated.status,
    listed: page.entries.map(({ key, value }) => [key, value]),
    changed: JSON.parse(text.match(/^data: (.*"second".*)/m)![1]).type,
  };
}

async function jobs() {
  const params = { path: { name: "mail" } };
  const once = { ...params, header: { "Idempotency-Key": "first put" } };
  const body = { jobs: [{ body: { to: "ann" }, id: "a" }, { body: { to: "bob" }, priority: -1 }] };
  for (const member of [one, other]) await ok(member.POST("/v1/queues/{name}/jobs", { params: once, body }));
  const { jobs } = await ok(other.POST("/v1/queues/{name}/reserve", { params, body: { count: 10, wait: 20, visibility: 600 } }));
  const [ann, bob] = jobs.map((job) => ({ leases: [job.lease] }));
  await ok(one.POST("/v1/queues/{name}/extend", { params, body: { ...ann, visibility: 900 } }));
  await ok(one.POST("/v1/queues/{name}/ack", { params, body: ann }));
  await ok(one.POST("/v1/queues/{name}/nack", { params, body: { ...bob, error: "no such box", delay: 0 } }));
  const [again] = (await ok(one.POST("/v1/queues/{name}/reserve", { params, body: { wait: 20 } }))).jobs;
  const { lost } = await ok(other.POST("/v1/queues/{name}/ack", { params, body: { leases: [again.lease, ...bob.leases] } }));
  return {
    bodies: jobs.map((job) => job.body),
    again: [again.body, again.attempts, again.error],
    lost: lost.map((lease) => lease === bob.leases[0]),
    left: (await ok(one.POST("/v1/queues/{name}/reserve", { params }))).jobs.length,
  };
}

async function locks() {
  const params = { path: { name: "door" } };
  const first = await ok(one.POST("/v1/locks/{name}/acquire", { params, body: { ttl: 600 } }));
  const held = await refusal(other.POST("/v1/locks/{name}/acquire", { params }));
  await ok(other.POST("/v1/locks/{name}/extend", { params, body: { lease: first.lease, ttl: 900 } }));
  await ok(other.POST("/v1/locks/{name}/release", { params, body: { lease: first.lease } }));
  const second = await ok(other.POST("/v1/locks/{name}/acquire", { params, body: { wait: 20 } }));
  const late = await refusal(one.POST("/v1/locks/{name}/release", { params, body: { lease: first.lease } }));
  return { held: [held.status, held.code], rises: second.fence > first.fence, late: [late.status, late.code] };
}

// What the node refuses as malformed, the types refuse too: the compiler fails at a mark that has no error under it.
async function errors() {
  const params = { path: { name: "mail" } };
  return {
    // @ts-expect-error
    type: await refusal(one.POST("/v1/queues/{name}/reserve", { params, body: { count: "two" } })),
    // @ts-expect-error
    missing: await refusal(one.POST("/v1/queues/{name}/jobs", { params, body: { jobs: [{ id: "b" }] } })),
    absent: await refusal(one.GET("/v1/maps/{name}/entries/{key}", { params: { path: { name: "conf", key: "none" } } })),
    right: await refusal(one.POST("/v1/locks/{name}/acquire", { params: { path: { name: "vault" } } })),
    token: await refusal(createClient<paths>({ baseUrl: urls[0] }).POST("/v1/queues/{name}/reserve", { params })),
  };
}

function fail(text: string): never {
  throw new Error(text);
}

console.log(JSON.stringify({ maps: await maps(), jobs: await jobs(), locks: await locks(), errors: await errors() }));
