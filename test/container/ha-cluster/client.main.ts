/** `client.main.ts ADDRESS PORT` opens five TCP connections a second. For each, in order, it prints + if it was accepted, or else -. */
import { connect } from "node:net";

const EVERY_MS = 200;
/** Linux sends a lost SYN again after a second, which would hide the loss. */
const TIMEOUT_MS = 900;
const [host = "", port = ""] = process.argv.slice(2);

function isAccepted(): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const socket = connect({ host, port: Number(port) }, () => resolve(true)).on("error", () => resolve(false));
  // If this process was kept waiting for the CPU, the second timer lets it see a connection that was accepted meanwhile.
  setTimeout(() => setTimeout(() => resolve(false), 10), TIMEOUT_MS);
  return promise.finally(() => socket.destroy());
}

let printed: Promise<unknown> = Promise.resolve();
setInterval(() => {
  const attempt = isAccepted();
  printed = printed.then(async () => process.stdout.write((await attempt) ? "+" : "-"));
}, EVERY_MS);
