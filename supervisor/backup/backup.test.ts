import { afterEach, describe, expect, test } from "bun:test";
import { realRandom } from "../../lib/host/random.ts";
import { K0S_BACKUP_UNIT } from "../../k0s/backup.ts";
import { SITE_CA_PATH } from "../../lib/core/paths.ts";
import { createLegacyServerCertificate } from "../../test/support/mint-server.ts";
import type { CertificateAndKey } from "../../lib/pki/model.ts";
import { beginOperation } from "../../state/runner.ts";
import {
  buildFakeK0sArchive,
  createBackupTestNode,
  PLAINTEXT_MARKER,
  DAY_MS,
  type FakeBackups,
} from "../../test/support/fake-backups.ts";
import { TEST_S3_CREDENTIALS, type FakeS3Server, startFakeS3Server } from "../../test/support/s3-server.ts";
import { decryptSampleBackup } from "../../test/support/sample-backup.ts";
import {
  advanceClock,
  ann,
  BACKUP_DIR,
  createNode,
  DISK,
  readBackupStatus,
  runNextDay,
} from "../../test/support/scheduled-backups.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { CLOCK_SUSPECT_PATH } from "../node/clock-problem.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { removeStaleBackupStaging } from "./staging-cleanup.ts";
import { createBackupWithinOperation } from "./create.ts";
import { ON_DEMAND_BACKUP_DIR } from "./model.ts";
import { SCHEDULED_BACKUP_MAX_WAIT_MS, runScheduledBackup } from "./operation.ts";
import { listStoredBackups } from "./stored.ts";

const parseBackupDays = (names: Iterable<string>): readonly string[] =>
  [...names].flatMap((name) => /corium-n1(?:_seq\d+)?-\w{8}-2026(\d{4})T[\d.]+Z\.tar\.age$/.exec(name)?.[1] ?? []);
const storedBackupDays = ({ host }: FakeBackups, directory = BACKUP_DIR) => parseBackupDays(host.paths(directory));
async function listDaysNewestFirst({ ports }: FakeBackups): Promise<readonly string[]> {
  const document = createCurrentDocumentReader(ports.state)()?.document;
  if (document === undefined) throw new Error("the node has no document");
  return parseBackupDays((await listStoredBackups(ports, document)).backups.map(({ name }) => name));
}

async function openFirstBackup({ host }: FakeBackups, directory = BACKUP_DIR) {
  const [name = ""] = host.paths(directory);
  const backup = await decryptSampleBackup({ name, bytes: host.node(name)?.content ?? new Uint8Array() }, ann.key);
  if (!backup.ok) throw new Error(backup.error.message);
  return backup.value;
}

describe("a scheduled backup", () => {
  test("is reported as a problem if the schedule never fires", async () => {
    const node = createNode();
    node.host.programs.set("systemd-analyze", () => "Normalized form: *-02-30 00:00:00\n    Next elapse: never\n");
    expect((await readBackupStatus(node))?.problem).toContain("no future run time");
  });

  test.each([
    [false, 1],
    [true, 2],
  ])(
    "with encrypted Secrets (%p) has format %d, of which older releases accept only 1",
    async (isEncrypted, format) => {
      const node = createNode(undefined, "single\nkubernetes: {encryptSecrets: false}");
      if (isEncrypted) node.host.put("/var/lib/k0s/pki/corium-encryption-used", "");
      await runNextDay(node);
      const { manifest } = await openFirstBackup(node);
      expect([manifest.encryptedSecrets === true, manifest.format]).toEqual([isEncrypted, format]);
    },
  );

  test("is recorded as an operation, contains the node's data and leaves no plaintext behind", async () => {
    const node = createNode();
    node.host.put("/var/lib/corium/api/server.key", "key", { mode: 0o600 });
    node.host.put("/var/lib/corium/undo/old", "not wanted");
    expect(await runNextDay(node)).toBe("good");
    const { manifest, k0s, files, document } = await openFirstBackup(node);
    expect(manifest).toMatchObject({
      at: "2026-01-02T00:00:00.000Z",
      k0sVersion: "v1.36.3+k0s.2",
      datastore: "sqlite",
      controllers: [{ name: "n1", address: "192.0.2.11", isSelf: true }],
    });
    expect([k0s, document]).toEqual([buildFakeK0sArchive(node), expect.stringContaining("role: single")]);
    expect(files.map(({ path }) => path)).toEqual(["/etc/corium/secrets/registry", "/var/lib/corium/api/server.key"]);
    const readable = node.host.paths().filter((path) => node.host.text(path)?.includes(PLAINTEXT_MARKER));
    expect(readable).toEqual(["/var/lib/corium/etc/corium/secrets/registry"]);
    expect(node.host.paths(BACKUP_DIR).map((path) => node.host.node(path)?.mode)).toEqual([0o600]);
    expect(node.ports.state.operations.list()).toMatchObject([{ kind: "backup", phase: "succeeded" }]);
  });

  test("records the default route's address on a single node that has no recorded address", async () => {
    const node = createNode();
    recordBaseline(node.ports.state, node.ports.state.baseline.get()?.document.text ?? "", { addresses: {} });
    const link = (ifname: string, local: string) => ({
      ifname,
      link_type: "ether",
      addr_info: [{ family: "inet", local, prefixlen: 24, scope: "global" }],
    });
    node.host.programs.set("ip", ({ argv }) =>
      JSON.stringify(
        argv.includes("addr")
          ? [link("kube-bridge", "10.244.0.1"), link("eth0", "192.0.2.31")]
          : [{ dst: "default", dev: "eth0", gateway: "192.0.2.1" }],
      ),
    );
    await runNextDay(node);
    expect((await openFirstBackup(node)).manifest.controllers).toEqual([
      { name: "n1", address: "192.0.2.31", isSelf: true },
    ]);
  });

  test("lists the etcd members in the manifest", async () => {
    const node = createNode(undefined, "controller");
    node.members.set("etcd-snapshot.db", PLAINTEXT_MARKER).delete("kine-state-backup.db");
    await runNextDay(node);
    const controllers = [{ name: "n1", address: "n1", isSelf: true }];
    expect((await openFirstBackup(node)).manifest).toMatchObject({ datastore: "etcd", controllers });
  });

  test.each([
    ["kine-state-backup.db", "contains neither an etcd nor an SQLite datastore"],
    ["pki/ca.key", "does not contain pki/ca.key"],
  ])("fails if %s is missing, even though k0s reported no error", async (member, expectedMessage) => {
    const node = createNode();
    node.members.delete(member);
    expect(await runNextDay(node)).toContain(expectedMessage);
    expect(storedBackupDays(node)).toEqual([]);
  });

  test("fails when its archive has a path that a restore would refuse", async () => {
    const node = createNode();
    node.members.set("pki/../../etc/passwd", "x");
    expect([await runNextDay(node), storedBackupDays(node)]).toEqual([
      expect.stringContaining("a path that points outside"),
      [],
    ]);
  });

  test("does not begin when staging could fill the datastore's filesystem", async () => {
    let freeBytes = 2 ** 30 + 1999;
    const document = `role: single\nbackup: {enabled: true, recipients: [${ann.recipient}]}\n`;
    const node = createBackupTestNode(document, { freeBytes: () => freeBytes });
    node.host.put("/var/lib/k0s/db/state.db", new Uint8Array(1000));
    expect(await runNextDay(node)).toMatch(
      /^not enough space to create the backup: up to .* needed in \/var\/lib\/k0s, which has/,
    );
    expect(node.host.calls).not.toContain(`systemd.start ${K0S_BACKUP_UNIT}`);
    freeBytes += 1;
    expect(await runNextDay(node)).toBe("good");
  });

  test.each(["/var/lib/k0s", "/var/lib/k0s/db"])(
    "stages plaintext only on the datastore's disk at %s",
    async (mountPoint) => {
      const document = `role: single\n${DISK.replace("/srv/data", mountPoint)}backup: {enabled: true, recipients: [${ann.recipient}]}\n`;
      const seen = new Set<string>();
      const node: FakeBackups = createBackupTestNode(document, {
        onCall: () =>
          node.host.paths().forEach((path) => node.host.text(path)?.includes(PLAINTEXT_MARKER) && seen.add(path)),
      });
      expect(await runNextDay(node)).toBe("good");
      expect([...seen].slice(1)).toEqual(
        ["k0s.tar.gz", "corium.db"].map((name) => `${mountPoint}/backup-staging/${name}`),
      );
    },
  );

  test("keeps its staged files while it runs, and has them removed after it was killed", async () => {
    const { host, ports } = createNode();
    const path = "/var/lib/k0s/backup-staging/k0s.tar.gz";
    host.put(path, PLAINTEXT_MARKER);
    beginOperation(ports, "backup", { kind: "document" });
    await removeStaleBackupStaging(ports);
    expect(host.text(path)).toBe(PLAINTEXT_MARKER);
    const { operations } = ports.state;
    const abandoned = () => [operations.running() ?? []].flat();
    await removeStaleBackupStaging({ host, state: { ...ports.state, operations: { ...operations, abandoned } } });
    expect([host.text(path), host.calls.includes(`systemd.stop ${K0S_BACKUP_UNIT}`)]).toEqual([undefined, true]);
  });

  test("waits for another operation, and fails when that never ends", async () => {
    const node = createNode();
    const other = beginOperation(node.ports, "apply", { kind: "local" });
    const waiting = runNextDay(node);
    await new Promise(setImmediate);
    expect(node.host.calls).not.toContain(`systemd.start ${K0S_BACKUP_UNIT}`);
    if (other.ok) other.value.succeed();
    expect(await waiting).toBe("good");

    beginOperation(node.ports, "apply", { kind: "local" });
    const startedMs = node.host.clock.monotonicMs();
    expect(await runNextDay(node)).toContain("(apply) is still running");
    expect(node.host.clock.monotonicMs() - startedMs).toBe(SCHEDULED_BACKUP_MAX_WAIT_MS);
    expect((await readBackupStatus(node))?.problem).toContain("(apply) is still running");
  });

  test("waits for k0s at boot without blocking other operations", async () => {
    const node = createNode();
    await node.host.systemd.stop("k0scontroller.service");
    const waiting = runNextDay(node);
    for (let turn = 0; turn < 5; turn += 1) await new Promise(setImmediate);
    expect(node.ports.state.operations.list()).toEqual([]);
    await node.host.systemd.start("k0scontroller.service");
    expect(await waiting).toBe("good");
  });
});

describe("retention", () => {
  test("keeps the newest backups and all files from other nodes, clusters or programs", async () => {
    const node = createNode();
    const foreignFiles = [
      "corium-n1-00000000-20200101T000000.000Z.tar.age",
      "corium-n2-00000000-20200101T000000.000Z.tar.age",
      "notes.txt",
      ".notes.txt.7-1.corium-tmp",
    ].map((name) => `${BACKUP_DIR}/${name}`);
    for (const path of foreignFiles) node.host.put(path, "theirs");
    const partialFile = `${BACKUP_DIR}/.corium-n1-00000000-20200101T000000.000Z.tar.age.7-1.corium-tmp`;
    node.host.put(partialFile, "cut off");
    for (let count = 0; count < 3; count += 1) await runNextDay(node);
    expect(storedBackupDays(node)).toEqual(["0103", "0104"]);
    expect([...foreignFiles, partialFile].map((path) => node.host.text(path))).toEqual([
      ...foreignFiles.map(() => "theirs"),
      undefined,
    ]);
  });

  test("deletes nothing while the clock is ahead, and lets those backups expire afterwards", async () => {
    const node = createNode(`path: ${BACKUP_DIR}, keep: 2`);
    await runNextDay(node);
    node.host.put(CLOCK_SUSPECT_PATH, "ahead 1\n");
    advanceClock(node, 59 * DAY_MS);
    await runNextDay(node);
    await runNextDay(node);
    expect(storedBackupDays(node)).toEqual(["0102", "0303", "0304"]);
    node.host.drop(CLOCK_SUSPECT_PATH);
    advanceClock(node, -59 * DAY_MS);
    await runNextDay(node);
    expect(await listDaysNewestFirst(node)).toEqual(["0105", "0304", "0303", "0102"]);
    await runNextDay(node);
    expect(await listDaysNewestFirst(node)).toEqual(["0106", "0105"]);
  });

  test("keeps the backups that were made last after the clock was set back", async () => {
    const node = createNode();
    advanceClock(node, 20 * DAY_MS);
    await runNextDay(node);
    advanceClock(node, -10 * DAY_MS);
    await runNextDay(node);
    expect(await listDaysNewestFirst(node)).toEqual(["0113", "0122"]);
    await runNextDay(node);
    expect(await listDaysNewestFirst(node)).toEqual(["0114", "0113"]);
  });

  test("orders on-demand and scheduled backups together under a clock that keeps falling back", async () => {
    const node = createNode();
    advanceClock(node, 20 * DAY_MS);
    await runNextDay(node);
    advanceClock(node, -5 * DAY_MS);
    await createBackupWithinOperation(node.ports, { step: (_, work) => work() }, { isScheduled: false });
    advanceClock(node, -5 * DAY_MS);
    await runNextDay(node);
    expect(await listDaysNewestFirst(node)).toEqual(["0113", "0117", "0122"]);
  });

  test("deletes nothing if the new backup fails read-back verification", async () => {
    const node = createNode(`path: ${BACKUP_DIR}, keep: 1`);
    await runNextDay(node);
    node.host.programs.set("dd", ({ argv }, host) => {
      const path = argv[1]?.slice("if=".length) ?? "";
      host.put(path, host.node(path)?.content.subarray(0, -1) ?? "");
      return "";
    });
    expect(await runNextDay(node)).toStartWith(`${BACKUP_DIR}: the stored backup is truncated after`);
    expect(storedBackupDays(node)).toEqual(["0102"]);
  });
});

describe("a backup is not written to a directory", () => {
  test.each([
    [
      "whose disk is not mounted",
      BACKUP_DIR,
      "/srv/data",
      undefined,
      "the backup directory's disk is not mounted at /srv/data",
    ],
    [
      "that is nearly full",
      BACKUP_DIR,
      "/srv/data",
      1e8,
      "102.4 MiB must stay free; free some space on that filesystem",
    ],
    [
      "on a state partition that is half full",
      "/var/lib/corium/backups",
      "/var/lib/corium",
      2 ** 29,
      "set backup.path",
    ],
    ["in memory", "/run/backups", "/", 0, "the backup directory is not on a disk"],
    [
      "that goes into each backup",
      "/var/lib/corium/api/b",
      "/",
      0,
      "/var/lib/corium/api is reserved and cannot hold backups",
    ],
    ["that a restore would erase", "/var/lib/k0s/db/b", "/", 0, "/var/lib/k0s/db is reserved and cannot hold backups"],
    [
      "that a reset would erase with the bundles",
      "/var/corium/upgrade",
      "/",
      0,
      "upgrade is reserved and cannot hold backups",
    ],
  ])("%s", async (_, directory, mountPoint, freeBytes, expectedMessage) => {
    const node = createNode(`path: ${directory}`);
    if (freeBytes === undefined) node.free.delete(mountPoint);
    else node.free.set(mountPoint, freeBytes);
    expect(await runNextDay(node)).toContain(expectedMessage);
    expect(
      node.host.calls.filter((call) => /^files\.(write|mkdir|remove)/.test(call) && call.includes(` ${directory}`)),
    ).toEqual([]);
  });
});

test("a container node stores its backups although its host's disk is over half full", async () => {
  const node = createNode("path: /var/lib/corium/backups");
  const state = { target: "/var/lib/corium", source: "/dev/sda1[/lab/node1/state]", size: 2 ** 40, avail: 2 ** 35 };
  node.host.programs.set("findmnt", () => JSON.stringify({ filesystems: [state] }));
  await runNextDay(node);
  expect(node.host.paths("/var/lib/corium/backups")).toEqual([expect.stringMatching(/\.tar\.age$/)]);
});

describe("an S3 bucket", () => {
  let s3: FakeS3Server;
  afterEach(() => s3.close());
  function createNodeWithBucket(
    secret = "secretAccessKeyFrom: {file: /etc/corium/secrets/s3}",
    keys?: CertificateAndKey,
  ): FakeBackups {
    s3 = startFakeS3Server(keys);
    const store = `{endpoint: "${s3.endpoint}", bucket: shop, folder: a/b, accessKeyId: ${TEST_S3_CREDENTIALS.id}, ${secret}}`;
    const node = createNode(`path: ${BACKUP_DIR}, keep: 3, s3: ${store}`);
    node.host.put("/etc/corium/secrets/s3", `${TEST_S3_CREDENTIALS.secret}\n`);
    return node;
  }

  test("receives every backup, with the same retention as the directory", async () => {
    const node = createNodeWithBucket();
    s3.objects.set("a/b/corium-notes", Buffer.from("theirs"));
    for (let count = 0; count < 5; count += 1) expect(await runNextDay(node)).toBe("good");
    expect(parseBackupDays(s3.objects.keys())).toEqual(["0104", "0105", "0106"]);
    expect(s3.objects.has("a/b/corium-notes")).toBe(true);
    const last = node.host.paths(BACKUP_DIR).at(-1) ?? "";
    expect(s3.objects.get(last.replace(BACKUP_DIR, "a/b"))).toEqual(node.host.node(last)?.content);
  });

  test("lets a new machine whose clock is behind continue the order, whatever another site stores", async () => {
    const node = createNodeWithBucket();
    advanceClock(node, 20 * DAY_MS);
    await runNextDay(node);
    s3.objects.set("a/b/corium-n1-00000000-20260301T000000.000Z.tar.age", Buffer.from("theirs"));
    const replacement = createBackupTestNode(node.ports.state.baseline.get()?.document.text ?? "");
    replacement.host.put("/etc/corium/secrets/s3", TEST_S3_CREDENTIALS.secret);
    expect(await runNextDay(replacement)).toBe("good");
    expect(await listDaysNewestFirst(replacement)).toEqual(["0102", "0102", "0122", "0301"]);
  });

  test("receives the backup even if the directory's disk is missing, but the run fails", async () => {
    const node = createNodeWithBucket(`secretAccessKey: ${TEST_S3_CREDENTIALS.secret}`);
    node.free.delete("/srv/data");
    expect(await runNextDay(node)).toContain("not mounted");
    expect(parseBackupDays(s3.objects.keys())).toEqual(["0102"]);
  });

  test("is not retried any further once the backup service is stopped", async () => {
    const node = createNodeWithBucket();
    const stop = new AbortController();
    s3.refusals.push([503, "SlowDown"]);
    const host = { ...node.host, clock: { ...node.host.clock, sleep: async () => stop.abort() } };
    expect(await runScheduledBackup({ ...node.ports, host }, stop.signal)).toMatchObject({
      error: { message: expect.stringContaining("the request was stopped") },
    });
    expect([s3.objects.size, storedBackupDays(node).length]).toEqual([0, 1]);
    expect(node.host.paths().filter((path) => path.includes("backup-staging"))).toEqual([]);
  });

  test("over HTTPS is trusted only if the site CA signed its certificate", async () => {
    const mint = () => createLegacyServerCertificate({ hostname: "localhost", nowMs: Date.now(), random: realRandom });
    const keys = await mint();
    const node = createNodeWithBucket(undefined, keys);
    expect(await runNextDay(node)).toContain("is not trusted");
    node.host.put(SITE_CA_PATH, keys.certificate);
    expect(await runNextDay(node)).toBe("good");
    node.host.put(SITE_CA_PATH, (await mint()).certificate);
    expect(await runNextDay(node)).toContain("is not trusted");
    expect(parseBackupDays(s3.objects.keys())).toEqual(["0103"]);
    node.host.put(SITE_CA_PATH, keys.certificate.replaceAll(" CERTIFICATE", " TRUSTED CERTIFICATE"));
    expect(await runNextDay(node)).toBe("good");
  });

  test("fails the run without leaking the secret if it rejects the key, corrupts the file or is down", async () => {
    const node = createNodeWithBucket();
    s3.fault = "spoils";
    expect(await runNextDay(node)).toStartWith("s3://shop/a/b: the stored backup was modified");
    expect(s3.objects.size).toBe(0);
    node.host.put("/etc/corium/secrets/s3", "a-wrong-secret");
    expect(await runNextDay(node)).toContain("SignatureDoesNotMatch");
    await s3.close();
    expect(await runNextDay(node)).toStartWith(`s3://shop/a/b: ${s3.endpoint}/ refused the connection`);
    node.host.drop("/etc/corium/secrets/s3");
    expect(await runNextDay(node)).toContain("--secret s3=FILE");
    expect(storedBackupDays(node)).toHaveLength(3);
    const { operations, events } = node.ports.state;
    expect(JSON.stringify([operations.list(), events.last()])).not.toMatch(/a-wrong-secret|of-the-test/);
  });
});

test("a backup inside another operation adds its steps, leaves that operation running and does not affect scheduled backups", async () => {
  const node = createNode(`path: ${BACKUP_DIR}, keep: 1`);
  await runNextDay(node);
  const before = await readBackupStatus(node);
  const run = beginOperation(node.ports, "upgrade", { kind: "local" });
  if (!run.ok) throw new Error("busy");
  for (let count = 0; count < 4; count += 1) {
    advanceClock(node, DAY_MS);
    expect(await createBackupWithinOperation(node.ports, run.value, { isScheduled: false })).toMatchObject({
      ok: true,
    });
  }
  expect([storedBackupDays(node), storedBackupDays(node, ON_DEMAND_BACKUP_DIR)]).toEqual([
    ["0102"],
    ["0104", "0105", "0106"],
  ]);
  expect((await readBackupStatus(node))?.good).toEqual(before?.good);
  const steps = ["backup:gather", "backup:seal", `backup:store:${ON_DEMAND_BACKUP_DIR}`].map((id) => ({
    id,
    state: "done",
  }));
  expect(node.ports.state.operations.running()).toMatchObject({ kind: "upgrade", steps });
});
