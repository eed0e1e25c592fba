import { expect, setDefaultTimeout, test } from "bun:test";
import { checkBackupReleaseCompatibility } from "../../lib/archive/compatibility.ts";
import { installFakeBackups } from "../../test/support/fake-backups.ts";
import { decryptSampleBackup, generateBackupKeyPair } from "../../test/support/sample-backup.ts";
import {
  LOCAL_UPGRADE_REQUEST,
  NEW_RELEASE,
  NEXT_K0S_MINOR_RELEASE,
  OLD_RELEASE,
  TwoSlotMachine,
} from "../../test/support/two-slots.ts";
import { ON_DEMAND_BACKUP_DIR } from "../backup/model.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const ann = await generateBackupKeyPair();
const FOR_ANN = { backupRecipients: [ann.recipient] };

async function staged(release = NEXT_K0S_MINOR_RELEASE, kind: "sqlite" | "worker" = "sqlite") {
  const node = new TwoSlotMachine({ leastSleepMs: 60_000, kind });
  const fake = installFakeBackups(node.host, node.state);
  fake.free.set("/var/lib/k0s", 0);
  node.backups = fake.ports;
  await node.stage(release, { kubernetes: true });
  return { node, fake };
}

test("backs up before a new k0s minor version, shows the backup in the status, and the old release can restore it", async () => {
  const { node } = await staged();
  await node.start("apply", FOR_ANN);
  expect([node.running, node.last()?.steps[0]]).toMatchObject([
    NEXT_K0S_MINOR_RELEASE,
    { id: "upgrade:backup", state: "done" },
  ]);
  const [path = ""] = node.host.paths(ON_DEMAND_BACKUP_DIR);
  expect(await node.service().status()).toMatchObject({ value: { backup: { path, version: "1.0.0" } } });
  const opened = await decryptSampleBackup(
    { name: path, bytes: node.host.node(path)?.content ?? Buffer.of() },
    ann.key,
  );
  if (!opened.ok) throw new Error(opened.error.message);
  expect(opened.value.manifest).toMatchObject({ release: OLD_RELEASE.version, k0sVersion: OLD_RELEASE.k0sVersion });
  expect(
    checkBackupReleaseCompatibility(opened.value.manifest, {
      release: OLD_RELEASE.version,
      k0sVersion: OLD_RELEASE.k0sVersion,
    }).ok,
  ).toBe(true);
  node.host.drop(path);
  expect(await node.service().status()).not.toHaveProperty("value.backup");
});

test("does not start without an encryption key, but a dry run still returns its plan", async () => {
  const { node } = await staged();
  const refusal = { code: "backup", hint: expect.stringContaining("--no-backup"), cause: { code: "no-recipients" } };
  expect(await node.service().apply({ ...LOCAL_UPGRADE_REQUEST, isDryRun: true })).toMatchObject({
    value: { plan: { backupFolder: ON_DEMAND_BACKUP_DIR } },
  });
  expect([await node.start(), node.last()?.kind]).toMatchObject([refusal, "stage"]);
});

test("does not start if the backup fails, and keeps the release staged for a start without a backup", async () => {
  const { node, fake } = await staged();
  fake.refusal = "database is locked";
  await node.start("apply", FOR_ANN);
  expect(node.last()?.failureReason).toMatch(/the upgrade was not started.*database is locked.*--no-backup/s);
  expect([node.boots, node.env().try, node.state.meta.get("trial")]).toEqual([1, undefined, undefined]);
  await node.start("apply", { skipBackup: true });
  expect([node.running, node.host.paths(ON_DEMAND_BACKUP_DIR)]).toEqual([NEXT_K0S_MINOR_RELEASE, []]);
});

test.each([
  ["within a minor version", NEW_RELEASE, "sqlite"],
  ["on a worker", NEXT_K0S_MINOR_RELEASE, "worker"],
] as const)("creates no backup %s", async (_, release, kind) => {
  const { node } = await staged(release, kind);
  await node.start("apply", FOR_ANN);
  expect([node.running, node.host.paths(ON_DEMAND_BACKUP_DIR)]).toEqual([release, []]);
});
