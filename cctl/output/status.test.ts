import { describe, expect, test } from "bun:test";
import type { NodeAnswer } from "../../api/wire.ts";
import { ok } from "../../lib/core/result.ts";
import { formatClusterStatus } from "./cluster-status.ts";
import { ansiColorizer, plainColorizer } from "./printable.ts";
import { isHealthyAndInSync, describeControllerMismatches, formatNodeStatus } from "./status.ts";
import { findArrayProblem } from "../../api/checks/arrays.ts";
import { toFailedCheck } from "../../api/checks/report.ts";

const node: NodeAnswer = {
  hostname: "node1",
  machineID: "0".repeat(32),
  bootstrapped: true,
  phase: "in-service",
  role: "single",
  cluster: "shop",
  endpoint: "k8s.example",
  macAddresses: [],
  certificates: [],
  os: { name: "Debian GNU/Linux 13", kernel: "6.12.1", booted: { slot: "A", version: "0.1.0" } },
  kubernetes: { version: "v1.36.4+k0s.1", service: "k0scontroller", active: true, nodeReady: true },
  health: { verdict: "healthy", uptimeSeconds: 7265, checks: [{ name: "state", ok: true }] },
  management: { claimedBy: "SHA256:abc" },
  storage: {
    arrays: [{ name: "data", level: "raid1", state: "clean", active: 2, expected: 2, members: [] }],
    mounts: [
      {
        path: "/var/lib/k0s",
        source: "/dev/md/data",
        filesystem: "ext4",
        mounted: true,
        sizeBytes: 1_000_000_000,
        availableBytes: 900_000_000,
      },
    ],
  },
  overlay: [
    {
      name: "wg0",
      up: true,
      addresses: ["10.9.0.1/24"],
      publicKey: "PUB=",
      listenPort: 51820,
      peers: [{ publicKey: "PEER=", endpoint: "1.2.3.4:51820" }],
    },
  ],
  config: { state: "in-sync", reasons: [] },
};

describe("status text", () => {
  test("shows the version once if the system's name includes it", () => {
    const text = formatNodeStatus({ ...node, os: { ...node.os, name: "Corium 0.1.0" } }, plainColorizer);
    expect(text).toContain("system       Corium 0.1.0, kernel 6.12.1, slot A\n");
  });

  test("formats a healthy node", () => {
    expect(formatNodeStatus(node, plainColorizer)).toBe(`node         node1, single, cluster shop, in-service
health       healthy, up 2h1m
kubernetes   v1.36.4+k0s.1, k0scontroller active, node ready
endpoint     k8s.example
system       Debian GNU/Linux 13, kernel 6.12.1, 0.1.0, slot A
encryption   system disk not encrypted
managed by   SHA256:abc
config       in-sync
array        data raid1 clean, 2 of 2 members
mount        /var/lib/k0s from /dev/md/data ext4, 858.3 MiB of 953.7 MiB free
overlay      wg0 up, 10.9.0.1/24, port 51820, key PUB=
             peer PEER=, at 1.2.3.4:51820, no handshake yet
`);
  });

  test.each(["live", "maintenance", "provisioning"] as const)("does not call a node healthy in phase %s", (phase) => {
    expect(formatNodeStatus({ ...node, phase }, plainColorizer)).toContain("health       pending, up 2h1m\n");
    const health = {
      ...node.health,
      verdict: "degraded",
      checks: [{ name: "bootstrap", code: "bootstrap-failed", ok: false }],
    } as const;
    expect(formatNodeStatus({ ...node, phase, health }, plainColorizer)).toContain("health       degraded");
  });

  test("shows a node on its first start as starting, and as degraded if another check fails", () => {
    const message = "starting for the first time: waiting for the network plugin";
    const starting = {
      version: "v1",
      service: "k0scontroller",
      active: true,
      nodeReady: false,
      nodeStarting: true,
    } as const;
    const check = { name: "node", code: "node-starting", ok: false, message };
    const health = { ...node.health, verdict: "degraded" } as const;
    const text = formatNodeStatus(
      { ...node, kubernetes: starting, health: { ...health, checks: [check] } },
      plainColorizer,
    );
    expect(text).toContain("health       starting, up 2h1m\n             node: starting for the first time: waiting");
    expect(text).toContain("k0scontroller active, node starting\n");
    const more = { ...health, checks: [check, { name: "array data", code: "array-degraded", ok: false }] };
    expect(formatNodeStatus({ ...node, kubernetes: starting, health: more }, plainColorizer)).toContain(
      "health       degraded",
    );
  });

  test("shows why an overlay peer is silent, as far as the node knows", () => {
    const silent = { publicKey: "PEER=", endpoint: "1.2.3.4:51820", receivedBytes: 0, sentBytes: 296 } as const;
    const peers = [
      { ...silent, state: "silent", cause: "no handshake has ever completed with 1.2.3.4:51820" } as const,
    ];
    const text = formatNodeStatus(
      { ...node, overlay: node.overlay.map((link) => ({ ...link, peers })) },
      plainColorizer,
    );
    expect(text.slice(text.indexOf("             peer")))
      .toBe(`             peer PEER=, at 1.2.3.4:51820, no handshake yet, received 0 B, sent 296 B
               silent: no handshake has ever completed with 1.2.3.4:51820
`);
  });

  test("labels the simulator so that it is not mistaken for Kubernetes", () => {
    const kubernetes = { version: "v1.36.4+k0s.1-sim", service: "k0scontroller", active: true, standIn: true } as const;
    expect(formatNodeStatus({ ...node, kubernetes }, plainColorizer)).toContain(
      "active, SIMULATOR for tests, not Kubernetes\n",
    );
  });

  test("shows each problem in the row that it belongs to", () => {
    const text = formatNodeStatus(
      {
        ...node,
        health: {
          verdict: "degraded",
          uptimeSeconds: 1,
          checks: [{ name: "state", ok: false, message: "not mounted" }],
        },
        management: { claimedBy: "SHA256:abc", unauthenticated: true },
        storage: {
          arrays: [
            {
              name: "data",
              level: "raid1",
              state: "degraded",
              active: 1,
              expected: 2,
              progressPercent: 41.6,
              members: [
                { device: "/dev/vdb", serial: "A", role: 0, state: "active" },
                { device: "/dev/vdd", serial: "S", role: 1, state: "rebuilding" },
                { serial: "B", state: "missing" },
              ],
            },
          ],
          mounts: [{ path: "/srv", source: "x", filesystem: "xfs", mounted: false }],
        },
        config: { state: "drifted", reasons: ["/etc/hosts differs\u001b[2J"] },
        handover: { status: "False", reason: "Manual", message: "by hand", since: "x", warning: "again" },
        addons: [
          { name: "db", state: "released", namespace: "data", version: "1.2.0" },
          { name: "web", state: "failing", problem: "no such chart" },
        ],
        operation: { id: "op1", kind: "apply", message: "waiting for k0s" },
      },
      plainColorizer,
    );
    for (const line of [
      "health       degraded, up 1s\n             state: not mounted\n",
      "managed by   SHA256:abc, claimed without a code\n",
      "config       drifted\n             /etc/hosts differs\\x1b[2J\n",
      "handover     Manual: by hand\n             again\n",
      "add-on       db 1.2.0, in data, released\nadd-on       web, failing\n",
      "operation    apply, waiting for k0s, op1\n",
      "array        data raid1 degraded, 1 of 2 members, 42 %\n" +
        "             serial S /dev/vdd: rebuilding\n             serial B: missing\n",
      "mount        /srv from x xfs, not mounted\n",
    ]) {
      expect(text).toContain(line);
    }
  });

  test("color adds only escape codes and does not change the text", () => {
    // oxlint-disable-next-line no-control-regex
    expect(formatNodeStatus(node, ansiColorizer).replace(/\u001b\[\d+m/g, "")).toBe(
      formatNodeStatus(node, plainColorizer),
    );
    expect(formatNodeStatus(node, ansiColorizer)).not.toBe(formatNodeStatus(node, plainColorizer));
  });
});

test("--check passes only for a node that is in service, healthy and in sync", () => {
  expect(isHealthyAndInSync(node)).toBe(true);
  expect(isHealthyAndInSync({ ...node, phase: "maintenance" })).toBe(false);
  expect(isHealthyAndInSync({ ...node, health: { ...node.health, verdict: "degraded" } })).toBe(false);
  expect(isHealthyAndInSync({ ...node, config: { state: "pending", reasons: [] } })).toBe(false);
});

test("shows the running, previous and failed releases, and escapes the failure reason", () => {
  const release = (version: string) => ({ version, digest: "0123456789abcdef", k0sVersion: "v1.36.3+k0s.2" });
  const failed = [{ ...release("1.2.0"), at: "TIME", reason: "k0s\u001b[2J looped" }];
  const upgrade = { running: release("1.1.0"), previous: release("1.0.0"), failed, snapshots: [] };
  expect(formatNodeStatus({ ...node, upgrade }, plainColorizer))
    .toContain(`running      1.1.0 (01234567), k0s v1.36.3+k0s.2
previous     1.0.0 (01234567), k0s v1.36.3+k0s.2
failed       1.2.0 (01234567), TIME: k0s\\x1b[2J looped
`);
});

test("shows the kernel arguments only while the document's are not in effect", () => {
  const upgrade = { running: { version: "1.1.0", digest: "0", k0sVersion: "v1" }, failed: [], snapshots: [] };
  const format = (kernelArgs: { running: string[]; pending?: string[] }): string =>
    formatNodeStatus({ ...node, upgrade: { ...upgrade, kernelArgs } }, plainColorizer);
  expect(format({ running: ["nomodeset"] })).not.toContain("nomodeset");
  expect(format({ running: ["nomodeset"], pending: [] })).toContain(`kernel args  nomodeset
pending args none
             not in effect until you run \`cctl upgrade NODE --kernel-args\`
`);
});

describe("next-step hints", () => {
  const members = [
    { device: "/dev/vdb", serial: "A", state: "active" },
    { device: "/dev/vdc", serial: "B", state: "failed" },
  ] as const;
  const withArray = (more: Partial<NodeAnswer["storage"]["arrays"][number]>): string => {
    const array = { name: "data", level: "raid1", state: "degraded", active: 1, expected: 2, members, ...more };
    const checks = [toFailedCheck(findArrayProblem(array)!)];
    const health = { verdict: "degraded", uptimeSeconds: 1, checks } as const;
    const config = { state: "drifted", reasons: ["array data is degraded with 1 of 2 members"] } as const;
    return formatNodeStatus(
      { ...node, health, config, storage: { arrays: [array], mounts: [] } },
      plainColorizer,
      "n1",
    );
  };

  test("reports a degraded array once, with the command to repair it", () => {
    const text = withArray({});
    expect(text).toContain(
      "health       degraded, up 1s\n" +
        "             array data: degraded, 1 of 2 members, raid1\n" +
        "               serial B /dev/vdc: failed\n" +
        "               fix: install a new disk, then run `cctl disk replace n1 data --old B --new SERIAL`",
    );
    expect(text.match(/1 of 2/g)).toHaveLength(1);
    expect(text).toContain("config       drifted, see health\n");
  });

  test("does not suggest replacing a disk while an array rebuilds or awaits its start", () => {
    const rebuilding = withArray({ state: "rebuilding", progressPercent: 41.6 });
    expect(rebuilding).toContain("array data: rebuilding, 1 of 2 members, raid1, 42 %\n");
    const waiting = withArray({ state: "inactive", active: 0, awaitsStart: "safe" });
    expect(waiting).toMatch(/array data: inactive, 0 of 2 members, raid1\n[^]* fix: .*`cctl array start n1 data`/);
    expect(rebuilding + waiting).not.toContain("cctl disk");
  });

  test("tells the operator to apply a document to a claimed node that has none", () => {
    const { role: _, ...rest } = node;
    const empty: NodeAnswer = { ...rest, phase: "provisioning", config: { state: "unconfigured", reasons: [] } };
    expect(formatNodeStatus(empty, plainColorizer, "n1")).toEndWith(
      "next         the node has no document yet; run cctl apply n1 --file FILE\n",
    );
    const failed = { ...empty.health, checks: [{ name: "bootstrap", code: "bootstrap-failed", ok: false }] };
    for (const other of [
      node,
      { ...empty, operation: { id: "op1", kind: "bootstrap" } },
      { ...empty, health: failed },
      { ...empty, config: { ...empty.config, givenRole: "single" as const } },
    ]) {
      expect(formatNodeStatus(other, plainColorizer, "n1")).not.toContain("no document");
    }
  });
});

test("compares the settings of controllers only within one cluster, even if another has the same name", () => {
  const first = { ...node, clusterID: "a", config: { ...node.config, clusterDigest: "1" } };
  const older = { ...node, config: { ...node.config, clusterDigest: "2" } };
  expect(describeControllerMismatches([first, { ...older, clusterID: "b" }])).toEqual([]);
  expect(describeControllerMismatches([first, older])).toHaveLength(1);
});

test("shows what the installer waits for, with the details escaped", () => {
  const wait = { state: "waiting", message: "waiting for a disk", details: ["/dev/sda\u001b[2J"] } as const;
  const text = formatNodeStatus({ ...node, setup: { ...wait, isLive: true, macAddresses: [] } }, plainColorizer);
  expect(text).toContain("installer    waiting for a disk\n             /dev/sda\\x1b[2J\n");
});

test("shows an operation's ID once", () => {
  const format = (message: string): string =>
    formatNodeStatus({ ...node, operation: { id: "kw2pfe24", kind: "apply", message } }, plainColorizer);
  expect(format("cctl confirm c1 kw2pfe24")).toContain("apply, cctl confirm c1 kw2pfe24\n");
  expect(format("restarting k0s")).toContain("apply, restarting k0s, kw2pfe24\n");
});

describe("the status of a cluster file's machines", () => {
  const format = (...changes: readonly Partial<NodeAnswer>[]): string =>
    formatClusterStatus(
      changes.map((change, at) => ({
        name: `c${at + 1}`,
        status: ok({ node: { ...node, hostname: `c${at + 1}`, ...change } }),
      })),
      plainColorizer,
    );
  const holder = { ha: { vip: "192.0.2.9", holder: true }, macAddresses: ["52:54:00:00:00:02"] };

  test("has one line for each healthy node", () => {
    expect(format({}, holder)).toBe(`node         c1, single, cluster shop, in-service, healthy, release 0.1.0
node         c2, single, cluster shop, in-service, healthy, release 0.1.0, holds the virtual IP 192.0.2.9
`);
  });

  test("keeps a healthy node's warnings", () => {
    const certificates = [{ name: "operator CA", notAfter: "2027-02-01", daysLeft: 9, renewal: "rotate it" }];
    expect(format({ certificates })).toMatch(/^node .*\ncertificate +operator CA expiring in 9 days.*\n$/);
  });

  test("is complete for any other node, and names the holders of the virtual IP that it knows", () => {
    const ha = { vip: "192.0.2.9", holder: false, others: [...holder.macAddresses, "52:54:00:00:00:99"] };
    const text = format({ ha, config: { state: "drifted", reasons: [] } }, holder);
    expect(text).toContain("config       drifted\n");
    expect(text).toContain("held by c2 and 52:54:00:00:00:99\n\nnode         c2");
  });
});

test("the status of a rehearsal names its backup", () => {
  const rehearsal = { cluster: "shop", backupAt: "2026-03-01T01:30:00.000Z" };
  expect(formatNodeStatus({ ...node, rehearsal }, plainColorizer)).toMatch(
    /\nrehearsal +an isolated copy of cluster shop as of 2026-03-01T01:30:00.000Z/,
  );
});

test("the backup row shows the next run in the schedule's zone, also on a worker", () => {
  const timer = { schedule: "01:30 Asia/Tokyo", due: "2027-01-05T16:30:00Z" };
  for (const fields of [{ backup: timer }, { volumeBackup: { ...timer, volumes: [] } }])
    expect(formatNodeStatus({ ...node, ...fields }, plainColorizer)).toMatch(
      /\nbackup .*, next Wed 2027-01-06 01:30 Asia\/Tokyo \(Tue 16:30 UTC\)\n/,
    );
});
