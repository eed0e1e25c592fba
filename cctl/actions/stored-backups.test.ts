import { expect, test } from "bun:test";
import type { StoredBackup } from "../../api/backup.ts";
import { formatBackupFileName } from "../../lib/archive/names.ts";
import { selectNewestBackup } from "./stored-backups.ts";

const [OURS, THEIRS] = ["a".repeat(64), "b".repeat(64)];

function backup(clusterId: string, day: string, sequence?: number): StoredBackup {
  const at = `${day}T00:00:00.000Z`;
  return { name: formatBackupFileName("n1", clusterId, at, sequence), at, sizeBytes: 1, place: "s3://shop/" };
}

const select = (backups: readonly StoredBackup[], clusterId: string | undefined, sender?: string) =>
  selectNewestBackup(
    { name: "n1", label: "n1" },
    { backups, problems: [], clusterId, nowMs: Date.parse("2026-06-01") },
    sender,
  );

const [ours, theirs, future] = [backup(OURS, "2026-05-01"), backup(THEIRS, "2026-05-02"), backup(OURS, "2037-01-01")];

test("passes over the future and another site in the list of an older node, which sorts by date", () => {
  expect(select([future, theirs, ours], OURS)).toEqual({
    ok: true,
    value: { name: ours.name, warnings: [expect.stringContaining(`${future.name} is dated in the future`)] },
  });
});

test("follows a sender's sequence on an older receiver, whatever cluster the receiver is in", () => {
  const behind = backup(OURS, "2020-01-01", Date.parse(ours.at) + 1);
  const sent = [ours, behind].map((each) => ({ ...each, sender: "shop" }));
  expect(select([theirs, ...sent], THEIRS, "shop")).toEqual({
    ok: true,
    value: { name: behind.name, warnings: [expect.stringContaining(`${ours.name} has a later date`)] },
  });
});

test("takes the backup of a sender's latest cluster, even if its previous cluster ended in the future", () => {
  const sent = [future, theirs, ours].map((each) => ({ ...each, sender: "shop" }));
  expect(select(sent, undefined, "shop")).toMatchObject({ value: { name: theirs.name } });
});

test("warns if a restored controller of the same name has made an earlier backup", () => {
  const restored = { ...ours, name: formatBackupFileName("n1", OURS, ours.at, 1, 2000) };
  const stale = { ...ours, name: formatBackupFileName("n1", OURS, ours.at) };
  expect(select([restored, stale], OURS)).toMatchObject({
    value: { warnings: [expect.stringContaining(restored.name)] },
  });
});

test("needs no cluster ID if all backups are of one cluster", () => {
  expect(select([ours], undefined)).toMatchObject({ value: { name: ours.name } });
});

test.each([
  ["several clusters, and does not report the ID", [theirs, ours], undefined],
  ["only backups of other clusters", [theirs], OURS],
  ["only backups that are dated in the future", [future, theirs], OURS],
])("refuses if the node has %s", (text, backups, clusterId) => {
  expect(select(backups, clusterId)).toMatchObject({
    error: {
      code: "no-backup",
      message: expect.stringContaining(text),
      hint: expect.stringContaining("cctl backup fetch n1 corium-n1-"),
    },
  });
});
