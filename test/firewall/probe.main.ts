/**
 * `probe.main.ts TARGET…` prints the targets that respond, as JSON. A target is `tcp ADDRESS PORT` or `udp ADDRESS PORT`.
 * A TCP reset counts as a response, so TCP needs no listener. `probe.main.ts --echo PORT…` serves the UDP probes.
 */
import { createSocket } from "node:dgram";
import { connect } from "node:net";

/** A dropped packet gets no response at all, so the probe has to give up. TCP retransmits twice in this time. */
const GIVE_UP_MS = 4_000;
const UDP_RETRY_MS = 500;

function probe(target: string): Promise<boolean> {
  const [protocol, host = "", port] = target.split(" ");
  const { promise, resolve } = Promise.withResolvers<boolean>();
  setTimeout(() => resolve(false), GIVE_UP_MS);
  if (protocol === "tcp") {
    connect({ host, port: Number(port) })
      .on("connect", () => resolve(true))
      .on("error", ({ code }: NodeJS.ErrnoException) => resolve(code === "ECONNREFUSED"));
  } else {
    const socket = createSocket(host.includes(":") ? "udp6" : "udp4").on("message", () => resolve(true));
    setInterval(() => socket.send("?", Number(port), host), UDP_RETRY_MS);
  }
  return promise;
}

const argv = process.argv.slice(2);
if (argv[0] === "--echo") {
  for (const port of argv.slice(1)) {
    const socket = createSocket("udp6").on("message", (text, from) => socket.send(text, from.port, from.address));
    socket.bind(Number(port));
  }
} else {
  const responses = await Promise.all(argv.map(probe));
  await Bun.write(Bun.stdout, JSON.stringify(argv.filter((_, at) => responses[at])));
  process.exit(0);
}
