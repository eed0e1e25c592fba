// budget: 5400 s
/** Records the disk writes of an upgrade, and checks the disks after a power loss at points in each of its phases. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { testSeed } from "../support/seed.ts";
import { bootInterruptedUpgrades, selectCutsToBoot } from "./harness/boot-interrupted-upgrade.ts";
import { loadOrRecordUpgrade } from "./harness/logged-upgrade.ts";
import { INTERRUPTED_UPGRADE_OUTCOMES, checkInterruptedUpgrades } from "./harness/power-loss-upgrade.ts";
import { chooseUpgradePowerLossPoints } from "./harness/upgrade-moments.ts";
import { UPGRADE_TIMEOUT_MS } from "./harness/upgraded-node.ts";
import { readWriteLog } from "./harness/write-log.ts";

const BOOTS = process.env["CORIUM_UPGRADE_BOOTS"] ?? "one";
setDefaultTimeout((BOOTS === "one" ? 2 : 20) * UPGRADE_TIMEOUT_MS);

const directory = mkdtempSync(join(tmpdir(), "corium-upgrade-cuts-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

test("after a power loss at each of 60 seeded points, the node is intact on one of the two releases", async () => {
  const seed = testSeed(20261225);
  const upgrade = await loadOrRecordUpgrade(process.env["CORIUM_UPGRADE_LOG"] ?? join(directory, "logged"));
  const log = readWriteLog(upgrade.log);
  const moments = chooseUpgradePowerLossPoints(upgrade, log, seed);
  const cuts = [...checkInterruptedUpgrades(upgrade, log, moments, directory)];
  for (const { name, state } of cuts) process.stdout.write(`${name}: ${state}\n`);
  expect(cuts.flatMap(({ name, problems }) => problems.map((problem) => `${name}: ${problem}`))).toEqual([]);
  expect(cuts).toHaveLength(60);
  expect(new Set(cuts.map(({ end }) => end))).toEqual(new Set(INTERRUPTED_UPGRADE_OUTCOMES));

  const withIgnoredFlushes = moments.map((moment) => ({ ...moment, ignoredFlushes: 12 }));
  const control = checkInterruptedUpgrades(upgrade, log, withIgnoredFlushes, directory).find(
    ({ problems }) => problems.length > 0,
  );
  expect(control, "a disk that ignores its last flushes is found out").toBeDefined();
  process.stdout.write(`with flushes ignored, ${control?.name}: ${control?.problems[0]}\n`);

  expect(await bootInterruptedUpgrades(upgrade, log, selectCutsToBoot(cuts, BOOTS, seed), directory)).toEqual([]);
});
