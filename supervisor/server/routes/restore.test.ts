/** Tests the restore routes on an in-memory machine, both in service and before its first boot. */
import { describe, expect, test } from "bun:test";
import type { BackupMetadata } from "../../../lib/archive/model.ts";
import { fail } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import { sha256Of } from "../../../lib/core/sha256.ts";
import { IMAGE_BUNDLE_LIST_PATH } from "../../../provision/images/render.ts";
import { PROXY_ENV_FILE } from "../../../provision/outbound/passwords.ts";
import { TRUSTED_CERTIFICATES_FILE } from "../../../provision/outbound/render.ts";
import { RESTORE_UPLOADING_PATH } from "../../restore/datastore/staged.ts";
import { isOperationFinished } from "../../../state/model.ts";
import { readClusterDataTimestamps } from "../../../state/restored.ts";
import { beginOperation } from "../../../state/runner.ts";
import { runBootstrap } from "../../first-boot/bootstrap.ts";
import { recoverInterruptedRestore } from "../../restore/in-service.ts";
import type { RestorePorts } from "../../restore/model.ts";
import { fenceFilePath } from "../../restore/fence.ts";
import { fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { MachineDied } from "../../../test/support/fake-host.ts";
import {
  firstBootPaths,
  RAID_NODE_DOCUMENT,
  powerOnFirstBootMachine,
  createFakeBootstrapServices,
  readFakeBootstrapStatus,
  createFirstBootMachine,
} from "../../../test/support/first-boot.ts";
import {
  uploadAndRestoreBackup,
  SAMPLE_CLUSTER_CA,
  installFakeK0sRestore,
  serializeTestDatabase,
  SQLITE_DATASTORE_PATH,
  SAMPLE_K0S_ARCHIVE,
  packK0sArchive,
  createDecryptedBackup,
  createTestRestoreService,
} from "../../../test/support/restoring.ts";
import { until } from "../../../sandbox/until.ts";

const SINGLE = "role: single\ncluster: { name: shop }\nnode: { name: n1 }\n";
const CONTROLLER = SINGLE.replace("single", "controller");
const THREE_CONTROLLERS: Partial<BackupMetadata> = {
  role: "controller",
  datastore: "etcd",
  controllers: [
    { name: "n1", address: "192.168.1.10", isSelf: true },
    { name: "n2", address: "192.168.1.12", isSelf: false },
    { name: "n3", address: "192.168.1.13", isSelf: false },
  ],
};

const MANIFESTS = "/var/lib/k0s/manifests";
/** Files that k0s 1.35 writes itself; 1.36 has no `helm` and no `etcd-member`. */
const OWN_MANIFESTS = [
  "coredns/coredns.yaml",
  "etcd-member/etcd-crd-etcd.k0sproject.io_etcdmembers.yaml",
  "helm/0_helm_extension_hello.yaml",
  "konnectivity/konnectivity-agent.yaml",
  "kubeproxy/kube-proxy.yaml",
  "kuberouter/kube-router.yaml",
  "metricserver/metric_server.yaml",
];
const WITH_STACKS = packK0sArchive({
  "kine-state-backup.db": "as in the backup",
  "pki/ca.crt": SAMPLE_CLUSTER_CA,
  "pki/ca.key": "its key",
  ...Object.fromEntries([...OWN_MANIFESTS, "site/cm.yaml"].map((name) => [`manifests/${name}`, "the backup's"])),
});

/** Creates a machine, which is in service if a document is given. */
async function createMachine(document?: string, more: Partial<RestorePorts> = {}) {
  const of = createFirstBootMachine(document);
  const { host, state } = of;
  installFakeK0sRestore(host);
  const firstBoot = () => runBootstrap(createFakeBootstrapServices(of));
  if (document !== undefined) {
    expect(await firstBoot()).toBe(0);
    host.put(SQLITE_DATASTORE_PATH, "as it was");
    host.put(`${SQLITE_DATASTORE_PATH}-wal`, "its log");
    host.put("/var/lib/k0s/pki/ca.crt", SAMPLE_CLUSTER_CA);
    host.sync();
  }
  const { readInventory } = createFakeBootstrapServices(of);
  const api = await fakeApi({
    host,
    state,
    restore: createTestRestoreService(host, state, { readInventory, ...more }),
  });
  const ended = () =>
    until("it is over", async () =>
      state.operations.list().find((one, at) => at === 0 && isOperationFinished(one.phase)),
    );
  // The encrypted upload stays on disk for half an hour, so the snapshot ignores it.
  const snapshot = () =>
    JSON.stringify([
      host
        .paths()
        .filter((path) => path !== RESTORE_UPLOADING_PATH)
        .map((path) => [path, host.text(path)]),
      state.operations.list(),
    ]);
  const answerAt = (...addresses: readonly string[]) =>
    host.setHttp(async ({ url }) => fail(addresses.includes(new URL(url).host) ? "tls" : "refused", "no"));
  return { of, host, state, api, firstBoot, ended, snapshot, answerAt };
}

describe("a node in service", () => {
  test("replaces the SQLite datastore, drops its old WAL, and leaves no plaintext copies", async () => {
    const { host, api, ended } = await createMachine(SINGLE);
    const { status, answer } = await uploadAndRestoreBackup(api, await createDecryptedBackup());
    expect([status, answer.onto, answer.former]).toEqual([202, "in-service", []]);
    expect(await ended()).toMatchObject({ id: answer.operation, kind: "restore", phase: "succeeded" });
    expect(host.text(SQLITE_DATASTORE_PATH)).toBe("as in the backup");
    expect(host.paths().filter((path) => /ca\.key|\.db|old\.yaml/.test(path))).toEqual([
      SQLITE_DATASTORE_PATH,
      "/var/lib/k0s/pki/ca.key",
    ]);
    expect(host.calls.filter((call) => call.includes("k0s restore"))).toEqual([
      "exec /usr/bin/k0s restore - --config-out /var/lib/k0s/restore-staging/k0s.yaml",
    ]);
  });

  test("passes the datastore through sqlite3, and restores it with a warning if that fails", async () => {
    const { host, state, api, ended } = await createMachine(SINGLE);
    host.programs.set("sqlite3", () => ({ exitCode: 1, stderr: "Error: database disk image is malformed\n" }));
    await uploadAndRestoreBackup(api, await createDecryptedBackup());
    expect([(await ended()).phase, host.text(SQLITE_DATASTORE_PATH)]).toEqual(["succeeded", "as in the backup"]);
    expect(state.events.last().map(({ message }) => message)).toContainEqual(
      expect.stringContaining("failed to raise the datastore's revision (sqlite3: database disk image is malformed)"),
    );
  });

  test("keeps the stacks that k0s wrote here, and takes the missing ones from the backup", async () => {
    const { host, api, ended } = await createMachine(SINGLE);
    host.put(`${MANIFESTS}/coredns/coredns.yaml`, "the node's");
    await uploadAndRestoreBackup(api, await createDecryptedBackup({}, { k0s: WITH_STACKS }));
    expect((await ended()).phase).toBe("succeeded");
    expect(host.paths(MANIFESTS).toSorted()).toEqual(OWN_MANIFESTS.map((name) => `${MANIFESTS}/${name}`));
    expect(host.text(`${MANIFESTS}/coredns/coredns.yaml`)).toBe("the node's");
  });

  test("stores an upload encrypted and removes it after the restore", async () => {
    const { host, api, ended } = await createMachine(SINGLE);
    const backup = await createDecryptedBackup();
    await uploadAndRestoreBackup(api, backup, { isDry: true });
    expect([backup.includes("hunter2"), host.node(RESTORE_UPLOADING_PATH)?.content.length]).toEqual([
      true,
      backup.length,
    ]);
    expect(host.paths().filter((path) => host.text(path)?.includes("hunter2"))).toEqual([]);
    await uploadAndRestoreBackup(api, backup);
    expect([(await ended()).phase, host.paths("/var/corium/restore")]).toEqual(["succeeded", []]);
  });

  test("rolls back when the upload is corrupted on disk after the plan", async () => {
    const { host, api, ended } = await createMachine(SINGLE);
    const backup = await createDecryptedBackup();
    await uploadAndRestoreBackup(api, backup, { isDry: true });
    const staged = Buffer.from(host.node(RESTORE_UPLOADING_PATH)?.content ?? []);
    // The last bytes of gzip are its checksum and length.
    const at = backup.indexOf(SAMPLE_K0S_ARCHIVE) + SAMPLE_K0S_ARCHIVE.length - 6;
    host.put(RESTORE_UPLOADING_PATH, staged.with(at, (staged[at] ?? 0) ^ 1));
    await api.call("POST", "/v1/restore", { json: { sha256: sha256Of(backup) } });
    expect(await ended()).toMatchObject({ phase: "rolled-back", failureReason: expect.stringContaining("corrupt") });
    expect([host.text(SQLITE_DATASTORE_PATH), host.paths("/var/lib/k0s/restore-")]).toEqual(["as it was", []]);
  });

  test("kills the node's containers, and the plan says so", async () => {
    const { host, api, ended } = await createMachine(SINGLE);
    const backup = await createDecryptedBackup();
    const plan = await uploadAndRestoreBackup(api, backup, { isDry: true });
    expect(plan.json["warnings"]).toContainEqual(expect.stringContaining("every container on this node is killed"));
    await uploadAndRestoreBackup(api, backup);
    expect((await ended()).phase).toBe("succeeded");
    expect(host.calls).toContain("exec systemctl kill --kill-whom=all --signal=KILL k0scontroller.service");
  });

  test("waits for the workload once the data is in place, and not after a rollback", async () => {
    const { host, api, ended } = await createMachine(SINGLE);
    const progress = async () => (await api.call("GET", "/v1/restore")).json["state"];
    host.programs.set("sync", () => ({ exitCode: 1 }));
    await uploadAndRestoreBackup(api, await createDecryptedBackup());
    expect([(await ended()).phase, await progress()]).toEqual(["rolled-back", "none"]);
    installFakeK0sRestore(host);
    await uploadAndRestoreBackup(api, await createDecryptedBackup());
    expect([(await ended()).phase, await progress()]).toEqual(["succeeded", "waiting"]);
  });

  test("the plan names the backup's add-ons and stacks that k0s will delete here", async () => {
    const { host, api } = await createMachine(SINGLE);
    host.put(`${MANIFESTS}/leaving/note.txt`, "an apply has emptied this stack");
    const { answer } = await uploadAndRestoreBackup(api, await createDecryptedBackup({ addons: ["db"] }), {
      isDry: true,
    });
    expect(answer.lost.slice(1)).toEqual([
      expect.stringContaining("add-on db and its volume claims"),
      expect.stringContaining("the objects of stack leaving"),
    ]);
  });

  test("a dry run lists what will be lost and warns that the document differs", async () => {
    const { api, snapshot } = await createMachine(SINGLE);
    const before = snapshot();
    const { answer } = await uploadAndRestoreBackup(api, await createDecryptedBackup(), { isDry: true });
    expect(answer.lost).toEqual([expect.stringContaining("since 2026-03-01T01:30:00.000Z")]);
    expect(answer.warnings).toEqual([
      expect.stringContaining("document differs from the backup's"),
      expect.stringContaining("every container"),
    ]);
    expect(snapshot()).toBe(before);
  });

  test("rolls back to the old data when the restored cluster never responds", async () => {
    const { host, api, ended } = await createMachine(SINGLE);
    const unit = host.unitTable.get("k0scontroller.service");
    if (unit === undefined) throw new Error("it has k0s");
    unit.ends = () =>
      host.text(SQLITE_DATASTORE_PATH) === "as it was" ? undefined : { afterMs: 1, says: "kine fails" };
    await uploadAndRestoreBackup(api, await createDecryptedBackup());
    expect(await ended()).toMatchObject({ phase: "rolled-back", failureReason: expect.stringContaining("kine fails") });
    expect([host.text(SQLITE_DATASTORE_PATH), host.text(`${SQLITE_DATASTORE_PATH}-wal`), unit.activeState]).toEqual([
      "as it was",
      "its log",
      "active",
    ]);
  });

  test("restores a fenced controller: a rollback restores the fence, and success removes it", async () => {
    const { host, state, api, ended } = await createMachine(SINGLE);
    const unit = host.unitTable.get("k0scontroller.service");
    if (unit === undefined) throw new Error("it has k0s");
    const fenceMarkers = () => host.paths("/var/lib/corium/state/").filter((path) => path.includes("stood-down"));
    const seen = new Set<string>();
    unit.onStart = () =>
      ok(
        void seen.add(`${host.text(SQLITE_DATASTORE_PATH)}: ${fenceMarkers().includes(fenceFilePath(firstBootPaths))}`),
      );
    host.put(fenceFilePath(firstBootPaths), "");
    unit.ends = () => ({ afterMs: 1, says: "kine fails" });
    await uploadAndRestoreBackup(api, await createDecryptedBackup());
    await ended();
    expect([fenceMarkers(), readClusterDataTimestamps(state.meta)?.restore]).toEqual([
      [fenceFilePath(firstBootPaths)],
      undefined,
    ]);
    expect([...seen]).toEqual(["as in the backup: false", "as it was: true"]);
    unit.ends = () => undefined;
    await uploadAndRestoreBackup(api, await createDecryptedBackup());
    await ended();
    expect([fenceMarkers(), readClusterDataTimestamps(state.meta)?.restore?.backupAtMs]).toEqual([
      [],
      Date.UTC(2026, 2, 1, 1, 30),
    ]);
  });

  const truncatedBackup = async () => (await createDecryptedBackup()).subarray(0, 3000);
  const withK0sFiles = (more: Readonly<Record<string, string>>) =>
    createDecryptedBackup(
      {},
      { k0s: packK0sArchive({ "kine-state-backup.db": "data", "pki/ca.crt": SAMPLE_CLUSTER_CA, ...more }) },
    );
  const withoutData = () => createDecryptedBackup({}, { k0s: packK0sArchive({ "pki/ca.key": "its key" }) });
  test.each([
    [
      "backup-newer",
      "created by a newer Corium release (9.0.0): this release is 1.2.3",
      () => createDecryptedBackup({ release: "9.0.0" }),
    ],
    [
      "backup-newer",
      "the backup is from k0s v1.37.0+k0s.0",
      () => createDecryptedBackup({ k0sVersion: "v1.37.0+k0s.0" }),
    ],
    ["backup-newer", "the backup has database schema 999", () => createDecryptedBackup({ stateSchema: 999 })],
    ["backup-foreign", "is not a backup", truncatedBackup],
    ["backup-changed", "contains neither an etcd nor an SQLite datastore", withoutData],
    ["backup-changed", "is corrupt", () => createDecryptedBackup({}, { k0s: Buffer.from("text") })],
    ["backup-changed", "does not contain pki/ca.key", () => withK0sFiles({})],
    [
      "backup-changed",
      "a path that points outside",
      () => withK0sFiles({ "pki/ca.key": "its key", "pki/../../x": "" }),
    ],
    [
      "other-cluster",
      "a different cluster (shop, taken on n1)",
      () => createDecryptedBackup({ cluster: { name: "shop", id: "0" } }),
    ],
    [
      "restore-unfit",
      "the backup's datastore is etcd, but the document uses sqlite",
      () => createDecryptedBackup({ datastore: "etcd" }),
    ],
  ])("%s is refused with nothing changed: %s", async (reason, expectedText, backup) => {
    const { api, snapshot } = await createMachine(SINGLE);
    const before = snapshot();
    expect((await uploadAndRestoreBackup(api, await backup())).json).toEqual({
      reason,
      error: expect.stringContaining(expectedText),
    });
    expect(snapshot()).toBe(before);
  });

  test("refuses a document, a wrong hash or offset, a non-admin, a lack of space and a concurrent operation", async () => {
    const backup = await createDecryptedBackup();
    const { api, host, state } = await createMachine(SINGLE);
    const reasonOf = async (...more: Parameters<typeof uploadAndRestoreBackup>) =>
      (await uploadAndRestoreBackup(...more)).json["reason"];
    expect(await reasonOf(api, backup, { document: SINGLE })).toBe("in-service");
    expect(await reasonOf(api, backup, { sha256: "0" })).toBe("upload");
    expect((await api.call("PUT", "/v1/restore/backup?offset=7", { bytes: backup })).json["reason"]).toBe("upload");
    expect((await api.call("PUT", "/v1/restore/backup?offset=0", { as: operatorCaller("operator") })).status).toBe(403);
    expect(await reasonOf((await createMachine(SINGLE, { freeBytes: async () => ok(100) })).api, backup)).toBe(
      "no-room",
    );
    beginOperation({ host, state, version: "1" }, "drain", { kind: "local" });
    expect(await reasonOf(api, backup)).toBe("busy");
    expect(host.text(SQLITE_DATASTORE_PATH)).toBe("as it was");
  });

  test("refuses while another of three controllers responds, then removes the other two from the cluster", async () => {
    const { host, api, ended, answerAt } = await createMachine(CONTROLLER);
    const backup = await createDecryptedBackup({ ...THREE_CONTROLLERS, machineId: "another, that had this address" });
    answerAt("192.168.1.10:2380", "192.168.1.13:2380");
    expect((await uploadAndRestoreBackup(api, backup, { isDry: true })).answer.former).toEqual([
      { name: "n2", address: "192.168.1.12", isAnswering: false },
      { name: "n3", address: "192.168.1.13", isAnswering: true },
    ]);
    expect((await uploadAndRestoreBackup(api, backup)).json).toEqual({
      reason: "former-answers",
      error: expect.stringContaining("cctl shutdown 192.168.1.13"),
    });
    answerAt("192.168.1.10:2380");
    await uploadAndRestoreBackup(api, backup);
    expect((await ended()).phase).toBe("succeeded");
    const deleted = host.calls.flatMap((call) => /kubectl delete (\w+)\S* (\S+)/.exec(call)?.slice(1).join(" ") ?? []);
    expect(deleted).toEqual([
      ...["n2", "n3"].flatMap((name) => [`node ${name}`, `lease k0s-ctrl-${name}`, `etcdmembers ${name}`]),
      "lease k0s-endpoint-reconciler",
      "lease k0s-worker-config-1.36",
    ]);
  });

  test("does not recover an interrupted restore until the data disk is mounted", async () => {
    const { host, of } = await createMachine(RAID_NODE_DOCUMENT);
    host.put("/var/lib/corium/state/restore-open", "");
    const recovered = await recoverInterruptedRestore({
      host,
      state: createFakeBootstrapServices(of).state,
      paths: firstBootPaths,
    });
    expect(recovered).toMatchObject({ ok: false, error: { code: "not-mounted" } });
    expect(host.node("/var/lib/corium/state/restore-open")).toBeDefined();
  });
});

describe("a machine that waits for a document", () => {
  const JOINED = `${CONTROLLER}# kept\napi: { enabled: true }\njoin: { tokenFrom: { file: /etc/corium/secrets/join-token } }\n`;
  const file = (path: string, text: string) => ({ path, mode: 0o600, content: Buffer.from(text) });
  const claim = { operatorCA: "its own", fingerprint: "SHA256:own", atMs: 1, by: "document" } as const;

  test("creates the cluster from the backup's document and secrets, but keeps its own machine identity", async () => {
    const { host, state, api, firstBoot } = await createMachine();
    state.claim.record(claim);
    host.put("/etc/corium/secrets/newer", "given since");
    const files = [
      file("/etc/corium/secrets/registry", "hunter2"),
      file("/etc/corium/secrets/newer", "as it was"),
      file("/etc/machine-id", "the former machine's"),
      file("/var/lib/corium/api/server.key", "the former machine's"),
      file("/etc/systemd/system/data.mount", "the former machine's"),
    ];
    const { status, answer } = await uploadAndRestoreBackup(
      api,
      await createDecryptedBackup(THREE_CONTROLLERS, { document: JOINED, files }),
    );
    expect([status, answer.onto, api.pokes.count]).toEqual([202, "first-boot", 1]);
    expect(await firstBoot()).toBe(0);
    expect(state.baseline.get()?.document.text).toBe(`${CONTROLLER}# kept\napi: { enabled: true }\n`);
    expect(
      [SQLITE_DATASTORE_PATH, "/etc/corium/secrets/registry", "/etc/corium/secrets/newer"].map((path) =>
        host.text(path),
      ),
    ).toEqual(["as in the backup", "hunter2", "given since"]);
    expect(host.paths().filter((path) => host.text(path) === "the former machine's")).toEqual([]);
    expect([state.claim.get()?.fingerprint, host.paths("/run/corium/restore")]).toEqual(["SHA256:own", []]);
  });

  test("starts k0s with the backup's own stacks and none left by an earlier installation", async () => {
    const { host, api, firstBoot } = await createMachine();
    host.put(`${MANIFESTS}/helm/0_helm_extension_left.yaml`, "left on a data disk");
    host.put(`${MANIFESTS}/left/a.yaml`, "left on a data disk");
    await uploadAndRestoreBackup(api, await createDecryptedBackup({}, { document: SINGLE, k0s: WITH_STACKS }));
    expect(await firstBoot()).toBe(0);
    expect(host.paths(MANIFESTS).toSorted()).toEqual(OWN_MANIFESTS.map((name) => `${MANIFESTS}/${name}`));
  });

  test("lists the add-ons missing from a given document in the plan, and refuses a different CNI", async () => {
    const { api, snapshot } = await createMachine();
    const backup = await createDecryptedBackup({ addons: ["db"] }, { document: SINGLE });
    const { answer } = await uploadAndRestoreBackup(api, backup, { document: SINGLE, isDry: true });
    expect(answer.lost).toContainEqual(expect.stringContaining("add-on db and its volume claims"));
    const before = snapshot();
    expect(
      (await uploadAndRestoreBackup(api, backup, { document: `${SINGLE}network: { cni: calico }\n` })).json,
    ).toEqual({
      reason: "restore-unfit",
      error: expect.stringContaining("set network.cni to kuberouter"),
    });
    expect(snapshot()).toBe(before);
  });

  test("the plan lists the secrets that a controller needs to join again", async () => {
    const { api } = await createMachine();
    const registries =
      "registries: [{ host: r.example, user: ann, passwordFrom: { file: /etc/corium/secrets/pull } }]\n";
    const backup = await createDecryptedBackup(THREE_CONTROLLERS, { document: `${JOINED}${registries}` });
    expect((await uploadAndRestoreBackup(api, backup, { isDry: true })).json).toMatchObject({ secrets: ["pull"] });
  });

  test("refuses a backup whose api.allowFrom would lock out the caller", async () => {
    const { api, snapshot } = await createMachine();
    const backup = await createDecryptedBackup({}, { document: `${SINGLE}api: { allowFrom: [198.51.100.0/24] }\n` });
    const before = snapshot();
    for (const isDry of [true, false]) {
      const { status, json } = await uploadAndRestoreBackup(api, backup, { isDry });
      expect([status, json]).toMatchObject([409, { error: expect.stringMatching(/192\.0\.2\.1.*--config/) }]);
    }
    expect([snapshot(), api.pokes.count]).toEqual([before, 0]);
    const document = `${SINGLE}api: { allowFrom: [192.0.2.0/24] }\n`;
    expect((await uploadAndRestoreBackup(api, backup, { document })).status).toBe(202);
  });

  test("does not restore the old machine's proxy, CA and image files if the new document has none", async () => {
    const { host, api, firstBoot } = await createMachine();
    const rendered = [PROXY_ENV_FILE, TRUSTED_CERTIFICATES_FILE, IMAGE_BUNDLE_LIST_PATH];
    const backup = await createDecryptedBackup(
      {},
      { files: rendered.map((path) => file(path, "the former machine's")) },
    );
    await uploadAndRestoreBackup(api, backup, { document: SINGLE });
    expect([await firstBoot(), rendered.filter((path) => host.node(path) !== undefined)]).toEqual([0, []]);
  });

  test("reports missing disks up front, and accepts a document with other disks", async () => {
    const { of, host, api, firstBoot, snapshot } = await createMachine();
    const backup = await createDecryptedBackup(
      {},
      { document: RAID_NODE_DOCUMENT.replace("serial: A", "serial: GONE") },
    );
    const before = snapshot();
    expect((await uploadAndRestoreBackup(api, backup)).json["error"]).toMatch(/GONE[^]*--config/);
    expect(snapshot()).toBe(before);
    expect((await uploadAndRestoreBackup(api, backup, { document: RAID_NODE_DOCUMENT })).answer.isOnDataDisk).toBe(
      true,
    );
    expect([await firstBoot(), of.destroyed, host.text(SQLITE_DATASTORE_PATH)]).toEqual([
      0,
      ["A", "B"],
      "as in the backup",
    ]);
  });

  test("restores the overlay key only if the overlay address is the same", async () => {
    const overlay = (address: string) =>
      `${SINGLE}wireguard:\n  - { name: wg0, address: ${address}/24, listenPort: 51820, generateKey: true, peers: [] }\n`;
    const key = file("/etc/systemd/network/corium-keys/wg0.key", "the node's own");
    const backup = await createDecryptedBackup({}, { document: overlay("10.9.0.1"), files: [key] });
    for (const [address, wanted] of [
      ["10.9.0.1", "root:systemd-network"],
      ["10.9.0.2", undefined],
    ] as const) {
      const { host, api } = await createMachine();
      expect((await uploadAndRestoreBackup(api, backup, { document: overlay(address) })).text).toContain("restoring");
      expect(host.node(key.path)?.owner).toBe(wanted as string);
    }
  });

  test("a stack that was handed over to GitOps is not applied again", async () => {
    const { host, state, api, firstBoot } = await createMachine();
    const done = { stack: "cni", keptAt: "/var/lib/k0s/handed-over/cni", atMs: 5 };
    const stack = "{ apiVersion: v1, kind: Namespace, metadata: { name: cni } }";
    const document = `${SINGLE}network: { cni: custom, handover: { mode: manual, stack: cni } }\nmanifests:\n  - { name: cni, files: [{ name: a.yaml, content: "${stack}" }] }\n`;
    const database = serializeTestDatabase(({ handover }) => handover.finish(done));
    expect((await uploadAndRestoreBackup(api, await createDecryptedBackup({}, { document, database }))).text).toContain(
      "restoring",
    );
    expect([await firstBoot(), state.handover.done(), host.paths("/var/lib/k0s/manifests")]).toEqual([0, done, []]);
  });

  test("stops before starting k0s if a stale controller has come online", async () => {
    const { of, host, api, firstBoot, answerAt } = await createMachine();
    await uploadAndRestoreBackup(api, await createDecryptedBackup(THREE_CONTROLLERS, { document: CONTROLLER }));
    answerAt("192.168.1.12:2380");
    expect([await firstBoot(), host.unitTable.has("k0scontroller.service")]).toEqual([1, false]);
    expect(readFakeBootstrapStatus(of)?.error?.[0]).toContain("n2 (192.168.1.12) is reachable");
    answerAt();
    expect([await firstBoot(), host.text(SQLITE_DATASTORE_PATH)]).toEqual([0, "as in the backup"]);
  });

  test("never creates an empty cluster after a power loss: it resumes or requests the backup again", async () => {
    const backup = await createDecryptedBackup({}, { document: SINGLE });
    const outcomes = new Set<string>();
    for (let call = 1; !outcomes.has("undisturbed"); call += 1) {
      const { of, host, api, firstBoot } = await createMachine();
      await uploadAndRestoreBackup(api, backup);
      host.dieAt(call, "during");
      const isDead = await firstBoot().then(
        () => false,
        (thrown: unknown) => thrown instanceof MachineDied || Promise.reject(thrown),
      );
      if (!isDead) {
        outcomes.add("undisturbed");
        continue;
      }
      powerOnFirstBootMachine(of);
      if ((await firstBoot()) === 0) outcomes.add("went on");
      else {
        outcomes.add(readFakeBootstrapStatus(of)?.error?.[0] ?? "");
        expect(host.unitTable.has("k0scontroller.service")).toBe(false);
        expect([(await uploadAndRestoreBackup(api, backup)).status, await firstBoot()]).toEqual([202, 0]);
      }
      expect(host.paths("/var/lib/k0s/").map((path) => host.text(path))).toEqual([
        "as in the backup",
        SAMPLE_CLUSTER_CA,
        "its key",
      ]);
    }
    expect([...outcomes]).toEqual([
      expect.stringContaining("rebooted before the backup was restored"),
      "went on",
      "undisturbed",
    ]);
  }, 120_000);
});
