/** Tests a reset on an in-memory machine. test/crash/reset.test.ts interrupts a reset at every call. */
import { describe, expect, test } from "bun:test";
import { appError } from "../../lib/core/app-error.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { err, ok } from "../../lib/core/result.ts";
import { readKeptFilesArchive } from "../../provision/reset/kept-files.ts";
import type { ResetIntent } from "../../provision/reset/model.ts";
import { createInMemoryErasableDatabase } from "../../state/erase.ts";
import { recordUnfenceTime } from "../../state/restored.ts";
import { getRecordedInventory } from "../../test/machines/machines.ts";
import type { FakeHost, FakeProgram } from "../../test/support/fake-host.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s, k0sError, type K0sOverrides } from "../../test/support/fake-k0s.ts";
import { controlPlaneOf } from "../../test/support/fake-k0s/control-plane.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { peerControllersFilePath } from "../../k0s/cluster/known-controllers.ts";
import { fenceFilePath } from "../node/lifecycle/fence-file.ts";
import { executeReset } from "./reset.ts";
import { isResetInProgress, readResetIntent, writeResetIntent } from "../node/lifecycle/reset-files.ts";

const paths = nodePaths();
const UNIT = "/etc/systemd/system/k0scontroller.service";
const MEMBERS = { node1: "https://192.0.2.1:2380", node2: "https://192.0.2.2:2380", node3: "https://192.0.2.3:2380" };

interface Node {
  readonly role?: "single" | "controller" | "controller+worker";
  readonly mounts?: readonly string[];
  /** The node was already cordoned by someone else before the reset. */
  readonly isCordoned?: true;
  readonly k0s?: K0sOverrides;
  readonly umount?: FakeProgram;
  /** With this program, the node is encrypted. */
  readonly cryptsetup?: FakeProgram;
  /** Read errors that the inventory reports for the data disks. */
  readonly unknown?: readonly string[];
}

async function setUpReset(node: Node = {}, intentOverrides: Partial<ResetIntent> = {}) {
  const { role = "single" } = node;
  const mounted = new Set(node.mounts ?? []);
  const controlPlane = controlPlaneOf(new Map(Object.entries(MEMBERS)));
  // `k0s reset` deletes nothing here, so that the tests see what Corium itself deletes.
  const k0s = fakeK0s({ controlPlane, on: { reset: "", ...node.k0s } });
  const own = { isReady: true, annotations: {}, unschedulable: node.isCordoned === true };
  k0s.kube.nodes.set("node1", own);
  const publish = (fake: FakeHost): void =>
    fake.put("/proc/self/mounts", [...mounted].map((mountPoint) => `/dev/x ${mountPoint} ext4 rw 0 0\n`).join(""));
  const host = fakeHost({
    files: { "/proc/sys/kernel/hostname": "node1\n" },
    programs: {
      k0s: k0s.program,
      umount:
        node.umount ??
        (({ argv }, fake) => {
          mounted.delete(argv.at(-1) ?? "");
          publish(fake);
          return "";
        }),
      systemctl: () => "",
      networkctl: () => "",
      sync: () => "",
      ...(node.cryptsetup !== undefined && { cryptsetup: node.cryptsetup }),
    },
    http: async () => err(appError("tls", "who are you")),
    units: {
      "k0scontroller.service": { activeState: "active", isEnabled: true },
      "corium-pods.service": { activeState: "active" },
      "corium-apid.service": { activeState: "active" },
      "corium-bootstrap.service": {},
      "corium-disk-care.service": { activeState: "active" },
      "corium-upgrade.service": { activeState: "active" },
    },
  });
  publish(host);
  host.put(UNIT, "[Service]\n");
  const records = createInMemoryErasableDatabase();
  const { state } = records;
  const text = `role: ${role}\nnode: { name: node1 }\ncluster: { name: shop }\n`;
  recordBaseline(state, text, { hostname: "node1" });
  const started = state.operations.begin({ kind: "reset", requester: { kind: "local" }, version: "1", atMs: 1 });
  if (!started.ok) throw new Error("busy");
  const intent: ResetIntent = {
    version: 1,
    isWipingDisks: false,
    mayDestroyCluster: role === "single",
    requestedAtMs: 1,
    requestedBy: "operator alice",
    operation: started.value.id,
    restarts: 0,
    ...intentOverrides,
  };
  await writeResetIntent(host, paths, intent);
  const said: string[] = [];
  const run = () =>
    executeReset({
      host,
      paths,
      version: "1",
      readInventory: async () => ok({ ...getRecordedInventory("blank-pair"), unknown: node.unknown ?? [] }),
      openErasable: () => ({ ...records, close: () => undefined }),
      ...(node.cryptsetup !== undefined && { systemVolumes: { state: "/dev/vda7", data: "/dev/vda8" } }),
      emit: (line) => void said.push(line),
    });
  const programs = (): readonly string[] =>
    host.calls.filter((call) => call.startsWith("exec ")).map((call) => call.slice("exec ".length));
  return { host, state, run, said, programs, operation: started.value.id, isCordoned: () => own.unschedulable };
}

const isRebooted = (programs: readonly string[]): boolean => programs.at(-1) === "systemctl --no-block reboot";

describe("a reset", () => {
  test("of a single node stops and removes k0s, erases the node's records and reboots on hold", async () => {
    const { run, programs, state, host, said } = await setUpReset();
    expect(await run()).toBe(0);
    expect(programs()).toContain("/usr/bin/k0s reset");
    expect(programs().some((argv) => argv.includes("etcd leave"))).toBe(false);
    expect(isRebooted(programs())).toBe(true);
    expect([state.meta.get("held") === undefined, state.baseline.get()]).toEqual([false, undefined]);
    expect(state.events.last().map(({ message }) => message)).toEqual([
      "this node was reset by operator alice; its data disks were kept",
    ]);
    expect(await isResetInProgress(host, paths)).toBe(false);
    expect(said.at(-1)).toContain("waits to be claimed with a document");
    expect(await run()).toBe(0);
  });

  test.each([
    [false, ["40-corium-eno1.network", "60-corium-seed-eno2.network"]],
    [true, []],
  ])("keeps the link configuration unless the node is a clone (clone: %p, kept: %j)", async (isClone, names) => {
    const { run, host } = await setUpReset({}, isClone ? { isClone } : {});
    const directory = `${paths.keptEtc}/systemd/network`;
    for (const name of [
      "40-corium-eno1.network",
      "60-corium-seed-eno2.network",
      "50-corium-wg0.netdev",
      "corium-keys/wg0.key",
    ])
      host.put(`${directory}/${name}`, "");
    host.put(`${paths.keptEtc}/systemd/resolved.conf.d/90-corium.conf`, "");
    expect([await run(), host.paths(paths.keptEtc)]).toEqual([0, names.map((name) => `${directory}/${name}`)]);
  });

  test("of a fenced controller works without a running k0s and removes the fence files", async () => {
    const k0s = { reset: "", "*": { exitCode: 1 } };
    const { run, host, state } = await setUpReset({ role: "controller", k0s }, { mayDestroyCluster: true });
    await host.systemd.stop("k0scontroller.service");
    for (const path of [fenceFilePath(paths), peerControllersFilePath(paths)]) host.put(path, "");
    recordUnfenceTime(state.meta, 5, 4);
    expect([await run(), host.paths(`${paths.stateDir}/state`), state.meta.get("data-dates")]).toEqual([
      0,
      [],
      undefined,
    ]);
  });

  test("stops the disk health service, whose trim would keep a filesystem busy", async () => {
    const { run, host } = await setUpReset();
    expect(await run()).toBe(0);
    expect(host.calls).toContain("systemd.stop corium-disk-care.service");
    expect(host.calls).toContain("systemd.stop corium-upgrade.service");
  });

  test("of one of three controllers drains it, deletes its Node and leaves etcd before stopping k0s", async () => {
    const { run, programs, host } = await setUpReset({ role: "controller+worker" });
    expect(await run()).toBe(0);
    const order = ["kubectl drain node1", "kubectl delete node node1", "etcd leave", "k0s reset"];
    const at = order.map((part) => programs().findIndex((argv) => argv.includes(part)));
    expect(at.every((index) => index >= 0)).toBe(true);
    expect(at).toEqual(at.toSorted((a, b) => a - b));
    const stopped = host.calls.indexOf("systemd.stop k0scontroller.service");
    expect(host.calls.findIndex((call) => call.includes("etcd leave"))).toBeLessThan(stopped);
  });

  test("refuses to wipe a data disk that cannot be fully read, without leaving the cluster or erasing anything", async () => {
    const unknown = ["/dev/vdb: failed to read the last MiB of the device: Input/output error"];
    const { run, state, programs, said } = await setUpReset({ unknown }, { isWipingDisks: true });
    const disks = getRecordedInventory("blank-pair").disks.flatMap(({ path, identity }) =>
      path === "/dev/vdb" ? [identity] : [],
    );
    state.owned.put({ kind: "disk", name: "data", uuid: "u", disks });
    expect(await run()).toBe(1);
    expect(said.join("\n")).toContain("disk /dev/vdb (");
    expect(programs().filter((argv) => /k0s reset|etcd leave|wipefs/.test(argv))).toEqual([]);
    expect(state.baseline.get()).toBeDefined();
  });

  test("reports a failed drain and continues", async () => {
    const stderr = "error: cannot delete Pods that declare no controller: default/db-0\n";
    const k0s = { "kubectl drain": { exitCode: 1, stderr } };
    const { run, said } = await setUpReset({ role: "controller+worker", k0s });
    expect(await run()).toBe(0);
    expect(said.join("\n")).toMatch(
      /cannot drain node1: .*db-0.*; the reset will stop any pods that still run on this node/,
    );
  });

  test.each([
    ["succeeds when etcd has only just reconnected to a member", 2, 0],
    ["fails when etcd stays unhealthy", Infinity, 1],
  ])("%s", async (_, refusals, exitStatus) => {
    let attempts = 0;
    const unhealthy = k0sError("etcdserver: unhealthy cluster");
    const k0s = { "etcd leave": () => ((attempts += 1) <= refusals ? unhealthy : undefined) };
    const { run } = await setUpReset({ role: "controller+worker", k0s });
    expect(await run()).toBe(exitStatus);
    expect(attempts).toBeGreaterThan(2);
  });

  test.each([
    ["continues without a reboot if etcd stops before it confirms that the member has left", true, 0],
    ["erases nothing if etcd stops during the request to leave, and returns with the member", false, 1],
  ])("%s", async (_, hasLeft, exitStatus) => {
    let isStopped = false;
    const k0s = {
      "etcd leave": () => ((isStopped = hasLeft), k0sError("etcdserver: server stopped")),
      "etcd member-list": () => (isStopped ? k0sError("context deadline exceeded") : undefined),
    };
    const { run, state } = await setUpReset({ role: "controller+worker", k0s });
    expect(await run()).toBe(exitStatus);
    expect(state.baseline.get() === undefined).toBe(hasLeft);
  });

  test("that fails to leave etcd uncordons the node, fails the operation and erases nothing", async () => {
    const k0s = { "etcd leave": k0sError("no leader") };
    const failing = await setUpReset({ role: "controller+worker", k0s });
    const { run, state, host, operation } = failing;
    expect(await run()).toBe(1);
    expect(state.operations.get(operation)).toMatchObject({ phase: "failed" });
    expect(state.operations.get(operation)?.failureReason).toContain("no leader");
    expect(failing.isCordoned()).toBe(false);
    const before = await setUpReset({ role: "controller+worker", k0s, isCordoned: true });
    expect([await before.run(), before.isCordoned()]).toEqual([1, true]);
    expect([host.unitTable.get("k0scontroller.service")?.activeState, host.text(UNIT)]).toEqual([
      "active",
      "[Service]\n",
    ]);
    expect(await isResetInProgress(host, paths)).toBe(false);
    expect(state.baseline.get()).toBeDefined();
  });

  test("that resumes with an unresponsive etcd assumes it has left only if it had already asked to leave", async () => {
    const silent = { etcd: k0sError("context deadline exceeded") };
    const afterLeaveRequest = await setUpReset({ role: "controller", k0s: silent }, { isLeaving: true });
    expect(await afterLeaveRequest.run()).toBe(0);
    expect(afterLeaveRequest.said.join("\n")).toContain("etcd did not confirm the request to remove this node");
    const withoutLeaveRequest = await setUpReset({ role: "controller", k0s: silent });
    expect(await withoutLeaveRequest.run()).toBe(1);
    expect(withoutLeaveRequest.state.baseline.get()).toBeDefined();
    expect(await isResetInProgress(withoutLeaveRequest.host, paths)).toBe(false);
  });
});

describe("a reset of a disk booted in a different machine", () => {
  const ID = `${paths.keptEtc}/machine-id`;
  const OVERLAY = `${paths.keptEtc}/systemd/network/50-corium-wg0.netdev`;
  async function clone(intentOverrides: Partial<ResetIntent> = {}, node: Node = {}) {
    const fixture = await setUpReset({ role: "controller+worker", ...node }, intentOverrides);
    for (const path of [ID, OVERLAY, paths.board, paths.diskMove, "/var/lib/k0s/pki/ca.key"])
      fixture.host.put(path, "x");
    fixture.host.sync();
    const left = () => [ID, OVERLAY, paths.board, "/var/lib/k0s/pki/ca.key"].filter((path) => fixture.host.node(path));
    return { ...fixture, left, k0s: () => fixture.programs().filter((argv) => argv.startsWith("/usr/bin/k0s")) };
  }

  test.each<Partial<ResetIntent>>([{}, { isClone: true }, { isCordoning: true, isLeaving: true }])(
    "does not touch the original's cluster membership and removes its identity: %j",
    async (intentOverrides) => {
      const { run, left, k0s } = await clone(intentOverrides);
      expect([await run(), k0s(), left()]).toEqual([0, [], []]);
    },
  );

  test("does not uncordon the original when it is refused", async () => {
    const unknown = ["/dev/vdb: failed to read the last MiB of the device: Input/output error"];
    const { run, state, k0s } = await clone({ isWipingDisks: true, isCordoning: true }, { unknown });
    state.owned.put({
      kind: "disk",
      name: "data",
      uuid: "u",
      disks: getRecordedInventory("blank-pair").disks.map(({ identity }) => identity),
    });
    expect([await run(), k0s()]).toEqual([1, []]);
  });

  test("stays on hold after a power loss at any call while it has the original's identity, and ends with none of it", async () => {
    const reference = await clone();
    const before = reference.host.calls.length;
    await reference.run();
    for (let call = 1; call <= reference.host.calls.length - before; call += 1) {
      const { host, run, left, k0s } = await clone();
      host.dieAt(call, "after");
      expect(await run().catch(() => "cut")).toBe("cut");
      host.boot();
      host.put("/proc/self/mounts", "");
      // Decide on the hold as the initramfs would.
      if (left().includes(paths.board)) host.put(paths.diskMove, "x");
      else expect([call, left()]).toEqual([call, []]);
      expect([call, await run(), k0s(), left()]).toEqual([call, 0, [], []]);
    }
  }, 120_000);
});

describe("a reset never deletes files through a mount that must be kept", () => {
  const unit = "[Mount]\nWhat=/dev/x\nWhere=/srv/data\n";
  const directory = "/etc/systemd/system";

  test("unmounts data disks and container mounts before k0s reset", async () => {
    const mounts = ["/var", "/srv/data", "/run/k0s/containerd/a/rootfs", "/var/lib/k0s/kubelet/pods/p/v"];
    const { run, programs, host } = await setUpReset({ mounts });
    host.put(`${directory}/srv-data.mount`, unit);
    expect(await run()).toBe(0);
    const k0s = programs().indexOf("/usr/bin/k0s reset");
    for (const argv of ["umount /srv/data", "umount --lazy /run/k0s/containerd/a/rootfs"]) {
      expect(programs()).toContain(argv);
      expect(programs().indexOf(argv)).toBeLessThan(k0s);
    }
    expect(host.text("/proc/self/mounts")).toBe("/dev/x /var ext4 rw 0 0\n");
  });

  test("retries a briefly busy mount instead of rebooting", async () => {
    let held = 5;
    const umount: FakeProgram = (_, fake) => {
      if ((held -= 1) > 0) return { exitCode: 32, stderr: "umount: /srv/data: target is busy.\n" };
      fake.put("/proc/self/mounts", "");
      return "";
    };
    const { run, programs, host } = await setUpReset({ mounts: ["/srv/data"], umount });
    host.put(`${directory}/srv-data.mount`, unit);
    expect(await run()).toBe(0);
    expect(programs()).toContain("/usr/bin/k0s reset");
  });

  test("reboots once for a mount that stays busy, then fails without running k0s reset", async () => {
    const busy: FakeProgram = () => ({ exitCode: 32, stderr: "umount: /srv/data: target is busy.\n" });
    const { run, programs, host, state, operation } = await setUpReset({ mounts: ["/srv/data"], umount: busy });
    host.put(`${directory}/srv-data.mount`, unit);
    expect(await run()).toBe(0);
    expect(isRebooted(programs())).toBe(true);
    expect(await readResetIntent(host, paths)).toMatchObject({ ok: true, value: { restarts: 1 } });
    expect(host.node(paths.resetErasing)).toBeDefined();
    expect(await run()).toBe(1);
    expect(state.operations.get(operation)?.failureReason).toContain("failed to unmount /srv/data: umount:");
    expect(programs()).not.toContain("/usr/bin/k0s reset");
    // The reset request is kept, and the reset can be requested again.
    expect(await isResetInProgress(host, paths)).toBe(true);
  });

  test("refuses to empty a directory that has anything mounted under it", async () => {
    const { run, programs, host, said } = await setUpReset(
      { mounts: ["/opt", "/opt/cni/bin/foreign"] },
      { restarts: 1 },
    );
    host.put("/opt/cni/bin/foreign/file", "precious");
    expect(await run()).toBe(1);
    expect(said.join("\n")).toContain("/opt/cni/bin/foreign is still mounted");
    expect([programs().includes("/usr/bin/k0s reset"), host.text("/opt/cni/bin/foreign/file")]).toEqual([
      false,
      "precious",
    ]);
  });

  test.each(["/var/log/pods", "/opt/cni/bin", "/var/lib/corium/backups"])(
    "does not empty a disk that was mounted manually at %s",
    async (mountPoint) => {
      const mounts = ["/opt", "/usr/libexec/k0s", "/var/lib/corium", mountPoint];
      const { run, programs, host, said } = await setUpReset({ mounts }, { restarts: 1 });
      host.put(`${mountPoint}/file`, "precious");
      expect(await run()).toBe(1);
      expect(said.join("\n")).toContain(`${mountPoint} is still mounted`);
      expect([programs().includes("/usr/bin/k0s reset"), host.text(`${mountPoint}/file`)]).toEqual([false, "precious"]);
    },
  );

  test("does not delete through a mount under the state directory, even after k0s is gone", async () => {
    const mounts = ["/var/lib/corium", "/var/lib/corium/backups"];
    const { run, host, said } = await setUpReset({ mounts }, { restarts: 1 });
    host.put("/var/lib/corium/backups/file", "precious");
    for (const path of [UNIT, `${paths.keptEtc}${UNIT.slice("/etc".length)}`]) await host.files.remove(path);
    expect(await run()).toBe(1);
    expect(said.join("\n")).toContain("/var/lib/corium/backups is still mounted");
    expect(host.text("/var/lib/corium/backups/file")).toBe("precious");
  });
});

test("removes the upgrade bundle and the snapshots", async () => {
  const { run, host } = await setUpReset();
  const files = ["/var/corium/upgrade/bundle.raucb", `${paths.stateDir}/state/snapshots/1.0.0-a/files.json`];
  for (const path of files) host.put(path, "left");
  expect([await run(), host.paths().filter((path) => files.includes(path))]).toEqual([0, []]);
});

test("removes all files of the CNI plugin", async () => {
  const mounts = ["/usr/libexec/k0s", "/usr/libexec/kubernetes"];
  const { run, host } = await setUpReset({ mounts });
  const plugins = mounts.map((directory) => `${directory}/kubelet-plugins/x`);
  const files = ["/opt/cni/bin/calico", "/etc/cni/net.d/10-calico.conflist", ...plugins];
  for (const path of files) host.put(path, "");
  expect(await run()).toBe(0);
  expect(files.filter((path) => host.node(path) !== undefined)).toEqual([]);
});

test("fails instead of deleting k0s's data if k0s is still running after it was stopped", async () => {
  const reset = k0sError("another k0s process is still running, please stop k0s before reset");
  const { run, host, said } = await setUpReset({ k0s: { reset } }, { restarts: 1 });
  host.put("/var/lib/k0s/pki/ca.key", "");
  expect(await run()).toBe(1);
  expect(said.join("\n")).toContain("still running");
  expect(host.node("/var/lib/k0s/pki/ca.key")).toBeDefined();
});

describe("a reset of an encrypted node", () => {
  test.each([
    [
      false,
      [
        "corium.db",
        "etc/machine-id",
        "etc/systemd/network/40-corium-eno1.network",
        "etc/systemd/network/60-corium-seed-eno2.network",
      ],
    ],
    [true, ["corium.db"]],
  ])("archives what it keeps, marks the header and stays unclaimable (clone: %p)", async (isClone, names) => {
    const { run, host, programs } = await setUpReset({ cryptsetup: () => "" }, isClone ? { isClone } : {});
    for (const name of ["machine-id", "systemd/network/40-corium-eno1.network", "systemd/network/50-corium-wg0.netdev"])
      host.put(`${paths.keptEtc}/${name}`, "content");
    host.put(`${paths.keptEtc}/systemd/network/60-corium-seed-eno2.network`, "content");
    expect(await run()).toBe(0);
    expect(programs().at(-2)).toMatch(/^cryptsetup token import --token-id 31 .* \/dev\/vda7$/);
    expect(isRebooted(programs())).toBe(true);
    const files = await readKeptFilesArchive(host, paths.stateDir);
    expect(Object.keys(files ?? {})).toEqual(names);
    expect(atob(files?.["corium.db"] ?? "")).toContain("this node was reset by operator alice");
    expect(atob(files?.["corium.db"] ?? "")).not.toContain("name: shop");
    expect(await isResetInProgress(host, paths)).toBe(true);
  });

  test("that boots without having been formatted marks the header again", async () => {
    const { run, programs } = await setUpReset({ cryptsetup: () => "" });
    expect([await run(), await run()]).toEqual([0, 0]);
    expect(programs().filter((argv) => argv.startsWith("cryptsetup token import"))).toHaveLength(2);
  });

  test("fails and stays unclaimable if the header cannot be written", async () => {
    const { run, host, said } = await setUpReset({ cryptsetup: () => ({ exitCode: 1 }) });
    expect([await run(), await run()]).toEqual([0, 1]);
    expect(said.at(-1)).toContain("failed to update the LUKS header");
    expect(await isResetInProgress(host, paths)).toBe(true);
  });
});

describe("a reset that keeps the claim", () => {
  const keyFile = `${paths.apiDir}/server.pem`;
  const claim = { operatorCA: "pem", fingerprint: "SHA256:ca", atMs: 1, by: "enroll" } as const;
  async function setUpClaimed(node: Node = {}) {
    const reset = await setUpReset(node, { isKeepingClaim: true });
    reset.state.claim.record(claim);
    reset.host.put(keyFile, "key");
    return reset;
  }

  test("removes the live copy of the document, from which a claimed node would start again", async () => {
    const { run, host, state } = await setUpClaimed();
    host.put(paths.config, "role: single\n");
    expect(await run()).toBe(0);
    expect([state.claim.get(), host.text(keyFile), host.text(paths.config)]).toEqual([claim, "key", undefined]);
  });

  test("a second time stops the API and erases the records again", async () => {
    const { run, host, state } = await setUpClaimed();
    const intent = host.text(paths.resetIntent) ?? "";
    expect(await run()).toBe(0);
    await host.systemd.start("corium-apid.service");
    state.operations.begin({ kind: "reset", requester: { kind: "local" }, version: "1", atMs: 2 });
    host.put(paths.resetIntent, intent);
    expect(await run()).toBe(0);
    expect([state.claim.get(), state.operations.list()]).toEqual([claim, []]);
    expect(host.unitTable.get("corium-apid.service")?.activeState).toBe("inactive");
  });

  test.each(["cloned", "encrypted", "unclaimed"])("is an ordinary one if the node turns out to be %s", async (kind) => {
    const { run, host, state } = await setUpClaimed(kind === "encrypted" ? { cryptsetup: () => "" } : {});
    if (kind === "cloned") host.put(paths.diskMove, "{}");
    if (kind === "unclaimed") state.claim.forget();
    expect(await run()).toBe(0);
    expect([state.claim.get(), host.text(keyFile)]).toEqual([undefined, undefined]);
  });
});

test.each([
  [{ isWipingDisks: true }, "1"],
  [{ wipedVolumesDirectory: "/var/lib/volumes" }, undefined],
])("a reset with %j leaves %p in a volume on the system disk", async (intent, rows) => {
  const { host, run } = await setUpReset({}, intent);
  host.programs.set("fstrim", () => "");
  host.put("/var/lib/volumes/pvc-1_shop_db/rows", "1");
  expect([await run(), host.text("/var/lib/volumes/pvc-1_shop_db/rows")]).toEqual([0, rows]);
});
