import { expect, test } from "bun:test";
import type { NodeAnswer } from "../../api/wire.ts";
import { formatPrometheusMetrics } from "./metrics.ts";

const node: NodeAnswer = {
  hostname: "n1",
  machineID: "m",
  macAddresses: [],
  certificates: [],
  bootstrapped: true,
  phase: "in-service",
  os: { name: "Corium", kernel: "6.12", booted: { version: "1.2.3", slot: "A" } },
  health: {
    verdict: "degraded",
    uptimeSeconds: 61,
    checks: [{ name: 'array "data"', ok: false, message: "1 of 2" }],
  },
  management: {},
  storage: {
    arrays: [{ name: "data", level: "raid1", state: "rebuilding", active: 1, expected: 2, progressPercent: 12.5 }],
    mounts: [
      { path: "/srv/a", source: "/dev/md0", filesystem: "ext4", mounted: true, sizeBytes: 10, availableBytes: 4 },
    ],
    volumes: [{ name: "vault", unlock: "tpm2", state: "locked" }],
  },
  overlay: [
    {
      name: "wg0",
      up: true,
      addresses: [],
      peers: [
        { publicKey: "K=", lastHandshake: "2026-01-02T03:04:05Z", state: "up", receivedBytes: 92, sentBytes: 180 },
        { publicKey: "never=" },
      ],
    },
  ],
  ha: { vip: "192.0.2.9", holder: true, others: ["52:54:00:00:00:02"], state: "contested" },
  config: { state: "in-sync", reasons: [] },
};

test("exports a degraded array, a locked volume and a peer's last handshake", () => {
  const text = formatPrometheusMetrics(node);
  for (const line of [
    'corium_build_info{version="1.2.3",slot="A",kernel="6.12"} 1',
    "corium_healthy 0",
    'corium_check_ok{check="array \\"data\\""} 0',
    'corium_array_state{array="data",level="raid1",state="rebuilding"} 1',
    'corium_array_members_active{array="data"} 1',
    'corium_array_members_expected{array="data"} 2',
    'corium_array_progress_ratio{array="data"} 0.125',
    'corium_volume_open{volume="vault"} 0',
    'corium_mount_available_bytes{mount="/srv/a"} 4',
    'corium_overlay_handshake_timestamp_seconds{overlay="wg0",peer="K="} 1767323045',
    'corium_vip_held{address="192.0.2.9"} 1',
    'corium_vip_holders{address="192.0.2.9"} 2',
    'corium_overlay_peer_state{overlay="wg0",peer="K=",state="up"} 1',
    'corium_overlay_received_bytes_total{overlay="wg0",peer="K="} 92',
    'corium_overlay_sent_bytes_total{overlay="wg0",peer="K="} 180',
  ])
    expect(text.split("\n")).toContain(line);
  expect(text).not.toContain("never=");
  expect(text).not.toContain("corium_kubernetes_active");
});

test("emits only valid Prometheus lines and declares each metric family once", () => {
  const lines = formatPrometheusMetrics(node).trimEnd().split("\n");
  const label = '[a-z]+="(?:[^"\\\\]|\\\\.)*"';
  const sample = new RegExp(`^([a-z_]+)(?:\\{${label}(?:,${label})*\\})? [0-9.e+-]+$`);
  const declaredFamilies = new Set<string>();
  for (const line of lines) {
    const [, kind, name = ""] = /^# (HELP|TYPE) (\S+) /.exec(line) ?? [];
    if (kind === "HELP") {
      expect(declaredFamilies.has(name)).toBe(false);
      declaredFamilies.add(name);
    } else if (kind === undefined) expect([...declaredFamilies].at(-1)).toBe(sample.exec(line)?.[1]);
  }
  expect(declaredFamilies.size).toBeGreaterThan(12);
});

test("exports the state of a failing add-on", () => {
  expect(formatPrometheusMetrics(node)).not.toContain("corium_addon_state");
  const addons = [{ name: "web", state: "failing", version: "1.0.0", problem: "not ready in time" }] as const;
  const line = 'corium_addon_state{addon="web",state="failing",version="1.0.0"} 1\n';
  expect(formatPrometheusMetrics({ ...node, addons })).toContain(line);
});

test("exports the CNI handover as 1 once GitOps owns it, and omits it if there is no handover", () => {
  expect(formatPrometheusMetrics(node)).not.toContain("corium_handover");
  const handover = { status: "True", reason: "HandedOver", message: "", since: "" } as const;
  expect(formatPrometheusMetrics({ ...node, handover })).toContain('corium_handover{reason="HandedOver"} 1\n');
  const waiting = { ...handover, status: "False", reason: "WaitingForArgoCD" } as const;
  expect(formatPrometheusMetrics({ ...node, handover: waiting })).toContain(
    'corium_handover{reason="WaitingForArgoCD"} 0\n',
  );
});

test("exports CPU, memory, disk and sensor usage, and lists system filesystems as mounts", () => {
  const usage = {
    processor: { count: 2, busySeconds: 2.5, load: [0.5, 1, 2] },
    memory: { totalBytes: 8, availableBytes: 3 },
    filesystems: [{ path: "/var", sizeBytes: 9, availableBytes: 5 }],
    disks: [{ device: "/dev/sda", readBytes: 512, writtenBytes: 1024 }],
    temperatures: [{ sensor: "coretemp", celsius: 55.5 }],
  };
  expect(formatPrometheusMetrics({ ...node, usage }).split("\n")).toEqual(
    expect.arrayContaining([
      "# TYPE corium_processor_busy_seconds_total counter",
      "corium_processor_busy_seconds_total 2.5",
      'corium_load{minutes="15"} 2',
      "corium_memory_available_bytes 3",
      'corium_mount_available_bytes{mount="/var"} 5',
      'corium_disk_written_bytes_total{device="/dev/sda"} 1024',
      'corium_temperature_celsius{sensor="coretemp"} 55.5',
    ]),
  );
  expect(formatPrometheusMetrics(node)).not.toMatch(/processor|memory|corium_load/);
});

test.each([
  ["worker", { nodeReady: true }, ["corium_kubernetes_node_ready 1"]],
  ["worker", { nodeReady: false }, ["corium_kubernetes_node_ready 0"]],
  ["single", { nodeMessage: "connection refused" }, ["corium_kubernetes_node_ready 0"]],
  ["controller", {}, []],
] as const)("node readiness of a %s with %j is %j", (role, readiness, lines) => {
  const kubernetes = { version: "v1", service: "k0s.service", active: true, ...readiness };
  const all = formatPrometheusMetrics({ ...node, role, kubernetes }).split("\n");
  expect(all.filter((line) => line.startsWith("corium_kubernetes_node_ready"))).toEqual([...lines]);
});
