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

const ADDRESS_RECORD = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 30, 0, 4, 10, 96, 0, 1];

test.each([
  ["an address resolves a name", 0, 1, true],
  ["an empty response does not resolve a name", 0, 0, false],
  ["NXDOMAIN does not resolve a name, even after an alias", 3, 1, false],
])("%s", async (_, responseCode, answers, expected) => {
  let question = "";
  const server = await Bun.udpSocket({
    hostname: "127.0.0.1",
    socket: {
      data(socket, query, port, address) {
        question = query.subarray(12).toString("latin1");
        const header = [...query].toSpliced(2, 6, 0x85, responseCode, 0, 1, 0, answers);
        socket.send(Buffer.from([...header, ...(answers === 0 ? [] : ADDRESS_RECORD)]), port, address);
      },
    },
  });
  const probe = { server: "127.0.0.1", port: server.port, name: "kubernetes.default.svc.shop.", timeoutMs: 60_000 };
  expect(await realDnsProbe(probe)).toBe(expected);
  server.close();
  expect(question).toBe("\x0akubernetes\x07default\x03svc\x04shop\x00\x00\x01\x00\x01");
});
