import { describe, expect, test } from "bun:test";
import type { ApplyBody } from "../../../api/wire.ts";
import { addClusterSettingsToToken } from "../../../k0s/access/token.ts";
import { computeClusterId } from "../../../lib/archive/cluster-id.ts";
import { Secret } from "../../../lib/core/secret.ts";
import { realRandom } from "../../../lib/host/random.ts";
import { createOperatorCa } from "../../../lib/pki/issue.ts";
import { readLastRestoreTimeMs } from "../../../state/restored.ts";
import { fakeCluster } from "../../../test/support/fake-cluster.ts";
import { k0sError, k0sOf } from "../../../test/support/fake-k0s.ts";
import {
  createFakeJoinToken,
  powerOnFirstBootMachine,
  readFakeBootstrapStatus,
} from "../../../test/support/first-boot.ts";
import { CONTROLLER, SINGLE, createMachine } from "../../../test/support/restore-machine.ts";
import { SAMPLE_CLUSTER_CA, createDecryptedBackup, uploadAndRestoreBackup } from "../../../test/support/restoring.ts";
import {
  type DiskFiles,
  K0S_ARRAY,
  SURVIVING_SQLITE,
  attachSurvivingDisk,
  readSampleEtcdDatabase,
} from "../../../test/support/surviving-disk.ts";
import { parseDocument } from "../../../config/load.ts";
import { writeDatastoreRequest } from "../../../state/first-boot-datastore.ts";
import { createDatastoreCheckExecutor } from "./check-step.ts";
import { activeFakeUnit } from "../../../test/stories/story-node.ts";

const ETCD = "etcd/member/snap/db";
const CLUSTER_ID = computeClusterId(SAMPLE_CLUSTER_CA);
const FOREIGN: DiskFiles = { ...SURVIVING_SQLITE, "pki/ca.crt": "another CA", "kubelet.conf": "its credentials" };
const backup = await createDecryptedBackup({}, { document: `${SINGLE}${K0S_ARRAY}` });
const ca = await createOperatorCa({ commonName: "cluster", nowMs: Date.parse("2026-01-01"), random: realRandom });

async function createSurvivor(files: DiskFiles) {
  const machine = await createMachine();
  const { of, host, api, firstBoot } = machine;
  await attachSurvivingDisk(of, files);
  const read = (path: string) => host.text(`/var/lib/k0s/${path}`);
  /** Runs the first boot, and returns its error or "done". */
  const boot = async (): Promise<string> =>
    (await firstBoot()) === 0 ? "done" : (readFakeBootstrapStatus(of)?.error?.join("\n") ?? "");
  return {
    ...machine,
    read,
    boot,
    losePower: () => powerOnFirstBootMachine(of),
    restore: async (prefer?: Record<string, string>): Promise<string> => {
      expect((await uploadAndRestoreBackup(api, backup, { prefer })).status).toBe(202);
      return boot();
    },
    apply: async (document: string, fields: ApplyBody = {}): Promise<string> => {
      const json = { document: `${document}${K0S_ARRAY}`, ...fields };
      expect((await api.call("POST", "/v1/config", { json })).status).toBe(200);
      return boot();
    },
    expectUntouched: (): void => {
      for (const [path, content] of Object.entries(files))
        expect(read(path)).toBe(typeof content === "string" ? content : new TextDecoder().decode(content));
      expect(host.unitTable.has("k0scontroller.service") || host.unitTable.has("k0sworker.service")).toBe(false);
    },
  };
}

const BACKUP_NAME = "corium-n1-442d3cd4-20260302T013000.000Z.tar.age";

describe("a datastore with encrypted Secrets", () => {
  const ownFile = "k0s: { patch: { spec: { api: { rawArgs: [--encryption-provider-config=/own] } } } }\n";
  const database = { "db/state.db": "\0k8s:enc:secretbox:v1:corium-1:\0" };
  const withKey = { ...SURVIVING_SQLITE, ...database, "pki/sa.key": "key", "pki/corium-encryption-used": "" };

  test.each([
    ["without its key", database, "", "the key in /var/lib/k0s/pki is missing"],
    ["with the patch's own file", withKey, ownFile, "cannot read the Secrets"],
    ["with its key", withKey, "", "done"],
  ])("%s: the first boot ends as expected", async (_, files, blocks, outcome) => {
    const { apply } = await createSurvivor(files);
    expect(await apply(SINGLE + blocks)).toContain(outcome);
  });
});

describe("a restore", () => {
  test("goes on if the reused disk has no datastore", async () => {
    const { restore, read } = await createSurvivor({ "kubelet.conf": "a worker's" });
    expect([await restore(), read("db/state.db"), read("kubelet.conf")]).toEqual([
      "done",
      "as in the backup",
      undefined,
    ]);
  });

  test("stops at one, also after a power loss, and a general choice does not delete it unseen", async () => {
    const { restore, losePower, boot, expectUntouched } = await createSurvivor({
      ...SURVIVING_SQLITE,
      "kubelet.conf": "old",
    });
    expect(await restore()).toMatch(/disk: a SQLite datastore of cluster 442d3cd4, last written at 20/);
    losePower();
    expect(await boot()).toContain("run `cctl restore` again");
    expect(await restore({ "*": "backup" })).toContain("--prefer datastore=backup");
    expectUntouched();
  });

  test("stops at a datastore that an interrupted restore has set aside", async () => {
    const { restore, expectUntouched } = await createSurvivor({
      "restore-old/db/state.db": "survivor",
      "restore-old/pki/ca.crt": SAMPLE_CLUSTER_CA,
    });
    expect(await restore({ datastore: "disk" })).toContain("a restore was interrupted there");
    expectUntouched();
  });

  test("stops if the disk cannot be read", async () => {
    const { host, restore, expectUntouched } = await createSurvivor(SURVIVING_SQLITE);
    const stat = host.files.stat.bind(host.files);
    const failing: typeof stat = async (path, options) =>
      path.endsWith("state.db") && host.node(path)
        ? { ok: false, error: { code: "EIO", message: "I/O error" } }
        : stat(path, options);
    Object.assign(host.files, { stat: failing });
    expect(await restore()).toContain("I/O error");
    expectUntouched();
  });

  test("never starts another cluster's datastore, and replaces it only when told to", async () => {
    const { restore, read, expectUntouched } = await createSurvivor(FOREIGN);
    expect(await restore({ datastore: "disk" })).toContain("it is not the backup's cluster");
    expectUntouched();
    expect(await restore({ datastore: "backup" })).toBe("done");
    expect([read("db/state.db"), read("kubelet.conf")]).toEqual(["as in the backup", undefined]);
  });

  test.each([
    ["a replaced one", SURVIVING_SQLITE],
    ["none", {}],
  ])("does not take its own data for a conflict after a power loss, if the disk had %s", async (_, files) => {
    const { host, api, restore, losePower, read } = await createSurvivor(files);
    const repair = k0sOf(host).on("install", k0sError("interrupted"));
    expect(await restore({ datastore: "backup" })).toContain("interrupted");
    repair();
    losePower();
    expect((await uploadAndRestoreBackup(api, backup, { isDry: true })).answer.conflicts).toBeUndefined();
    if (files === SURVIVING_SQLITE)
      expect(await restore({ datastore: "disk" })).toContain("has replaced the datastore");
    expect([await restore(), read("db/state.db")]).toEqual(["done", "as in the backup"]);
  });

  test("can still take the backup after k0s has failed on the disk's datastore", async () => {
    const { host, state, restore, read } = await createSurvivor(SURVIVING_SQLITE);
    const repair = k0sOf(host).on("install", k0sError("failed"));
    expect([await restore({ datastore: "disk" }), read("db/state.db")]).toEqual([
      expect.stringContaining("failed"),
      "survivor",
    ]);
    repair();
    expect([await restore({ datastore: "backup" }), read("db/state.db")]).toEqual(["done", "as in the backup"]);
    expect(read("corium-restored-at")).toBe(`${readLastRestoreTimeMs(state.meta)}\n`);
  });
});

test("a stop at the datastore also reports the conflicts of later steps", async () => {
  const { host, state } = await createMachine();
  host.put("/var/lib/k0s/db/state.db", "survivor");
  writeDatastoreRequest(state.meta, { expected: {} });
  const { document } = parseDocument(SINGLE, { nowMs: 0 });
  const callbacks = { warn() {}, listLaterConflicts: async () => [{ subject: "shop/db", sides: [] }] };
  const step = { kind: "restore:datastore", id: "datastore", title: "", filesystems: ["a"], addresses: [] } as const;
  const checked =
    document &&
    (await createDatastoreCheckExecutor(state, document, callbacks).run(step, {
      host,
      secrets: new Map(),
      report() {},
    }));
  expect(checked).toMatchObject({ error: { conflicts: [{ subject: "datastore" }, { subject: "shop/db" }] } });
});

test("a restore in service notes itself on the data disk", async () => {
  const { host, state, api, ended } = await createMachine(`${SINGLE}${K0S_ARRAY}`);
  host.unitTable.set("var-lib-k0s.mount", { ...activeFakeUnit });
  expect((await uploadAndRestoreBackup(api, backup)).status).toBe(202);
  await ended();
  expect(host.text("/var/lib/k0s/corium-restored-at")).toBe(`${readLastRestoreTimeMs(state.meta)}\n`);
});

describe("a machine that creates its cluster", () => {
  const withEtcd = (name: "one-member" | "two-members") => ({
    [ETCD]: readSampleEtcdDatabase(name),
    "pki/ca.crt": SAMPLE_CLUSTER_CA,
  });

  test.each([
    [SINGLE, SURVIVING_SQLITE, {}],
    [SINGLE, SURVIVING_SQLITE, { expectedCluster: { id: CLUSTER_ID, hasWorkers: true } }],
    [CONTROLLER, withEtcd("one-member"), { expectedCluster: { id: CLUSTER_ID } }],
  ])("starts on the datastore if nothing speaks against it (%#)", async (document, files, fields) => {
    const { apply, read } = await createSurvivor(files);
    expect([await apply(document, fields), read("pki/ca.crt")]).toEqual(["done", SAMPLE_CLUSTER_CA]);
  });

  test.each([
    ["only with storage.type: sqlite", CONTROLLER, SURVIVING_SQLITE, {}],
    ["no quorum without the other members (192.168.1.12, n1)", CONTROLLER, withEtcd("two-members"), {}],
    ["which may be newer", SINGLE, SURVIVING_SQLITE, { expectedCluster: { id: CLUSTER_ID, backup: "b" } }],
    ["--prefer datastore=disk", SINGLE, SURVIVING_SQLITE, { expectedCluster: {} }],
    [
      "in place of cluster 442d3cd4",
      SINGLE,
      FOREIGN,
      { expectedCluster: { id: CLUSTER_ID }, prefer: { datastore: "disk" } },
    ],
    [
      "are in service",
      SINGLE,
      FOREIGN,
      { expectedCluster: { id: CLUSTER_ID, hasWorkers: true }, prefer: { datastore: "file" } },
    ],
    ["reset the workers", SINGLE, {}, { expectedCluster: { id: CLUSTER_ID, hasWorkers: true } }],
    ["pass --prefer datastore=file", SINGLE, {}, { expectedCluster: { backup: BACKUP_NAME } }],
    ["leave out --prefer", SINGLE, {}, { expectedCluster: {}, prefer: { datastore: "disk" } }],
  ])("stops with: %s", async (message, document, files, fields) => {
    const { apply, expectUntouched } = await createSurvivor(files);
    expect(await apply(document, fields)).toContain(message);
    expectUntouched();
  });

  test("stops if its etcd member had another address", async () => {
    const { host, apply } = await createSurvivor(withEtcd("one-member"));
    const link = {
      ifname: "eth0",
      flags: ["UP", "LOWER_UP"],
      addr_info: [{ family: "inet", local: "192.168.1.77", prefixlen: 24, scope: "global" }],
    };
    host.programs.set("ip", ({ argv }) => JSON.stringify(argv.includes("addr") ? [link] : []));
    expect(await apply(CONTROLLER)).toContain("give this machine the address 192.168.1.10");
  });

  test.each([
    [computeClusterId("another CA").slice(0, 8), "survivor"],
    ["file", undefined],
  ])("takes or deletes another cluster's datastore with the choice %s", async (datastore, content) => {
    const { apply, read } = await createSurvivor(FOREIGN);
    const outcome = await apply(SINGLE, { expectedCluster: { id: CLUSTER_ID }, prefer: { datastore } });
    expect([outcome, read("db/state.db")]).toEqual(["done", content]);
  });
});

describe("a joining machine", () => {
  const MEMBER = { [ETCD]: "old", "pki/ca.crt": ca.certificate, "manifests/old/a.yaml": "old", "kubelet.conf": "old" };

  async function createJoiner(files: DiskFiles, role = "controller", restoredAtMs?: number) {
    const machine = await createSurvivor(files);
    machine.host.setHttp(Object.assign(fakeCluster(ca), { storedSecrets: "encrypted" }).http);
    const [user, port] = role === "worker" ? ["kubelet-bootstrap", 6443] : ["controller-bootstrap", 9443];
    const plain = new Secret("token", createFakeJoinToken(user, ca.certificate, `https://192.0.2.10:${port}`));
    const token = addClusterSettingsToToken(plain, {
      kubeletDirectory: "/var/lib/kubelet",
      inherited: {},
      revoked: [],
      restoredAtMs,
    });
    machine.host.put("/var/lib/corium/token", token.ok ? token.value.reveal() : "");
    const document = `role: ${role}\nnode: { name: n2 }\njoin: { tokenFrom: { file: /var/lib/corium/token } }\n`;
    const join = (datastore?: string) => machine.apply(document, datastore ? { prefer: { datastore } } : {});
    return { ...machine, join, listLeft: () => Object.keys(MEMBER).filter(machine.read) };
  }

  test.each([
    ["that was never restored", {}, undefined],
    ["that it joined after the last restore", { "corium-restored-at": "7\n" }, 7],
  ])("deletes what it had as a member of a cluster %s", async (_, more, restoredAtMs) => {
    const { join, listLeft } = await createJoiner({ ...MEMBER, ...more }, "controller", restoredAtMs);
    expect([await join(), listLeft()]).toEqual(["done", []]);
  });

  test("stops if the cluster has been restored since, and passes that restore on once it has joined", async () => {
    const { state, join, read, listLeft, expectUntouched } = await createJoiner(MEMBER, "controller", 7);
    expect(await join("disk")).toContain("a backup that may be older");
    expectUntouched();
    expect([await join("backup"), listLeft()]).toEqual(["done", []]);
    expect([read("corium-restored-at"), readLastRestoreTimeMs(state.meta)]).toEqual(["7\n", 7]);
  });

  test.each([
    ["controller", { ...MEMBER, "pki/ca.crt": "another CA" }],
    ["controller", { [ETCD]: "without its CA" }],
    ["worker", FOREIGN],
  ])("stops as a %s at a datastore that is not known to be its cluster's", async (role, files) => {
    const { join, listLeft, expectUntouched } = await createJoiner(files, role);
    expect(await join("backup")).toContain("--prefer datastore=file");
    expectUntouched();
    expect([await join("file"), listLeft()]).toEqual(["done", []]);
  });

  test("drops the CA and the credentials that it had as another cluster's worker", async () => {
    const { join, listLeft } = await createJoiner({ "pki/ca.crt": "another CA", "kubelet.conf": "old" }, "worker");
    expect([await join(), listLeft()]).toEqual(["done", []]);
  });
});
