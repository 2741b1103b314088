// One request at one member. Its time-out measures silence: each piece that leaves or arrives starts it again.
import http from "node:http";
import { urlToHttpOptions } from "node:url";
import { breakdown, refusal } from "./errors.mjs";
import { now } from "./time.mjs";
/** @import { Host } from "./hosts.mjs" */

const PIECE_BYTES = 64 * 1024;
const SLOW_LINK = 8 * 1024; // Bytes a second. Buffers hide the progress of a body that was written, so it gets the time of such a link.
const LATE_WAIT = 60; // Seconds of further silence after which no late answer is expected.

/** @typedef {{ leases: string[], visibility: number }} Arriving */
/** @typedef {{ answer: any, text: string, began: number }} Reply `began` is the time of its first byte. */
/**
 * @typedef {object} Outgoing
 * @property {string} method
 * @property {string} path
 * @property {Record<string, string>} headers
 * @property {string} [body]
 * @property {(reply: Reply) => void} [onLate] It gets an answer that comes after the time-out.
 * @property {(arriving: Arriving) => (isWhole: boolean) => void} [onArriving] It gets the leases with which a long answer begins.
 *   What it returns is called when the transfer has ended.
 */

/** @param {http.ClientRequest} request @param {Buffer} bytes @param {() => void} onProgress */
function upload(request, bytes, onProgress) {
  request.write(bytes.subarray(0, PIECE_BYTES), (error) => {
    if (error) return;
    onProgress();
    if (bytes.length > PIECE_BYTES) upload(request, bytes.subarray(PIECE_BYTES), onProgress);
    else request.end();
  });
}

/** @param {string} text @returns {any} Undefined if the text is not JSON. */
export function tryParse(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** @param {http.IncomingMessage} response @param {NonNullable<Outgoing["onArriving"]>} onArriving */
function readPreface(response, onArriving) {
  let head = "";
  response.on("data", function read(piece) {
    head += piece;
    if (!piece.includes("}")) return;
    response.off("data", read);
    const found = /^\{"arriving":(\{[^}]*\})/.exec(head);
    if (!found) return;
    const onEnd = onArriving(JSON.parse(found[1]));
    response.on("close", () => onEnd(response.complete));
  });
}

/**
 * @param {Host} host
 * @param {string} address
 * @param {Outgoing} outgoing
 * @param {{ silence: number, wait: number, stall: number }} limits A member that has the request gets `wait` seconds besides `silence`.
 *   A transfer that has begun gets up to `stall` seconds besides.
 * @returns {Promise<Reply>}
 */
export function exchange({ url, root, header, transport, agent }, address, outgoing, { silence, wait, stall }) {
  const { method, path, headers, body = "", onLate, onArriving } = outgoing;
  return new Promise((resolve, reject) => {
    const { port, auth } = root;
    const target = /^[\w/-]*$/.test(path) ? root.path + path : urlToHttpOptions(new URL(`${url}/v1${path}`)).path;
    const request = transport.request({ host: address, port, auth, path: target, method, headers: { Host: header, ...headers }, agent });
    const size = Buffer.byteLength(body);
    let isSent = false;
    let isLate = false;
    let due = now() + silence;
    let timer = lookAfter(silence);

    /** After a long computation the timer is due, but the answer may be there: the loop reads first. @param {number} seconds */
    function lookAfter(seconds) {
      return setTimeout(() => setImmediate(look), Math.min(seconds, silence) * 1000);
    }

    function look() {
      if (request.destroyed) return;
      if (now() >= due) {
        const error = new Error("timed out");
        fail(error);
        const mayComeLate = onLate && isSent;
        if (isLate || !mayComeLate) return void request.destroy(error);
        isLate = true;
        due = now() + LATE_WAIT;
      }
      timer = lookAfter(due - now());
    }

    /** @param {Error} error */
    function fail(error) {
      reject(breakdown(error, isSent));
    }

    function onSent() {
      isSent = true;
      due = now() + silence + wait + Math.min(stall, size / SLOW_LINK);
    }

    /** @param {http.IncomingMessage} response */
    function onResponse(response) {
      const began = now();
      let text = "";
      due = began + silence + stall;
      if (onArriving) readPreface(response, onArriving);
      response.setEncoding("utf8").on("error", fail).on("data", (piece) => {
        text += piece;
        due = now() + silence + stall;
      }).on("end", () => {
        const answer = tryParse(text);
        if (response.statusCode !== 200 || !answer) reject(refusal(response.statusCode ?? 0, answer));
        else if (isLate) onLate?.({ answer, text, began });
        else resolve({ answer, text, began });
        if (!request.writableEnded) request.destroy(); // The member has refused the body before its end.
      });
    }

    request.on("response", onResponse).on("error", fail).on("close", () => clearTimeout(timer));
    request.on("socket", (socket) => {
      if (request.reusedSocket || socket.bytesRead > 0) onSent();
      else socket.once(transport === http ? "connect" : "secureConnect", onSent);
    });
    if (size <= PIECE_BYTES) request.end(body);
    else upload(request.setHeader("Content-Length", size), Buffer.from(body), onSent);
  });
}
