/** Tests stopping containers against a fake containerd, which speaks gRPC on a Unix socket. */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http2";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ok } from "../../lib/core/result.ts";
import { createGrpcClient } from "../../lib/host/grpc.ts";
import { type FakeProgram, fakeHost } from "../../test/support/fake-host.ts";
import { createContainerRuntime } from "./cri.ts";
import { stopContainersMissingMount } from "./late-mount.ts";
import { type ProtobufField, type ProtobufMessage, decodeMessage, encodeMessage } from "./protobuf.ts";
import { releaseVolumes, stopContainers } from "./stop.ts";

interface FakeContainer {
  readonly id: string;
  readonly namespace?: string;
  readonly name?: string;
  readonly grace?: number;
  readonly preStop?: object;
  readonly mount?: readonly [hostPath: string, propagation: number];
}

const entry = (field: number, key: string, value: string): ProtobufField => [
  field,
  encodeMessage([1, `io.kubernetes.${key}`], [2, value]),
];

const encodeContainer = ({ id, namespace = "shop", name = "main", grace, preStop }: FakeContainer): Uint8Array =>
  encodeMessage(
    [1, id],
    [2, `sandbox-${id}`],
    [7, 1_798_000_000_000_000_000],
    entry(8, "pod.namespace", namespace),
    entry(8, "pod.name", id),
    entry(8, "pod.uid", `uid-${id}`),
    entry(8, "container.name", name),
    entry(9, "container.ports", '[{"name":"admin","containerPort":9000}]'),
    ...(grace === undefined ? [] : [entry(9, "pod.terminationGracePeriod", String(grace))]),
    ...(preStop === undefined ? [] : [entry(9, "container.preStopHandler", JSON.stringify(preStop))]),
  );

const KUBELET = "/var/lib/k0s/kubelet";
const STAGING = `${KUBELET}/plugins/kubernetes.io/csi/rbd.csi.ceph.com/1f/globalmount`;
const volumeOf = (id: string, plugin = "csi"): string =>
  `${KUBELET}/pods/uid-${id}/volumes/kubernetes.io~${plugin}/pv/mount`;
const mountLine = (point: string, device = "43:0", type = "ext4"): string =>
  `812 31 ${device} / ${point} rw,relatime shared:402 - ${type} /dev/source rw\n`;

interface FakeNode {
  readonly containers: readonly FakeContainer[];
  /** The lines of the mount table. Without them, the table cannot be read. */
  readonly mounts?: readonly string[];
  /** The mount point whose flush takes until its time limit. */
  readonly hanging?: string;
}

/** Returns the calls in order, and the reported lines. The container `broken` fails its exec and cannot be stopped. */
async function run(action: typeof stopContainers, { containers, mounts, hanging }: FakeNode) {
  const running = new Map(containers.map((container) => [container.id, container]));
  const [calls, lines]: [string[], string[]] = [[], []];
  const respond = (method: string, request: ProtobufMessage): Uint8Array | undefined => {
    if (method === "ListContainers")
      return encodeMessage(...[...running.values()].map((one): ProtobufField => [1, encodeContainer(one)]));
    if (method === "PodSandboxStatus") return encodeMessage([1, encodeMessage([5, encodeMessage([1, "fd00::7"])])]);
    const id = request.text(1);
    if (method === "ContainerStatus") {
      const [path, propagation] = running.get(id)?.mount ?? ["", 0];
      return encodeMessage([1, encodeMessage([14, encodeMessage([2, path], [5, propagation])])]);
    }
    if (method === "ExecSync") {
      calls.push(`exec ${id} ${request.text(2)} within ${request.number(3)}`);
      return encodeMessage([3, id === "broken" ? 1 : 0]);
    }
    calls.push(`stop ${id} within ${request.number(2)}`);
    if (id === "broken") return undefined;
    running.delete(id);
    return encodeMessage();
  };
  const server = createServer((request, response) => {
    const chunks: Buffer[] = [];
    request.on("data", (chunk: Buffer) => chunks.push(chunk));
    request.on("end", () => {
      const body = respond(request.url.split("/").at(-1) ?? "", decodeMessage(Buffer.concat(chunks).subarray(5)));
      response.addTrailers(
        body === undefined ? { "grpc-status": "2", "grpc-message": "no shim" } : { "grpc-status": "0" },
      );
      const prefix = Buffer.alloc(5);
      prefix.writeUInt32BE(body?.length ?? 0, 1);
      response.end(Buffer.concat([prefix, body ?? Buffer.alloc(0)]));
    });
  });
  const directory = mkdtempSync(join(tmpdir(), "corium-cri-"));
  const socket = join(directory, "containerd.sock");
  await new Promise<void>((resolve) => server.listen(socket, resolve));
  const record: FakeProgram = async ({ argv, timeoutMs = Infinity }, { clock }) => {
    calls.push(argv.join(" "));
    if (argv.at(-1) !== hanging) return "";
    // The other volumes finish before the fake clock jumps.
    await new Promise(setImmediate);
    await clock.sleep(timeoutMs);
    return { exitCode: null, timedOut: true, durationMs: timeoutMs };
  };
  const host = fakeHost({
    files: mounts === undefined ? {} : { "/proc/self/mountinfo": mounts.join("") },
    programs: { sync: record, umount: record },
    http: async ({ url, headers }) => {
      calls.push(`get ${url} ${JSON.stringify(headers)}`);
      return ok({ status: 200, body: new Uint8Array(), url });
    },
  });
  try {
    const runtime = createContainerRuntime(createGrpcClient(socket));
    return { result: await action({ runtime, host, report: (line) => lines.push(line) }), calls, lines };
  } finally {
    server.close();
    rmSync(directory, { recursive: true });
  }
}

async function stopAll(...containers: readonly FakeContainer[]): Promise<{ calls: string[]; lines: string[] }> {
  const { result, ...recorded } = await run(stopContainers, { containers, mounts: [] });
  expect(result).toEqual(ok(undefined));
  return recorded;
}

test("encodes the wire format of Protocol Buffers", () =>
  expect([...encodeMessage([1, 300], [2, "hi"])]).toEqual([0x08, 0xac, 0x02, 0x12, 2, 0x68, 0x69]));

test("does not wait for k0s's konnectivity agent, which ignores its first SIGTERM", async () => {
  const agent = { name: "konnectivity-agent", grace: 30 };
  const { calls } = await stopAll(
    { ...agent, id: "konnectivity-agent-x7k2p", namespace: "kube-system" },
    { ...agent, id: "konnectivity-agent-of-a-tenant" },
  );
  expect(calls).toEqual(["stop konnectivity-agent-of-a-tenant within 30", "stop konnectivity-agent-x7k2p within 2"]);
});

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
    host: fakeHost(),
    report: () => undefined,
  });
  expect(stopped).toMatchObject({ error: { message: "failed to list the containers", cause: { code: "refused" } } });
});

const OSD = { id: "osd", namespace: "rook-ceph" };
const unmounting = (...points: readonly string[]): string[] =>
  points.flatMap((point) => [`sync --file-system ${point}`, `umount ${point}`]);

test.each(["csi", "nfs", "iscsi"])(
  "stops the pod of a %s volume and unmounts the volume before other pods stop",
  async (plugin) => {
    const points = [STAGING, volumeOf("db", plugin), `${KUBELET}/pods/uid-db/volume-subpaths/pv/main/0`];
    const { calls, result } = await run(stopContainers, {
      containers: [OSD, { id: "db", namespace: "monitoring-system" }],
      mounts: points.map((point) => mountLine(point)),
    });
    expect(calls).toEqual(["stop db within 30", ...unmounting(...points.toReversed()), "stop osd within 30"]);
    expect(result.ok).toBe(true);
  },
);

test("a release flushes a raw block volume, and leaves pods with only local volumes or secrets running", async () => {
  const device = `${KUBELET}/plugins/kubernetes.io/csi/volumeDevices/publish/pv/uid-vm`;
  const { calls } = await run(releaseVolumes, {
    containers: [OSD, { id: "vm" }],
    mounts: [
      mountLine(device, "0:5", "devtmpfs"),
      mountLine(volumeOf("osd"), "0:77", "tmpfs"),
      mountLine(volumeOf("osd", "local-volume")),
      mountLine(`${KUBELET}/pods/uid-osd/volume-subpaths/config/main/0`),
    ],
  });
  expect(calls).toEqual(["stop vm within 30", `sync ${device}`]);
});

test("gives up on a hanging volume at the time limit, and still handles the other volumes and pods", async () => {
  const hanging = volumeOf("dead");
  const { calls, result } = await run(stopContainers, {
    containers: [OSD],
    mounts: [mountLine(STAGING), mountLine(hanging), mountLine(volumeOf("db"), "43:32")],
    hanging,
  });
  expect(calls).toEqual([`sync --file-system ${hanging}`, ...unmounting(volumeOf("db")), "stop osd within 30"]);
  const details = [`failed to flush ${hanging}: timed out after 60 s`, `failed to flush ${STAGING}: timed out`];
  expect(result).toMatchObject({ error: { details } });
});

test.each([
  [100, 200],
  [300, 30],
])("after %d s for pods with volumes, the other workloads get %d s", async (seconds, left) => {
  const containers = [
    { id: "db", grace: 900, preStop: { sleep: { seconds } } },
    { id: "web", grace: 900 },
  ];
  const { calls } = await run(stopContainers, { containers, mounts: [mountLine(volumeOf("db"))] });
  expect(calls.at(-1)).toBe(`stop web within ${left}`);
});

test("a release fails if a pod does not stop, but flushes its volume", async () => {
  const point = volumeOf("broken");
  const { calls, result } = await run(releaseVolumes, { containers: [{ id: "broken" }], mounts: [mountLine(point)] });
  expect([result.ok, calls.slice(1)]).toEqual([false, unmounting(point)]);
});

test("fails if the mount table cannot be read, but still gives pods their grace period", async () => {
  const { calls, result } = await run(stopContainers, { containers: [OSD] });
  expect([result.ok, calls]).toEqual([false, ["stop osd within 30"]]);
});

test("after a late mount, stops only the containers that cannot see it", async () => {
  const local = volumeOf("local", "local-volume");
  const { calls } = await run((ports) => stopContainersMissingMount(ports, "/srv/my data"), {
    containers: [
      { id: "exact", mount: ["/srv/my data/", 0] },
      { id: "parent", mount: ["/srv", 0] },
      { id: "local", mount: [local, 0] },
      { id: "propagated", mount: ["/", 1] },
      { id: "sibling", mount: ["/srv/my", 0] },
      { id: "unrelated" },
    ],
    mounts: [mountLine("/srv/my", "8:1"), mountLine("/srv/my\\040data"), mountLine(local)],
  });
  expect(calls.toSorted()).toEqual(["exact", "local", "parent"].map((id) => `stop ${id} within 30`));
});
