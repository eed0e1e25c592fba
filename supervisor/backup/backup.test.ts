import { afterEach, describe, expect, test } from "bun:test";
import { EXAMPLE_RECIPIENT } from "../../config/age-key.ts";
import { realRandom } from "../../lib/host/random.ts";
import { BACKUP_UNIT } from "../../k0s/backup.ts";
import { formatError } from "../../lib/core/app-error.ts";
import { SITE_AUTHORITY } from "../../lib/core/paths.ts";
import { mintServer } from "../../test/support/mint-server.ts";
import type { KeyPair } from "../../lib/pki/model.ts";
import { beginRun } from "../../state/runner.ts";
import { archiveOf, backupNode, CLEAR, DAY_MS, type FakeBackups } from "../../test/support/fake-backups.ts";
import { S3_KEY, type S3Server, startS3 } from "../../test/support/s3-server.ts";
import { openSample, operatorKey } from "../../test/support/sample-backup.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { documentReader } from "../node/known-document.ts";
import { removeLeftovers } from "./leftovers.ts";
import { makeBackup } from "./make.ts";
import { ASKED_FOLDER } from "./model.ts";
import { PATIENCE_MS, runScheduled } from "./operation.ts";
import { standingReader } from "./standing.ts";

const ann = await operatorKey();
const FOLDER = "/srv/data/backups";
const DISK = "disks: [{name: data, device: {serial: S1}, mountPoint: /srv/data}]\n";

const nodeWith = (more = `path: ${FOLDER}, keep: 2`, role = "single"): FakeBackups =>
  backupNode(`role: ${role}\n${DISK}backup: {enabled: true, recipients: [${ann.recipient}], ${more}}\n`);

const later = ({ host }: FakeBackups, ms: number): void => host.setNow(host.clock.nowMs() + ms);

/** The timer's run on the next day: why it failed, or `good`. */
async function nextRun(node: FakeBackups): Promise<string> {
  later(node, DAY_MS);
  const ran = await runScheduled(node.ports, new AbortController().signal);
  expect(node.host.paths().filter((path) => path.includes("backup-staging"))).toEqual([]);
  return ran.ok ? "good" : formatError(ran.error);
}

const daysIn = (names: Iterable<string>): readonly string[] =>
  [...names].flatMap((name) => /corium-n1-\w{8}-2026(\d{4})T[\d.]+Z\.tar\.age$/.exec(name)?.[1] ?? []);
const days = ({ host }: FakeBackups, folder = FOLDER) => daysIn(host.paths(folder));
const standing = ({ ports }: FakeBackups) => standingReader(ports)(documentReader(ports.state)()?.document);

async function opened({ host }: FakeBackups, folder = FOLDER) {
  const [name = ""] = host.paths(folder);
  const backup = await openSample({ name, bytes: host.node(name)?.content ?? new Uint8Array() }, ann.key);
  if (!backup.ok) throw new Error(backup.error.message);
  return backup.value;
}

describe("a scheduled backup", () => {
  test("whose day never comes looked healthy for ever", async () => {
    const node = nodeWith();
    node.host.programs.set("systemd-analyze", () => "Normalized form: *-02-30 00:00:00\n    Next elapse: never\n");
    expect((await standing(node))?.problem).toContain("no time to come");
  });

  test("is an operation, holds the node, and leaves nothing readable", async () => {
    const node = nodeWith();
    node.host.put("/var/lib/corium/api/server.key", "key", { mode: 0o600 });
    node.host.put("/var/lib/corium/undo/old", "not wanted");
    expect(await nextRun(node)).toBe("good");
    const { manifest, k0s, files, document } = await opened(node);
    expect(manifest).toMatchObject({
      at: "2026-01-02T00:00:00.000Z",
      k0sVersion: "v1.36.3+k0s.2",
      datastore: "sqlite",
      controllers: [{ name: "n1", address: "192.0.2.11", isSelf: true }],
    });
    expect([k0s, document]).toEqual([archiveOf(node), expect.stringContaining("role: single")]);
    expect(files.map(({ path }) => path)).toEqual(["/etc/corium/secrets/registry", "/var/lib/corium/api/server.key"]);
    const readable = node.host.paths().filter((path) => node.host.text(path)?.includes(CLEAR));
    expect(readable).toEqual(["/var/lib/corium/etc/corium/secrets/registry"]);
    expect(node.host.paths(FOLDER).map((path) => node.host.node(path)?.mode)).toEqual([0o600]);
    expect(node.ports.state.operations.list()).toMatchObject([{ kind: "backup", phase: "succeeded" }]);
  });

  test("of a single node that recorded no address has the address of its default route", async () => {
    const node = nodeWith();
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
    await nextRun(node);
    expect((await opened(node)).manifest.controllers).toEqual([{ name: "n1", address: "192.0.2.31", isSelf: true }]);
  });

  test("of etcd names its members", async () => {
    const node = nodeWith(undefined, "controller");
    node.members.set("etcd-snapshot.db", CLEAR).delete("kine-state-backup.db");
    await nextRun(node);
    const controllers = [{ name: "n1", address: "n1", isSelf: true }];
    expect((await opened(node)).manifest).toMatchObject({ datastore: "etcd", controllers });
  });

  test.each([
    ["kine-state-backup.db", "holds no datastore"],
    ["pki/ca.key", "holds no pki/ca.key"],
  ])("without %s is none, though k0s said nothing", async (member, said) => {
    const node = nodeWith();
    node.members.delete(member);
    expect(await nextRun(node)).toContain(said);
    expect(days(node)).toEqual([]);
  });

  test("fails when its archive has a path that a restore would refuse", async () => {
    const node = nodeWith();
    node.members.set("pki/../../etc/passwd", "x");
    expect([await nextRun(node), days(node)]).toEqual([expect.stringContaining("a path that leads outside"), []]);
  });

  test("does not begin when staging could fill the datastore's filesystem", async () => {
    let freeBytes = 2 ** 30 + 1999;
    const document = `role: single\nbackup: {enabled: true, recipients: [${ann.recipient}]}\n`;
    const node = backupNode(document, { freeBytes: () => freeBytes });
    node.host.put("/var/lib/k0s/db/state.db", new Uint8Array(1000));
    expect(await nextRun(node)).toMatch(/^making the backup takes up to .* in \/var\/lib\/k0s, where/);
    expect(node.host.calls).not.toContain(`systemd.start ${BACKUP_UNIT}`);
    freeBytes += 1;
    expect(await nextRun(node)).toBe("good");
  });

  test.each(["/var/lib/k0s", "/var/lib/k0s/db"])(
    "stages plaintext only on the datastore's disk at %s",
    async (point) => {
      const document = `role: single\n${DISK.replace("/srv/data", point)}backup: {enabled: true, recipients: [${ann.recipient}]}\n`;
      const seen = new Set<string>();
      const node: FakeBackups = backupNode(document, {
        onCall: () => node.host.paths().forEach((path) => node.host.text(path)?.includes(CLEAR) && seen.add(path)),
      });
      expect(await nextRun(node)).toBe("good");
      expect([...seen].slice(1)).toEqual(["k0s.tar.gz", "corium.db"].map((name) => `${point}/backup-staging/${name}`));
    },
  );

  test("has its staged files left alone while it runs, and removed after it was killed", async () => {
    const { host, ports } = nodeWith();
    const path = "/var/lib/k0s/backup-staging/k0s.tar.gz";
    host.put(path, CLEAR);
    beginRun(ports, "backup", { kind: "document" });
    await removeLeftovers(ports);
    expect(host.text(path)).toBe(CLEAR);
    const { operations } = ports.state;
    const abandoned = () => [operations.running() ?? []].flat();
    await removeLeftovers({ host, state: { ...ports.state, operations: { ...operations, abandoned } } });
    expect([host.text(path), host.calls.includes(`systemd.stop ${BACKUP_UNIT}`)]).toEqual([undefined, true]);
  });

  test("waits for another operation, and fails when that never ends", async () => {
    const node = nodeWith();
    const other = beginRun(node.ports, "apply", { kind: "local" });
    const waiting = nextRun(node);
    await new Promise(setImmediate);
    expect(node.host.calls).not.toContain(`systemd.start ${BACKUP_UNIT}`);
    if (other.ok) other.value.succeed();
    expect(await waiting).toBe("good");

    beginRun(node.ports, "apply", { kind: "local" });
    const beganMs = node.host.clock.monotonicMs();
    expect(await nextRun(node)).toContain("(apply) is running");
    expect(node.host.clock.monotonicMs() - beganMs).toBe(PATIENCE_MS);
    expect((await standing(node))?.problem).toContain("(apply) is running");
  });

  test("at boot waits for k0s, and is in nobody's way meanwhile", async () => {
    const node = nodeWith();
    await node.host.systemd.stop("k0scontroller.service");
    const waiting = nextRun(node);
    for (let turn = 0; turn < 5; turn += 1) await new Promise(setImmediate);
    expect(node.ports.state.operations.list()).toEqual([]);
    await node.host.systemd.start("k0scontroller.service");
    expect(await waiting).toBe("good");
  });
});

describe("retention", () => {
  test("keeps the newest, and every file that is not this node's of this cluster", async () => {
    const node = nodeWith();
    const strangers = [
      "corium-n1-00000000-20200101T000000.000Z.tar.age",
      "corium-n2-00000000-20200101T000000.000Z.tar.age",
      "notes.txt",
      ".notes.txt.7-1.corium-tmp",
    ].map((name) => `${FOLDER}/${name}`);
    for (const path of strangers) node.host.put(path, "theirs");
    const half = `${FOLDER}/.corium-n1-00000000-20200101T000000.000Z.tar.age.7-1.corium-tmp`;
    node.host.put(half, "cut off");
    for (let count = 0; count < 3; count += 1) await nextRun(node);
    expect(days(node)).toEqual(["0103", "0104"]);
    expect([...strangers, half].map((path) => node.host.text(path))).toEqual([
      ...strangers.map(() => "theirs"),
      undefined,
    ]);
  });

  test("keeps the one just made after the clock fell back", async () => {
    const node = nodeWith(`path: ${FOLDER}, keep: 1`);
    later(node, 20 * DAY_MS);
    await nextRun(node);
    later(node, -10 * DAY_MS);
    await nextRun(node);
    expect(days(node)).toEqual(["0113"]);
  });

  test("removes nothing for one that the disk gives back otherwise", async () => {
    const node = nodeWith(`path: ${FOLDER}, keep: 1`);
    await nextRun(node);
    node.host.programs.set("dd", ({ argv }, host) => {
      const path = argv[1]?.slice("if=".length) ?? "";
      host.put(path, host.node(path)?.content.subarray(0, -1) ?? "");
      return "";
    });
    expect(await nextRun(node)).toStartWith(`${FOLDER}: what was read back was cut after`);
    expect(days(node)).toEqual(["0102"]);
  });
});

describe("a folder is not written to", () => {
  test.each([
    ["whose disk is not mounted", FOLDER, "/srv/data", undefined, "its disk is not mounted at /srv/data"],
    ["that is nearly full", FOLDER, "/srv/data", 1e8, "102.4 MiB must stay so; make room there"],
    [
      "on a state partition that is half full",
      "/var/lib/corium/backups",
      "/var/lib/corium",
      2 ** 29,
      "set backup.path",
    ],
    ["in memory", "/run/backups", "/", 0, "it lies on no disk"],
    ["that goes into each backup", "/var/lib/corium/api/b", "/", 0, "/var/lib/corium/api has another use"],
    ["that a restore would erase", "/var/lib/k0s/db/b", "/", 0, "/var/lib/k0s/db has another use"],
    ["that a reset would erase with the bundles", "/var/corium/upgrade", "/", 0, "upgrade has another use"],
  ])("%s", async (_, folder, point, freeBytes, said) => {
    const node = nodeWith(`path: ${folder}`);
    if (freeBytes === undefined) node.free.delete(point);
    else node.free.set(point, freeBytes);
    expect(await nextRun(node)).toContain(said);
    expect(
      node.host.calls.filter((call) => /^files\.(write|mkdir|remove)/.test(call) && call.includes(` ${folder}`)),
    ).toEqual([]);
  });
});

describe("a bucket", () => {
  let s3: S3Server;
  afterEach(() => s3.close());
  function withBucket(secret = "secretAccessKeyFrom: {file: /etc/corium/secrets/s3}", keys?: KeyPair): FakeBackups {
    s3 = startS3(keys);
    const store = `{endpoint: "${s3.endpoint}", bucket: shop, folder: a/b, accessKeyId: ${S3_KEY.id}, ${secret}}`;
    const node = nodeWith(`path: ${FOLDER}, keep: 3, s3: ${store}`);
    node.host.put("/etc/corium/secrets/s3", `${S3_KEY.secret}\n`);
    return node;
  }

  test("gets each one too, with the same retention", async () => {
    const node = withBucket();
    s3.objects.set("a/b/corium-notes", Buffer.from("theirs"));
    for (let count = 0; count < 5; count += 1) expect(await nextRun(node)).toBe("good");
    expect(daysIn(s3.objects.keys())).toEqual(["0104", "0105", "0106"]);
    expect(s3.objects.has("a/b/corium-notes")).toBe(true);
    const last = node.host.paths(FOLDER).at(-1) ?? "";
    expect(s3.objects.get(last.replace(FOLDER, "a/b"))).toEqual(node.host.node(last)?.content);
  });

  test("gets it though the folder's disk is gone, and the run has failed", async () => {
    const node = withBucket(`secretAccessKey: ${S3_KEY.secret}`);
    node.free.delete("/srv/data");
    expect(await nextRun(node)).toContain("not mounted");
    expect(daysIn(s3.objects.keys())).toEqual(["0102"]);
  });

  test("behind https is trusted by the site's CA, and by no other", async () => {
    const mint = () => mintServer({ hostname: "localhost", nowMs: Date.now(), random: realRandom });
    const keys = await mint();
    const node = withBucket(undefined, keys);
    expect(await nextRun(node)).toContain("is not trusted");
    node.host.put(SITE_AUTHORITY, keys.certificate);
    expect(await nextRun(node)).toBe("good");
    node.host.put(SITE_AUTHORITY, (await mint()).certificate);
    expect(await nextRun(node)).toContain("is not trusted");
    expect(daysIn(s3.objects.keys())).toEqual(["0103"]);
  });

  test("that refuses the key, spoils the file or is off fails the run, and no secret is told", async () => {
    const node = withBucket();
    s3.fault = "spoils";
    expect(await nextRun(node)).toStartWith("s3://shop/a/b: what was read back was changed");
    expect(s3.objects.size).toBe(0);
    node.host.put("/etc/corium/secrets/s3", "a-wrong-secret");
    expect(await nextRun(node)).toContain("SignatureDoesNotMatch");
    await s3.close();
    expect(await nextRun(node)).toStartWith(`s3://shop/a/b: ${s3.endpoint}/ refused the connection`);
    node.host.drop("/etc/corium/secrets/s3");
    expect(await nextRun(node)).toContain("--secret s3=FILE");
    expect(days(node)).toHaveLength(3);
    const { operations, events } = node.ports.state;
    expect(JSON.stringify([operations.list(), events.last()])).not.toMatch(/a-wrong-secret|of-the-test/);
  });
});

describe("the status", () => {
  test("has a failure until the next good one", async () => {
    const node = nodeWith();
    await nextRun(node);
    node.refusal = "etcd is not well";
    await nextRun(node);
    expect(await standing(node)).toMatchObject({
      good: { at: "2026-01-02T00:00:00.000Z" },
      problem: expect.stringContaining("failed at 2026-01-03T00:00:00Z: k0s backup failed: etcd is not well"),
    });
    node.refusal = undefined;
    expect(node.host.unitTable.get(BACKUP_UNIT)?.activeState).toBe("inactive");
    await nextRun(node);
    expect(await standing(node)).not.toHaveProperty("problem");
  });

  test("misses one two hours after it was due, the very first too", async () => {
    const node = nodeWith();
    later(node, DAY_MS + 2 * 3_600_000);
    expect(await standing(node)).toEqual({ schedule: "daily", due: "2026-01-02T00:00:00Z" });
    later(node, 1);
    expect((await standing(node))?.problem).toStartWith("one was due at 2026-01-02T00:00:00Z, and none was made");
    await nextRun(node);
    expect(await standing(node)).not.toHaveProperty("problem");
  });

  test("counts from a new schedule, not from the last backup of the old one", async () => {
    const node = nodeWith();
    await nextRun(node);
    later(node, 9 * DAY_MS);
    node.host.put("/var/lib/corium/etc/systemd/system/corium-backup.timer", "");
    expect(await standing(node)).not.toHaveProperty("problem");
  });

  test.each(["", `, recipients: [${EXAMPLE_RECIPIENT}]`])("says that nothing can be encrypted%s", async (more) => {
    const node = backupNode(`role: single\nbackup: {enabled: true${more}}\n`);
    expect((await standing(node))?.problem).toMatch(/no key to encrypt it to; put what `cctl backup key` prints/);
    expect(await nextRun(node)).toContain("no key to encrypt it to");
  });
});

test("a backup inside another's operation adds its steps, ends nothing, and leaves the schedule's alone", async () => {
  const node = nodeWith(`path: ${FOLDER}, keep: 1`);
  await nextRun(node);
  const before = await standing(node);
  const run = beginRun(node.ports, "upgrade", { kind: "local" });
  if (!run.ok) throw new Error("busy");
  for (let count = 0; count < 4; count += 1) {
    later(node, DAY_MS);
    expect(await makeBackup(node.ports, run.value, { isScheduled: false })).toMatchObject({ ok: true });
  }
  expect([days(node), days(node, ASKED_FOLDER)]).toEqual([["0102"], ["0104", "0105", "0106"]]);
  expect((await standing(node))?.good).toEqual(before?.good);
  const steps = ["backup:gather", "backup:seal", `backup:store:${ASKED_FOLDER}`].map((id) => ({ id, state: "done" }));
  expect(node.ports.state.operations.running()).toMatchObject({ kind: "upgrade", steps });
});
