/** Tests stopping containers against a fake containerd, which speaks gRPC on a Unix socket. */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http2";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { createGrpcClient } from "../../lib/host/grpc.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createContainerRuntime } from "./cri.ts";
import { type ProtobufField, type ProtobufMessage, decodeMessage, encodeMessage } from "./protobuf.ts";
import { stopContainers } from "./stop.ts";

interface FakeContainer {
  readonly id: string;
  readonly namespace?: string;
  readonly grace?: number;
  readonly preStop?: object;
}

const entry = (field: number, key: string, value: string): ProtobufField => [
  field,
  encodeMessage([1, `io.kubernetes.${key}`], [2, value]),
];

const encodeContainer = ({ id, namespace = "shop", grace, preStop }: FakeContainer): Uint8Array =>
  encodeMessage(
    [1, id],
    [2, `sandbox-${id}`],
    [7, 1_798_000_000_000_000_000],
    entry(8, "pod.namespace", namespace),
    entry(8, "pod.name", id),
    entry(8, "container.name", "main"),
    entry(9, "container.ports", '[{"name":"admin","containerPort":9000}]'),
    ...(grace === undefined ? [] : [entry(9, "pod.terminationGracePeriod", String(grace))]),
    ...(preStop === undefined ? [] : [entry(9, "container.preStopHandler", JSON.stringify(preStop))]),
  );

/** Returns the calls in order, and the reported lines. The container `broken` fails its exec and cannot be stopped. */
async function stopAll(...containers: readonly FakeContainer[]): Promise<{ calls: string[]; lines: string[] }> {
  const [calls, lines]: [string[], string[]] = [[], []];
  const respond = (method: string, request: ProtobufMessage): Uint8Array | undefined => {
    if (method === "ListContainers")
      return encodeMessage(...containers.map((one): ProtobufField => [1, encodeContainer(one)]));
    if (method === "PodSandboxStatus") return encodeMessage([1, encodeMessage([5, encodeMessage([1, "fd00::7"])])]);
    const id = request.text(1);
    if (method === "ExecSync") {
      calls.push(`exec ${id} ${request.text(2)} within ${request.number(3)}`);
      return encodeMessage([3, id === "broken" ? 1 : 0]);
    }
    calls.push(`stop ${id} within ${request.number(2)}`);
    return id === "broken" ? undefined : encodeMessage();
  };
  const server = createServer((request, response) => {
    const chunks: Buffer[] = [];
    request.on("data", (chunk: Buffer) => chunks.push(chunk));
    request.on("end", () => {
      const body = respond(request.url.split("/").at(-1) ?? "", decodeMessage(Buffer.concat(chunks).subarray(5)));
      response.addTrailers(
        body === undefined ? { "grpc-status": "2", "grpc-message": "no shim" } : { "grpc-status": "0" },
      );
      response.end(Buffer.concat([Buffer.alloc(5), body ?? Buffer.alloc(0)]));
    });
  });
  const directory = mkdtempSync(join(tmpdir(), "corium-cri-"));
  const socket = join(directory, "containerd.sock");
  await new Promise<void>((resolve) => server.listen(socket, resolve));
  try {
    const stopped = await stopContainers({
      runtime: createContainerRuntime(createGrpcClient(socket)),
      clock: fakeHost().clock,
      http: async ({ url, headers }) => {
        calls.push(`get ${url} ${JSON.stringify(headers)}`);
        return ok({ status: 200, body: new Uint8Array(), url });
      },
      report: (line) => lines.push(line),
    });
    expect(stopped).toEqual(ok(undefined));
    return { calls, lines };
  } finally {
    server.close();
    rmSync(directory, { recursive: true });
  }
}

test("encodes the wire format of Protocol Buffers", () =>
  expect([...encodeMessage([1, 300], [2, "hi"])]).toEqual([0x08, 0xac, 0x02, 0x12, 2, 0x68, 0x69]));

test("gives each container its pod's grace period up to a limit, and stops system pods last", async () => {
  const { calls, lines } = await stopAll(
    { id: "dns", namespace: "kube-system", grace: 90 },
    { id: "db", grace: 1800 },
    { id: "web", grace: 45 },
    { id: "plain" },
  );
  expect(calls.slice(0, 3).toSorted()).toEqual(["stop db within 300", "stop plain within 30", "stop web within 45"]);
  expect(calls.slice(3)).toEqual(["stop dns within 60"]);
  expect(lines).toContain("shop/db/main: its grace period of 1800 s is limited to 300 s");
});

test.each([
  [{ exec: { command: ["sh", "-c", "drain"] } }, ["exec web drain within 30", "stop web within 30"]],
  [{ sleep: { seconds: 10 } }, ["stop web within 20"]],
  [{ sleep: { seconds: 99 } }, ["stop web within 2"]],
  [
    { httpGet: { port: "admin", path: "quit", scheme: "HTTPS", httpHeaders: [{ name: "A", value: "b" }] } },
    ['get https://[fd00::7]:9000/quit {"A":"b"}', "stop web within 30"],
  ],
  [{ httpGet: { port: 80, host: "192.0.2.1" } }, ["get http://192.0.2.1:80/ {}", "stop web within 30"]],
])("runs the hook %j first, within the grace period", async (preStop, expected) =>
  expect((await stopAll({ id: "web", preStop })).calls).toEqual(expected),
);

test("reports a failed hook and a failed stop, and continues", async () => {
  const { calls, lines } = await stopAll(
    { id: "broken", preStop: { exec: { command: ["false"] } } },
    { id: "dns", namespace: "kube-system" },
  );
  expect(lines).toContain("shop/broken/main: the preStop hook failed: the command exited with status 1");
  expect(lines).toContain("shop/broken/main: failed to stop: runtime.v1.RuntimeService/StopContainer failed: no shim");
  expect(calls.at(-1)).toBe("stop dns within 30");
});

test("fails if containerd never responds", async () => {
  const stopped = await stopContainers({
    runtime: createContainerRuntime(createGrpcClient(join(import.meta.dir, "missing.sock"))),
    clock: fakeHost().clock,
    http: async () => fail("refused", "unused"),
    report: () => undefined,
  });
  expect(stopped).toMatchObject({ error: { message: "failed to list the containers", cause: { code: "refused" } } });
});
