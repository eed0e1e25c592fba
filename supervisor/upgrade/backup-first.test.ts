import { expect, setDefaultTimeout, test } from "bun:test";
import { judgeRelease } from "../../lib/archive/judge.ts";
import { fitBackups } from "../../test/support/fake-backups.ts";
import { openSample, operatorKey } from "../../test/support/sample-backup.ts";
import { ASKING, NEW, NEXT_MINOR, OLD, TwoSlots } from "../../test/support/two-slots.ts";
import { ASKED_FOLDER } from "../backup/model.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const ann = await operatorKey();
const FOR_ANN = { backupRecipients: [ann.recipient] };

async function staged(release = NEXT_MINOR, kind: "sqlite" | "worker" = "sqlite") {
  const node = new TwoSlots({ leastSleepMs: 60_000, kind });
  const fake = fitBackups(node.host, node.state);
  fake.free.set("/var/lib/k0s", 0);
  node.backups = fake.ports;
  await node.stage(release, { kubernetes: true });
  return { node, fake };
}

test("backs up before a new k0s minor version, shows the backup in the status, and the old release can restore it", async () => {
  const { node } = await staged();
  await node.start("apply", FOR_ANN);
  expect([node.running, node.last()?.steps[0]]).toMatchObject([NEXT_MINOR, { id: "upgrade:backup", state: "done" }]);
  const [path = ""] = node.host.paths(ASKED_FOLDER);
  expect(await node.service().status()).toMatchObject({ value: { backup: { path, version: "1.0.0" } } });
  const opened = await openSample({ name: path, bytes: node.host.node(path)?.content ?? Buffer.of() }, ann.key);
  if (!opened.ok) throw new Error(opened.error.message);
  expect(opened.value.manifest).toMatchObject({ release: OLD.version, k0sVersion: OLD.k0sVersion });
  expect(judgeRelease(opened.value.manifest, { release: OLD.version, k0sVersion: OLD.k0sVersion }).ok).toBe(true);
  node.host.drop(path);
  expect(await node.service().status()).not.toHaveProperty("value.backup");
});

test("does not start without an encryption key, but a dry run still returns its plan", async () => {
  const { node } = await staged();
  const refusal = { code: "backup", hint: expect.stringContaining("--no-backup"), cause: { code: "no-recipients" } };
  expect(await node.service().apply({ ...ASKING, isDryRun: true })).toMatchObject({
    value: { plan: { backupFolder: ASKED_FOLDER } },
  });
  expect([await node.start(), node.last()?.kind]).toMatchObject([refusal, "stage"]);
});

test("does not start if the backup fails, and keeps the release staged for a start without a backup", async () => {
  const { node, fake } = await staged();
  fake.refusal = "database is locked";
  await node.start("apply", FOR_ANN);
  expect(node.last()?.failureReason).toMatch(/nothing was started.*database is locked.*--no-backup/s);
  expect([node.boots, node.env().try, node.state.meta.get("trial")]).toEqual([1, undefined, undefined]);
  await node.start("apply", { skipBackup: true });
  expect([node.running, node.host.paths(ASKED_FOLDER)]).toEqual([NEXT_MINOR, []]);
});

test.each([
  ["within a minor version", NEW, "sqlite"],
  ["on a worker", NEXT_MINOR, "worker"],
] as const)("creates no backup %s", async (_, release, kind) => {
  const { node } = await staged(release, kind);
  await node.start("apply", FOR_ANN);
  expect([node.running, node.host.paths(ASKED_FOLDER)]).toEqual([release, []]);
});
