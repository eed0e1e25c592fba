/**
 * Tests backups from the operator's point of view, with the real client, transport, API, gate and database on an
 * in-memory machine.
 */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { BACKUP_TIMER_PATH } from "../../render/backup-timer.ts";
import { cctlExitCodes } from "../../cctl/cli/context.ts";
import { formatBackupFileName } from "../../lib/archive/names.ts";
import { beginOperation } from "../../state/runner.ts";
import { createBackupWithinOperation } from "../../supervisor/backup/create.ts";
import { ON_DEMAND_BACKUP_DIR } from "../../supervisor/backup/model.ts";
import { formatPrometheusMetrics } from "../../supervisor/server/metrics.ts";
import { DAY_MS, PLAINTEXT_MARKER, type FakeBackups, installFakeBackups } from "../support/fake-backups.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type CctlResult, runCctl } from "../support/run-cctl.ts";
import { TEST_S3_CREDENTIALS, startFakeS3Server } from "../support/s3-server.ts";
import { generateBackupKeyPair } from "../support/sample-backup.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const DOCUMENT = "role: single\ncluster: {name: shop}\nnode: {name: n1}\n";

let node: StoryNode;
let backups: FakeBackups;
let operator: FakeHost;
const cctl = (...argv: string[]): Promise<CctlResult> => runCctl(operator, ["--yes", ...argv]);

beforeEach(async () => {
  node = await startStoryNode();
  operator = fakeHost({ nowMs: Date.now() });
  await cctl("pki", "init");
  operator.put("/site/node.yaml", DOCUMENT);
  await cctl(
    "enroll",
    node.address,
    "--code",
    node.code(),
    "--fingerprint",
    node.fingerprint,
    "--config",
    "/site/node.yaml",
  );
  node.bootstrap(DOCUMENT);
  backups = installFakeBackups(node.machine, node.state);
  Object.assign(node.services, { backups: backups.ports });
});
afterEach(() => node.close());

async function apply(block: string): Promise<CctlResult> {
  operator.put("/site/node.yaml", `${DOCUMENT}backup: ${block}\n`);
  return cctl("apply", "n1", "--file", "/site/node.yaml");
}

test("the first backup at a terminal creates a key, is downloaded encrypted, and also opens with a colleague's key", async () => {
  const bob = await generateBackupKeyPair();
  // The content has every byte value and spans more than one transport chunk.
  backups.members.set("kine-state-backup.db", Buffer.from(Array.from({ length: 300_000 }, (_, at) => at % 256)));
  const argv = ["backup", "n1", "--file", "/b.age", "--recipient", bob.recipient];
  expect(await cctl(...argv)).toMatchObject({ status: 1, err: expect.stringContaining("run `cctl backup key`") });
  const firstBackup = await runCctl(operator, argv, { answers: [] });
  expect(firstBackup).toMatchObject({ status: 0, err: expect.stringContaining("KEEP A COPY OF THIS KEY") });
  expect(firstBackup.out).toMatch(
    /^\/b\.age \(.*\) is a valid backup\n {2}created .* by n1 \(single\)\n {2}cluster +shop /,
  );
  expect(["/b.age", "/home/ann/.corium/backups.key"].map((path) => operator.node(path)?.mode)).toEqual([0o600, 0o600]);
  expect(operator.text("/b.age")).not.toContain(PLAINTEXT_MARKER);
  expect((await cctl("audit", "n1")).out).toContain(bob.recipient);

  operator.put("/bob.key", bob.key.reveal());
  expect((await cctl("backup", "check", "/b.age", "--key", "/bob.key")).out).toBe(firstBackup.out);
  operator.put("/cut.age", operator.node("/b.age")?.content.subarray(0, 70_000) ?? "");
  expect(await cctl("backup", "check", "/cut.age")).toMatchObject({
    status: 1,
    err: expect.stringContaining("/cut.age is truncated after 70000 of its"),
  });

  node.machine.setNow(node.machine.clock.nowMs() + 1);
  const second = await cctl("backup", "n1", "--output", "json");
  expect(second.err).not.toContain("KEEP A COPY");
  const { file } = JSON.parse(second.out) as { readonly file: string };
  expect((await cctl("backup", "list", "n1")).out.split("\n")[1]).toStartWith(file);
});

test("fetches the newest backup of this cluster, and warns about one from the future", async () => {
  const backUpAt = async (atMs: number): Promise<string> => {
    node.machine.setNow(atMs);
    const created = await createBackupWithinOperation(
      backups.ports,
      { step: (_, work) => work() },
      { isScheduled: false, recipients: [(await cctl("backup", "key")).out.trim()] },
    );
    node.machine.setNow(nowMs);
    return created.ok ? created.value.name : created.error.message;
  };
  const nowMs = node.machine.clock.nowMs();
  const future = await backUpAt(nowMs + 3650 * DAY_MS);
  expect(await cctl("backup", "fetch", "n1")).toMatchObject({
    status: 1,
    err: expect.stringContaining(`cctl backup fetch n1 ${future}`),
  });

  const newest = await backUpAt(nowMs - 2 * DAY_MS);
  const otherSite = formatBackupFileName("n1", "00000000", new Date(nowMs - DAY_MS).toISOString());
  node.machine.put(`${ON_DEMAND_BACKUP_DIR}/${otherSite}`, "theirs");
  const warning = `${future} is dated in the future`;
  expect(await cctl("backup", "fetch", "n1")).toMatchObject({
    status: 0,
    out: expect.stringContaining(`${newest} (`),
    err: expect.stringContaining(warning),
  });
  const listed = await cctl("backup", "list", "n1");
  expect([listed.status, listed.err]).toEqual([0, expect.stringContaining(warning)]);
  expect(listed.err).toContain("belong to other clusters: 00000000");
  expect(listed.out.match(/^corium-\S+/gm)?.join()).toBe([newest, future, otherSite].join());
  expect((await cctl("backup", "fetch", "n1", future)).out).toContain("is a valid backup");
});

test("a refused backup command changes nothing", async () => {
  const { key } = await generateBackupKeyPair();
  operator.put("/b.age", "yesterday's");
  await cctl("backup", "key");
  const expectRefusal = async (message: string, ...argv: string[]): Promise<void> => {
    const result = await cctl("backup", ...argv);
    expect([result.status === 0, result.err]).toEqual([false, expect.stringContaining(message)]);
    expect(result.all).not.toContain("AGE-SECRET-KEY");
  };
  await expectRefusal("/b.age already exists", "n1", "--file", "/b.age");
  await expectRefusal("must be a public key", "n1", "--recipient", key.reveal());
  await expectRefusal("scheduled backups are not enabled in the document", "run", "n1");
  await expectRefusal("has no backup", "fetch", "n1");
  await expectRefusal("is not a valid backup name", "fetch", "n1", "../corium.db");
  await expectRefusal("n1: backup not found", "fetch", "n1", "corium-n1-00000000-20200101T000000.000Z.tar.age");
  beginOperation(backups.ports, "drain", { kind: "local" });
  await expectRefusal("(drain) is still running", "n1");
  expect(node.state.operations.list().filter(({ kind }) => kind === "backup")).toEqual([]);
  expect(operator.text("/b.age")).toBe("yesterday's");
});

test("refuses a readonly operator before creating a backup key", async () => {
  await cctl("pki", "issue", "--to", "/bob", "--name", "bob", "--role", "readonly");
  await cctl("--dir", "/bob", "trust", node.address, "--fingerprint", node.fingerprint);
  const before = operator.paths("/bob");
  const result = await cctl("--dir", "/bob", "backup", node.address);
  expect([result.status, result.err]).toEqual([
    cctlExitCodes.notAuthorised,
    expect.stringContaining("requires the admin role"),
  ]);
  expect(operator.paths("/bob")).toEqual(before);
});

test("reports the missing recipient for an unattended node, and starts the timer once a key and bucket are set", async () => {
  // Only cctl supplies a key, so this document goes to the node as a seed's would.
  node.bootstrap(`${DOCUMENT}backup: {}\n`);
  expect((await cctl("status", "n1")).out).toMatch(/degraded[^]*backup: cannot create a backup[^]*cctl backup\s+key/);
  expect(node.machine.text(BACKUP_TIMER_PATH)).toBeUndefined();

  const s3 = startFakeS3Server();
  try {
    const recipient = (await cctl("backup", "key")).out.trim();
    const from = "secretAccessKeyFrom: {file: /etc/corium/secrets/s3}";
    const store = `{endpoint: "${s3.endpoint}", bucket: shop, accessKeyId: ${TEST_S3_CREDENTIALS.id}, ${from}}`;
    const block = `{enabled: true, recipients: [${recipient}], schedule: "03:00", s3: ${store}}`;
    operator.put("/site/secrets/s3", "an-old-secret");
    expect(await apply(block)).toMatchObject({ status: 0 });
    expect(node.machine.text(BACKUP_TIMER_PATH)).toContain("OnCalendar=03:00\nPersistent=yes\n");
    expect(node.machine.unitTable.get("corium-backup.timer")).toMatchObject({ isEnabled: true, activeState: "active" });

    expect(await cctl("backup", "run", "n1")).toMatchObject({ status: 1 });
    expect((await cctl("status", "n1")).out).toMatch(/backup: the last run failed at [^]*SignatureDoesNotMatch/);
    expect(formatPrometheusMetrics(await node.services.status.node())).toContain("corium_backup_ok 0\n");

    operator.put("/s3", TEST_S3_CREDENTIALS.secret);
    await cctl("apply", "n1", "--secret", "s3=/s3");
    expect(await cctl("backup", "run", "n1")).toMatchObject({ status: 0 });
    expect((await cctl("status", "n1")).out).toMatch(/health +healthy[^]*in-sync\nbackup +03:00, last 20/);
    expect(formatPrometheusMetrics(await node.services.status.node())).toMatch(
      /_backup_ok 1\n[^]*_backup_timestamp_seconds 1\d{9}/,
    );

    // The local backup directory is lost, but the bucket still has the backup.
    for (const path of node.machine.paths("/var/corium/backups")) node.machine.drop(path);
    expect((await cctl("backup", "fetch", "n1", "--file", "/b.age")).out).toContain("is a valid backup");
    operator.drop("/home/ann/.corium/backups.key");
    expect(await cctl("backup", "fetch", "n1", "--file", "/c.age")).toMatchObject({
      status: 0,
      err: expect.stringContaining("downloaded but not verified"),
    });
  } finally {
    await s3.close();
  }
});
