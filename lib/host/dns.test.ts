import { expect, test } from "bun:test";
import { realDnsProbe } from "./dns.ts";

test.each([
  ["a refusal counts as a response", [0x81, 5], 60_000, true],
  ["an echo of the query is no response", [1, 0], 20, false],
])("%s", async (_, flags, timeoutMs, expected) => {
  const server = await Bun.udpSocket({
    hostname: "127.0.0.1",
    socket: {
      data: (socket, query, port, address) =>
        void socket.send(Buffer.from([...query].toSpliced(2, 2, ...flags)), port, address),
    },
  });
  const { port } = server;
  expect(await realDnsProbe({ server: "127.0.0.1", port, timeoutMs })).toBe(expected);
  server.close();
  expect(await realDnsProbe({ server: "127.0.0.1", port, timeoutMs: 20 })).toBe(false);
});
