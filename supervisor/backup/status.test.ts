import { describe, expect, test } from "bun:test";
import { EXAMPLE_AGE_RECIPIENTS } from "../../config/values/age-key.ts";
import { K0S_BACKUP_UNIT } from "../../k0s/backup.ts";
import { createBackupTestNode, DAY_MS } from "../../test/support/fake-backups.ts";
import { advanceClock, createNode, readBackupStatus, runNextDay } from "../../test/support/scheduled-backups.ts";

describe("the backup status", () => {
  test("reports a failure until the next successful backup", async () => {
    const node = createNode();
    await runNextDay(node);
    node.refusal = "etcd is not well";
    await runNextDay(node);
    expect(await readBackupStatus(node)).toMatchObject({
      good: { at: "2026-01-02T00:00:00.000Z" },
      problem: expect.stringContaining("failed at 2026-01-03T00:00:00Z: k0s backup failed: etcd is not well"),
    });
    node.refusal = undefined;
    expect(node.host.unitTable.get(K0S_BACKUP_UNIT)?.activeState).toBe("inactive");
    await runNextDay(node);
    expect(await readBackupStatus(node)).not.toHaveProperty("problem");
  });

  test("reports a missed backup two hours after it was due, including the first one", async () => {
    const node = createNode();
    advanceClock(node, DAY_MS + 2 * 3_600_000);
    expect(await readBackupStatus(node)).toEqual({ schedule: "daily", isLocalOnly: true, due: "2026-01-02T00:00:00Z" });
    advanceClock(node, 1);
    expect((await readBackupStatus(node))?.problem).toStartWith(
      "the backup due at 2026-01-02T00:00:00Z was not created",
    );
    await runNextDay(node);
    expect(await readBackupStatus(node)).not.toHaveProperty("problem");
  });

  test("reports a missed backup although the last one is dated in the future", async () => {
    const node = createNode();
    advanceClock(node, 300 * DAY_MS);
    await runNextDay(node);
    advanceClock(node, -301 * DAY_MS);
    await node.host.clock.sleep(2 * DAY_MS);
    expect((await readBackupStatus(node))?.problem).toStartWith("the backup due at 2026-01-02T00:00:00Z");
  });

  test("reports a last backup that is dated in the future, until the next one", async () => {
    const node = createNode();
    advanceClock(node, 300 * DAY_MS);
    await runNextDay(node);
    advanceClock(node, -301 * DAY_MS);
    expect((await readBackupStatus(node))?.problem).toStartWith("the last backup is dated 2026-10-29T00:00:00Z");
    await runNextDay(node);
    expect(await readBackupStatus(node)).not.toHaveProperty("problem");
  });

  test("computes the due time from when the schedule changed, not from the last backup", async () => {
    const node = createNode();
    await runNextDay(node);
    advanceClock(node, 9 * DAY_MS);
    node.host.put("/var/lib/corium/etc/systemd/system/corium-backup.timer", "");
    expect(await readBackupStatus(node)).not.toHaveProperty("problem");
  });

  test.each(["", ...EXAMPLE_AGE_RECIPIENTS.map((key) => `, recipients: [${key}]`)])(
    "reports that there is no usable encryption key%s",
    async (extraYaml) => {
      const node = createBackupTestNode(`role: single\nbackup: {enabled: true${extraYaml}}\n`);
      expect((await readBackupStatus(node))?.problem).toMatch(/no encryption key is configured; run `cctl backup key`/);
      expect(await runNextDay(node)).toContain("no encryption key is configured");
    },
  );
});
