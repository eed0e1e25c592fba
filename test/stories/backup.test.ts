/** Backups as an operator meets them: real client, wire, API, gate and database, over a machine in memory. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { BACKUP_TIMER } from "../../provision/parts/backup-timer.ts";
import { exitStatus } from "../../cctl/cli/context.ts";
import { beginRun } from "../../state/runner.ts";
import { metricsOf } from "../../supervisor/server/metrics.ts";
import { CLEAR, type FakeBackups, fitBackups } from "../support/fake-backups.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type Ran, runCctl } from "../support/run-cctl.ts";
import { S3_KEY, startS3 } from "../support/s3-server.ts";
import { operatorKey } from "../support/sample-backup.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

const DOCUMENT = "role: single\ncluster: {name: shop}\nnode: {name: n1}\n";

let node: StoryNode;
let backups: FakeBackups;
let operator: FakeHost;
const cctl = (...argv: string[]): Promise<Ran> => runCctl(operator, ["--yes", ...argv]);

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
  backups = fitBackups(node.machine, node.state);
  Object.assign(node.services, { backups: backups.ports });
});
afterEach(() => node.close());

async function apply(block: string): Promise<Ran> {
  operator.put("/site/node.yaml", `${DOCUMENT}backup: ${block}\n`);
  return cctl("apply", "n1", "--file", "/site/node.yaml");
}

test("the first backup makes a key, comes home encrypted, and opens for a colleague too", async () => {
  const bob = await operatorKey();
  // Every byte there is, and more than one piece of the wire.
  backups.members.set("kine-state-backup.db", Buffer.from(Array.from({ length: 300_000 }, (_, at) => at % 256)));
  const made = await cctl("backup", "n1", "--file", "/b.age", "--recipient", bob.recipient);
  expect(made).toMatchObject({ status: 0, err: expect.stringContaining("KEEP A COPY OF IT") });
  expect(made.out).toMatch(/^\/b\.age \(.*\) is good\n {2}made .* by n1 \(single\)\n {2}cluster +shop /);
  expect(["/b.age", "/home/ann/.corium/backups.key"].map((path) => operator.node(path)?.mode)).toEqual([0o600, 0o600]);
  expect(operator.text("/b.age")).not.toContain(CLEAR);
  expect((await cctl("audit", "n1")).out).toContain(bob.recipient);

  operator.put("/bob.key", bob.key.reveal());
  expect((await cctl("backup", "check", "/b.age", "--key", "/bob.key")).out).toBe(made.out);
  operator.put("/cut.age", operator.node("/b.age")?.content.subarray(0, 70_000) ?? "");
  expect(await cctl("backup", "check", "/cut.age")).toMatchObject({
    status: 1,
    err: expect.stringContaining("/cut.age was cut after 70000 of its"),
  });

  node.machine.setNow(node.machine.clock.nowMs() + 1);
  const second = await cctl("backup", "n1", "--output", "json");
  expect(second.err).not.toContain("KEEP A COPY");
  const { file } = JSON.parse(second.out) as { readonly file: string };
  expect((await cctl("backup", "list", "n1")).out.split("\n")[1]).toStartWith(file);
});

test("what is refused changes nothing", async () => {
  const { key } = await operatorKey();
  operator.put("/b.age", "yesterday's");
  const refused = async (said: string, ...argv: string[]): Promise<void> => {
    const ran = await cctl("backup", ...argv);
    expect([ran.status === 0, ran.err]).toEqual([false, expect.stringContaining(said)]);
    expect(ran.all).not.toContain("AGE-SECRET-KEY");
  };
  await refused("/b.age is there already", "n1", "--file", "/b.age");
  await refused("takes a public key", "n1", "--recipient", key.reveal());
  await refused("the document schedules no backups", "run", "n1");
  await refused("has no backup", "fetch", "n1");
  await refused("is not the name of a backup", "fetch", "n1", "../corium.db");
  await refused(
    "n1: there is no backup of that name",
    "fetch",
    "n1",
    "corium-n1-00000000-20200101T000000.000Z.tar.age",
  );
  beginRun(backups.ports, "drain", { kind: "local" });
  await refused("(drain) is running", "n1");
  expect(node.state.operations.list().filter(({ kind }) => kind === "backup")).toEqual([]);
  expect(operator.text("/b.age")).toBe("yesterday's");
});

test("a readonly operator was made a key, and refused afterwards", async () => {
  await cctl("pki", "issue", "--to", "/bob", "--name", "bob", "--role", "readonly");
  await cctl("--dir", "/bob", "trust", node.address, "--fingerprint", node.fingerprint);
  const before = operator.paths("/bob");
  const ran = await cctl("--dir", "/bob", "backup", node.address);
  expect([ran.status, ran.err]).toEqual([exitStatus.notAuthorised, expect.stringContaining("needs the role admin")]);
  expect(operator.paths("/bob")).toEqual(before);
});

test("a document from before is told what it lacks; with a key and a bucket it gets its timer", async () => {
  expect((await apply("{enabled: true}")).all).toContain("no backup is made, since there is no key to encrypt it to");
  expect((await cctl("status", "n1")).out).toMatch(/degraded[^]*backup: no backup is made[^]*cctl backup\s+key/);
  expect(node.machine.text(BACKUP_TIMER)).toBeUndefined();

  const s3 = startS3();
  try {
    const recipient = (await cctl("backup", "key")).out.trim();
    const from = "secretAccessKeyFrom: {file: /etc/corium/secrets/s3}";
    const store = `{endpoint: "${s3.endpoint}", bucket: shop, accessKeyId: ${S3_KEY.id}, ${from}}`;
    const block = `{enabled: true, recipients: [${recipient}], schedule: "03:00", s3: ${store}}`;
    operator.put("/site/secrets/s3", "an-old-secret");
    expect(await apply(block)).toMatchObject({ status: 0 });
    expect(node.machine.text(BACKUP_TIMER)).toContain("OnCalendar=03:00\nPersistent=yes\n");
    expect(node.machine.unitTable.get("corium-backup.timer")).toMatchObject({ isEnabled: true, activeState: "active" });

    expect(await cctl("backup", "run", "n1")).toMatchObject({ status: 1 });
    expect((await cctl("status", "n1")).out).toMatch(/backup: failed at [^]*SignatureDoesNotMatch/);
    expect(metricsOf(await node.services.status.node())).toContain("corium_backup_ok 0\n");

    operator.put("/s3", S3_KEY.secret);
    await cctl("apply", "n1", "--secret", "s3=/s3");
    expect(await cctl("backup", "run", "n1")).toMatchObject({ status: 0 });
    expect((await cctl("status", "n1")).out).toMatch(/health +healthy[^]*in-sync\nbackup +03:00, last 20/);
    expect(metricsOf(await node.services.status.node())).toMatch(/_backup_ok 1\n[^]*_backup_timestamp_seconds 1\d{9}/);

    // The folder is lost, and the bucket has it.
    for (const path of node.machine.paths("/var/lib/corium/backups")) node.machine.drop(path);
    expect((await cctl("backup", "fetch", "n1", "--file", "/b.age")).out).toContain("is good");
    operator.drop("/home/ann/.corium/backups.key");
    expect(await cctl("backup", "fetch", "n1", "--file", "/c.age")).toMatchObject({
      status: 0,
      err: expect.stringContaining("it was not checked"),
    });
  } finally {
    await s3.close();
  }
});
