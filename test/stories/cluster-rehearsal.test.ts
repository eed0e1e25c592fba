/** Tests `cctl cluster apply --restore --rehearse`. The spare's installation and first boot are simulated. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { InstallOffer } from "../../api/wire.ts";
import { computeClusterId } from "../../lib/archive/cluster-id.ts";
import { formatBackupFileName } from "../../lib/archive/names.ts";
import { streamFromChunks } from "../../lib/archive/stream.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { readRestoreRecord, recordRestoreTime, writeRestoreRecord } from "../../state/restored.ts";
import { beginOperation } from "../../state/runner.ts";
import { fakeImageBundlePrograms, sampleImageBundle } from "../support/fake-images.ts";
import { createFirstBootMachine } from "../support/first-boot.ts";
import { createTestRestoreService, packK0sArchive, serializeTestDatabase } from "../support/restoring.ts";
import { SAMPLE_BACKUP_CONTENT, SAMPLE_BACKUP_FACTS, encryptSampleBackup } from "../support/sample-backup.ts";
import { type ClusterSite, createClusterSite, parseStoryDocument } from "./cluster-site.ts";
import type { StoryNode } from "./story-node.ts";

setDefaultTimeout(300_000);

const BUNDLES = [sampleImageBundle("shop"), sampleImageBundle("till")];
const SPARE_MAC = "52:54:00:00:00:31";
const [OLDER, NEWEST] = ["2026-03-01T01:30:00.000Z", "2026-03-02T01:30:00.000Z"];
const CLUSTER = { name: "shop", id: computeClusterId("the cluster's CA\n") };
const nameBackup = (at: string): string => formatBackupFileName("c1", CLUSTER.id, at);
const offerDisk = (serial: string, sizeBytes: number, consent: InstallOffer["consent"] = "none"): InstallOffer => {
  const content = consent === "none" ? "" : "ext4";
  return { path: `/dev/${serial}`, serial, ref: { serial }, sizeBytes, isAccepted: true, consent, content, reason: "" };
};

let site: ClusterSite;
let directory: string;
let recipient: string;
let bucket: Map<string, Uint8Array>;

function writeClusterFile({ all = "", controllers = "", w1 = {} } = {}): void {
  const [shop, till] = BUNDLES.map(({ name, sha256 }) => ({ name, sha256 }));
  const passwordFrom = { file: "/etc/corium/secrets/pull" };
  const document = { images: [till], registries: [{ host: "r.example", user: "ann", passwordFrom }] };
  const machines = [
    { name: "c1", role: "controller+worker", address: "127.0.0.11:1", document: { images: [shop] } },
    { name: "w1", role: "worker", address: "127.0.0.21:1", document, ...w1 },
  ];
  const text = `all:
  cluster: { name: shop, endpoint: 10.0.0.50 }
  ${all}
controllers:
  ${controllers}
  backup:
    enabled: true
    recipients: [${recipient}]
    s3: { endpoint: "https://s3.test", bucket: shop, accessKeyId: id, secretAccessKeyFrom: { file: /etc/corium/secrets/s3 } }
machines: ${JSON.stringify(machines)}\n`;
  site.operator.put(join(directory, "cluster.yaml"), text);
}

async function addBackup(at: string, more = "", files = SAMPLE_BACKUP_CONTENT.files): Promise<void> {
  const controllers = [{ name: "c1", address: "192.0.2.11", isSelf: true }];
  const facts = { at, hostname: "c1", cluster: CLUSTER, controllers, nodes: ["c1", "w1"], datastore: "etcd" as const };
  const k0s = packK0sArchive({ "etcd-snapshot.db": at, "pki/ca.crt": "the cluster's CA\n", "pki/ca.key": "its key" });
  const content = { k0s, database: serializeTestDatabase(), document: `role: controller+worker\n${more}` };
  const sealed = await encryptSampleBackup(
    { ...SAMPLE_BACKUP_FACTS, ...facts, volumes: [{ node: "w2", path: "/var/lib/volumes/pvc-1_shop_db" }] },
    { ...SAMPLE_BACKUP_CONTENT, ...content, files },
    [recipient],
  );
  if (!sealed.ok) throw new Error(sealed.error.message);
  bucket.set(nameBackup(at), sealed.value.bytes);
}

beforeEach(async () => {
  [site, bucket] = [createClusterSite(), new Map()];
  directory = mkdtempSync(join(tmpdir(), "corium-rehearsal-"));
  mkdirSync(join(directory, "images"));
  // cctl lists the directory through the fake host, and reads large files from the real disk.
  for (const { name, content } of BUNDLES) {
    writeFileSync(join(directory, "images", `${name}-1.4.tar`), content);
    site.operator.put(join(directory, "images", `${name}-1.4.tar`), "");
  }
  for (const name of ["s3", "pull"]) site.operator.put(join(directory, "secrets", name), `the new ${name} key`);
  await site.cctl("pki init");
  recipient = /age1\w+/.exec((await site.cctl("backup key")).out)?.[0] ?? "";
  for (const at of [OLDER, NEWEST]) await addBackup(at);
  writeClusterFile();
});
afterEach(async () => {
  await site.close();
  rmSync(directory, { recursive: true });
});

/** Unless the first boot fails, the workload runs at once. */
function runFirstBoot(node: StoryNode, text: string, fails: boolean): void {
  const { machine: host, state } = node;
  const operation = beginOperation({ host, state, version: "0.1.0" }, "bootstrap", { kind: "document" });
  const restored = readRestoreRecord(state.meta);
  if (!operation.ok || restored === undefined) throw new Error("the spare would have created a cluster");
  if (fails) return operation.value.fail("k0s did not start");
  node.bootstrap(text);
  operation.value.succeed();
  writeRestoreRecord(state.meta, { ...restored, workload: { sinceMs: 0, notRunning: [], state: "finished" } });
  recordRestoreTime(state.meta, host.clock.nowMs());
}

async function bootSpare({ isLive = false, isClaimed = true, disks = [offerDisk("A", 1)], canEncrypt = false } = {}) {
  const node = await site.boot("spare", 31, { isLive, isClaimed });
  const { machine, state, services, boot } = node;
  const spare = { ...node, contacted: [] as string[], installs: [] as string[], stage: "idle", failsFirstBoot: false };
  const blank = createFirstBootMachine(undefined).host;
  for (const path of ["/proc/meminfo", "/sys/fs/cgroup/cgroup.controllers"]) machine.put(path, blank.text(path) ?? "");
  for (const [name, program] of Object.entries({ ...fakeImageBundlePrograms, ip: blank.programs.get("ip") }))
    if (program !== undefined) machine.programs.set(name, program);
  machine.setHttp(async ({ url }) => (spare.contacted.push(url), fail("tls", "the original is running")));
  const openBucket = ({ secretAccessKey }: { readonly secretAccessKey: Secret }) => ({
    list: async () =>
      secretAccessKey.reveal() === "the new s3 key"
        ? ok([...bucket].map(([key, { length }]) => ({ key, sizeBytes: length })))
        : fail("refused", "access denied"),
    get: (key: string) => streamFromChunks(bucket.get(key) ?? new Uint8Array()),
  });
  const rebootFromDisk = (): void => {
    [boot.mode, spare.stage] = ["disk", "waiting"];
    Object.assign(services, {
      isInstalled: true,
      install: undefined,
      restore: createTestRestoreService(machine, state),
    });
  };
  const startUnlessRunning = async () => {
    const text = state.documents.latest()?.text ?? "";
    if (boot.mode === "live" && text.includes("install")) {
      spare.installs.push(text);
      rebootFromDisk();
    } else if (parseStoryDocument(text)?.role !== undefined) runFirstBoot(node, text, spare.failsFirstBoot);
    return ok(undefined);
  };
  const stage = async () => spare.stage;
  Object.assign(services.bootstrap, { state: stage, settled: stage, startUnlessRunning });
  const install = { offers: async () => ok({ disks, canMirror: false, ...(canEncrypt && { canEncrypt }) }) };
  Object.assign(services, { install, repositories: { openBucket } });
  if (!isLive) rebootFromDisk();
  return Object.assign(spare, { rebootFromDisk });
}

const rehearse = (target: string, flags = "--yes", answers?: readonly string[]) =>
  site.cctl(
    `cluster apply -f ${directory}/cluster.yaml --restore --rehearse ${target} ${flags}`.trim(),
    answers && { answers },
  );

/** Plans the real restore, with the spare as the only machine of the file. */
function restoreOnto(spare: StoryNode) {
  const file = join(directory, "cluster.yaml");
  const alone = `machines: [{ name: c1, role: controller+worker, address: "${spare.address}" }]\n`;
  site.operator.put(file, (site.operator.text(file) ?? "").replace(/^machines: .*\n/m, alone));
  return site.cctl(`cluster apply -f ${file} --restore --dry-run`);
}

const readRehearsedAt = ({ state }: StoryNode) => readRestoreRecord(state.meta)?.rehearsal?.of.backupAt;

test("rehearses the newest backup with the files of all machines, and leaves the original and its record alone", async () => {
  const spare = await bootSpare();
  const record = JSON.stringify({
    clusterId: CLUSTER.id,
    machines: { c1: { fingerprint: "x", address: "127.0.0.11:1" } },
  });
  site.operator.put("/home/ann/.corium/clusters/shop.json", record);
  const readFiles = () => site.operator.paths().map((path) => [path, site.operator.text(path)]);
  const before = readFiles();
  const { status, all } = await rehearse(spare.address);
  expect(status, all).toBe(0);
  expect(all).toMatch(/the original's addresses: 192\.0\.2\.11, 10\.0\.0\.50\n[^]*rehearsal passed/);
  expect(all).toContain("in a real restore, the volumes of w2 are not restored");
  expect([readRehearsedAt(spare), spare.contacted, readFiles()]).toEqual([NEWEST, [], before]);
  expect(site.documentOf("spare")).toMatchObject({
    cluster: { name: "shop-rehearsal" },
    images: [{ name: "shop" }, { name: "till" }],
  });
  const secrets = spare.machine.paths("/etc/corium/secrets/").filter((path) => !path.endsWith("/.history"));
  expect(secrets.map((path) => spare.machine.text(path))).toEqual(["hunter2", "the new s3 key"]);
});

test("claims a machine that runs from boot media, and installs it on its largest blank disk, with one question", async () => {
  const disks = [offerDisk("SMALL", 1), offerDisk("LARGE", 2), offerDisk("USED", 3, "wipe")];
  const spare = await bootSpare({ isLive: true, isClaimed: false, disks });
  writeClusterFile({ all: "install: { disk: { serial: USED }, wipe: true, encrypt: tpm2 }" });
  const { status, all } = await rehearse(spare.address, "", ["y", spare.code(), "y"]);
  expect(status, all).toBe(0);
  expect(all).toMatch(/on a plain disk[^]*installs Corium and reboots; disks:[^]*Install spare .*, and rehearse/);
  expect([spare.installs, readRehearsedAt(spare)]).toEqual([["install: { disk: { serial: LARGE } }\n"], NEWEST]);
});

test("a spare that was installed again keeps its name, and the next commands reach it", async () => {
  const spare = await bootSpare();
  await site.cctl(`rename ${spare.address} bench`);
  for (const path of site.operator.paths("/home/ann/.corium/")) {
    const text = site.operator.text(path) ?? "";
    if (text.includes(spare.fingerprint))
      site.operator.put(path, text.replace(spare.fingerprint, `SHA256:${"A".repeat(43)}`));
  }
  const { status, all } = await rehearse("bench", "", ["y", "y"]);
  expect([status, all]).toEqual([0, expect.stringContaining("same fingerprint?")]);
  expect((await site.cctl("status bench")).out).toContain("rehearsal");
});

test("a dry run changes nothing, and prints one JSON object without secrets", async () => {
  const spare = await bootSpare({ isLive: true, canEncrypt: true });
  writeClusterFile({ all: "install: { disk: { serial: X }, encrypt: tpm2 }" });
  const { status, out, all } = await rehearse(spare.address, `--dry-run -o json --backup ${nameBackup(OLDER)}`);
  expect([status, JSON.parse(out)], all).toMatchObject([
    0,
    { status: "planned", restore: { at: OLDER }, installation: { willInstall: true } },
  ]);
  expect(all).not.toMatch(/the new s3 key|plain disk/);
  expect([spare.installs, spare.machine.paths("/etc/corium/secrets/")]).toEqual([[], []]);
});

test.each([
  ["has no blank disk", [offerDisk("USED", 1, "wipe")]],
  ["Corium is already installed", [offerDisk("A", 1), offerDisk("NODE", 1, "wipe-own")]],
])("installs nothing on a machine of which it must say: %s", async (text, disks) => {
  const spare = await bootSpare({ isLive: true, disks });
  const { status, all } = await rehearse(spare.address);
  expect([status, all, spare.installs]).toEqual([1, expect.stringContaining(text), []]);
});

test("names all that is missing from the safe and wrong in the file at once, and changes nothing", async () => {
  const spare = await bootSpare({ isLive: true });
  const removeFiles = (...names: readonly string[]) =>
    Promise.all(names.map((name) => site.operator.files.remove(join(directory, name))));
  await removeFiles("secrets/pull", "images/shop-1.4.tar", "images/till-1.4.tar");
  writeClusterFile({ all: "network: { cni: calico }" });
  const refused = await rehearse(spare.address);
  expect([refused.status, refused.out]).toEqual([
    1,
    expect.stringMatching(/w1: .* needs the secret pull[^]*bundle shop with[^]*bundle till with[^]*network\.cni/),
  ]);
  await removeFiles("secrets/s3");
  expect((await rehearse(spare.address)).out).toMatch(/c1: .* secret s3[^]*secret pull[^]*bundle till with/);
  expect(spare.installs).toEqual([]);
});

test("stops where the file conflicts with the backup, as the real restore does, until --prefer chooses", async () => {
  const spare = await bootSpare();
  await addBackup(NEWEST, "volumes: {}\nbackup: { enabled: true, volumes: { path: /srv/copies } }\n");
  const refused = await rehearse(spare.address);
  expect([refused.status, refused.out, readRehearsedAt(spare)]).toEqual([
    1,
    expect.stringMatching(/conflicts:\n.*backup\.volumes/),
    undefined,
  ]);
  expect((await rehearse(spare.address, "--dry-run --volume-data none")).status).toBe(0);
  const { status, all } = await rehearse(spare.address, "--yes --prefer c1:backup.volumes=file");
  expect(status, all).toBe(0);
});

test("stops at a secret manifest that lacks an object of the backup's, in a rehearsal and in a restore", async () => {
  const spare = await bootSpare();
  const path = "/etc/corium/secrets/keys";
  const stack = `manifests: [{ name: shop, files: [{ name: keys.yaml, contentFrom: { file: ${path} } }] }]`;
  const [db, tls] = ["db", "tls"].map(
    (name) => `{ apiVersion: v1, kind: Secret, metadata: { name: ${name}, namespace: shop }, data: { a: c2VzYW1l } }\n`,
  );
  await addBackup(NEWEST, `${stack}\n`, [{ path, mode: 0o600, content: Buffer.from(`${db}---\n${tls}`) }]);
  writeClusterFile({ controllers: stack });
  expect((await rehearse(spare.address, "--dry-run")).status).toBe(0);
  site.operator.put(join(directory, "secrets", "keys"), `${db}`);
  const rehearsal = await rehearse(spare.address);
  for (const { status, all } of [rehearsal, await restoreOnto(spare)]) {
    expect([status, all]).toEqual([1, expect.stringMatching(/conflicts:\n.*manifests\.shop[^]*Secret\/shop\/tls/)]);
    expect(all).not.toContain("c2VzYW1l");
  }
});

test("waits for an installation that an interrupted run has started", async () => {
  const spare = await bootSpare({ isLive: true });
  spare.stage = "running";
  const onPrint = (text: string): void => {
    if (!text.includes("installing")) return;
    spare.rebootFromDisk();
    spare.services.status.invalidate();
  };
  const command = `cluster apply -f ${directory}/cluster.yaml --restore --rehearse ${spare.address} --yes`;
  const { status, all } = await site.cctl(command, { onPrint });
  expect([status, spare.installs], all).toEqual([0, []]);
});

test("starts a failed rehearsal again, continues a running one, and takes no other backup for it", async () => {
  const spare = await bootSpare();
  spare.failsFirstBoot = true;
  expect((await rehearse(spare.address, `--yes --backup ${nameBackup(OLDER)}`)).status).toBe(1);
  spare.failsFirstBoot = false;
  expect([(await rehearse(spare.address)).status, readRehearsedAt(spare)]).toEqual([0, NEWEST]);
  expect((await rehearse(spare.address)).all).toMatch(/continues that rehearsal[^]*rehearsal passed/);
  site.operator.put("shop.age", bucket.get(nameBackup(NEWEST)) ?? "");
  expect((await rehearse(spare.address, "--yes --backup shop.age")).status).toBe(0);
  const other = await rehearse(spare.address, `--yes --backup ${nameBackup(OLDER)}`);
  expect([other.status, other.err]).toEqual([1, expect.stringContaining("is already a rehearsal")]);
});

test("says how to use a spare that has only a MAC address, or that still rehearses", async () => {
  expect((await rehearse(SPARE_MAC)).err).toContain("pass its address to --rehearse");
  const spare = await bootSpare();
  expect((await rehearse(spare.address)).status).toBe(0);
  const { status, all } = await restoreOnto(spare);
  expect([status, all]).toEqual([1, expect.stringContaining(`cctl reset ${spare.address} --destroy-cluster`)]);
});

test("refuses a machine of the file, of another cluster's record, or in service", async () => {
  const spare = await bootSpare();
  const refuse = async (target = spare.address): Promise<string> => (await rehearse(target)).err;
  expect(await refuse("127.0.0.21:1")).toContain("is the machine w1 of cluster shop in the file");
  writeClusterFile({ w1: { mac: SPARE_MAC } });
  for (const target of [SPARE_MAC, spare.address]) expect(await refuse(target)).toContain("is the machine w1");
  writeClusterFile();
  const path = "/home/ann/.corium/clusters/other.json";
  for (const w9 of [{ fingerprint: spare.fingerprint }, { fingerprint: "old", mac: SPARE_MAC }]) {
    site.operator.put(path, JSON.stringify({ machines: { w9 } }));
    expect(await refuse()).toContain(`is a machine of the cluster in ${path}`);
  }
  await site.operator.files.remove(path);
  spare.bootstrap("role: single\n");
  expect(await refuse()).toContain("is or is becoming part of a cluster");
  expect(spare.machine.paths("/etc/corium/secrets/")).toEqual([]);
});

test.each([
  ["10.0.0.50", "the endpoint"],
  ["10.0.0.21", "the machine w1"],
])("refuses %s, which is %s of the original, without connecting to it", async (address, what) => {
  writeClusterFile({ w1: { document: { links: [{ match: "eth0", addresses: ["10.0.0.21/24"] }] } } });
  const command = `cluster apply -f ${directory}/cluster.yaml --restore --rehearse ${address}`;
  const { err } = await site.cctl(command, { openConnection: () => Promise.reject(new Error("it connected")) });
  expect(err).toContain(`${address} is ${what} of cluster shop`);
});

test.each([
  ["--replace w1 --powered-off c1", "cannot be combined with --replace, --powered-off"],
  ["--kubeconfig shop.kubeconfig", "cannot be combined with --kubeconfig"],
  ["--netboot pxe --interface eth0", "takes the spare's MAC address"],
])("refuses %s", async (flags, text) => {
  expect((await rehearse("127.0.0.31:1", flags)).err).toContain(text);
});

test("needs --restore, so that the file is never applied in its place", async () => {
  const { err } = await site.cctl(`cluster apply -f ${directory}/cluster.yaml --rehearse 127.0.0.31:1 --yes`);
  expect(err).toContain("--rehearse needs --restore");
});

test("a newer rule stops neither a restore nor a rehearsal for a value that the backup has", async () => {
  const spare = await bootSpare();
  spare.machine.setHttp(async () => fail("unreachable", "the original is off"));
  const node = (swappiness: string): string => `node: { name: c1, sysctls: { vm.swappiness: ${swappiness} } }`;
  await addBackup(NEWEST, `${node("10 percent")}\nkubernetes:\n`);
  const write = (swappiness: string): void =>
    writeClusterFile({ controllers: `${node(swappiness).replace("name: c1, ", "")}\n  kubernetes:` });
  for (const run of [() => restoreOnto(spare), () => rehearse(spare.address)]) {
    write("20 percent");
    const refused = await run();
    expect([refused.status, readRehearsedAt(spare)]).toEqual([1, undefined]);
    expect(refused.all).toMatch(/error: \S*node.sysctls/);
    write("10 percent");
    const { status, all } = await run();
    expect(status, all).toBe(0);
  }
});
