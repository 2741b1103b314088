// What the programs of this folder share. libraries_conformance_spec.lua explains how they run. kit.py does the same.
import { text } from "node:stream/consumers";
import * as holt from "holt";

export const WAIT = 600;
export const { PREFIX } = process.env; // One word. The programs of all libraries share a cluster, so their objects need different names.

/** A client with one of the tokens of this topic. */
export const connect = (token, options) => holt.connect([], { token: process.env.SECRET + token, timeout: WAIT, ...options });

/** The result of a call, or the code of its error. */
export const attempt = (promise) => promise.catch((error) => (error instanceof holt.HoltError ? error.code : String(error)));

/** Returns when the leader has been killed. It is the member that each client asks first. */
export async function killMember() {
  console.error("awaits the kill");
  await text(process.stdin);
}

export async function run(main) {
  console.log(JSON.stringify(await main()));
}
