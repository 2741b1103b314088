// Prints two URLs: a link of 100 kB/s to the member at HOLT_URL, and a server that never answers.
import { once } from "node:events";
import net from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

const PIECE_BYTES = 10000;

async function trickle(from, to) {
  for await (const bytes of from) {
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      const piece = bytes.subarray(at, at + PIECE_BYTES);
      to.write(piece);
      await sleep(piece.length / 100);
    }
  }
  to.end();
}

async function listen(serve) {
  const server = net.createServer((socket) => serve(socket.on("error", () => {}))).listen(0, "127.0.0.1");
  await once(server, "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

console.log("slow", await listen((near) => {
  const far = net.connect(new URL(process.env.HOLT_URL).port, "127.0.0.1").on("error", () => {});
  trickle(near, far).catch(() => far.destroy());
  trickle(far, near).catch(() => near.destroy());
}));
console.log("silent", await listen((socket) => socket.resume()));
