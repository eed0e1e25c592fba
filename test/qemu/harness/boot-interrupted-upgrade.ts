/** Boots disks whose upgrade was interrupted by a power loss, and checks that the node recovers unattended. */
import { expect } from "bun:test";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isOperationFinished } from "../../../api/records.ts";
import { INCOMING_BUNDLE_PATH } from "../../../supervisor/upgrade/inbox.ts";
import type { CheckedUpgradeCut } from "./power-loss-upgrade.ts";
import type { LoggedUpgrade } from "./logged-upgrade.ts";
import { createTestCctlUser } from "../../../sandbox/qemu/node.ts";
import { type SingleVmNode, openVmNodeOnDisks } from "./one-node.ts";
import { ReplayedImage } from "./replayed-image.ts";
import { SYSCTL_FILE_PATH, type UpgradeTestNode, wrapUpgradeTestNode } from "./upgraded-node.ts";
import { createSeededFloatGenerator, type WriteLog } from "./write-log.ts";

const CONCURRENT_VMS = 2;

/**
 * Selects which power-loss points to boot. `which` is `one`, `distinct` (one for each disk state) or `all` (the
 * distinct ones first).
 */
export function selectCutsToBoot(
  cuts: readonly CheckedUpgradeCut[],
  which: string,
  seed: number,
): readonly CheckedUpgradeCut[] {
  const random = createSeededFloatGenerator(seed);
  const oneOf = (some: readonly CheckedUpgradeCut[]) => some.slice(Math.floor(random() * some.length)).slice(0, 1);
  const distinct = [...Map.groupBy(cuts, ({ state }) => state).values()].flatMap(oneOf);
  if (which === "one") return oneOf(distinct);
  if (which === "distinct") return distinct;
  if (which === "all") return [...new Set([...distinct, ...cuts])];
  throw new Error(`"${which}" is none of one, distinct and all`);
}

/**
 * Boots the disks of each power-loss point, and returns a message for each one that did not reach its expected outcome.
 */
export async function bootInterruptedUpgrades(
  upgrade: LoggedUpgrade,
  log: WriteLog,
  cuts: Iterable<CheckedUpgradeCut>,
  directory: string,
): Promise<readonly string[]> {
  const failures: string[] = [];
  const waiting = Iterator.from(cuts);
  async function runWorker(): Promise<void> {
    for (const cut of waiting) {
      const [workDirectory, startedMs] = [mkdtempSync(join(directory, "boot-")), performance.now()];
      const booted = wrapUpgradeTestNode(await openNodeAfterCut(upgrade, log, cut, workDirectory));
      const end = await expectRecoveryOutcome(booted, upgrade, cut).then(
        () => cut.end,
        async (error: unknown) => {
          const diagnostics = await booted.cctl("status").then(booted.told).catch(String);
          failures.push(`${cut.name} (${cut.state}): ${String(error)}\n${diagnostics}`);
          return failures.at(-1);
        },
      );
      process.stdout.write(`booted ${cut.name} in ${Math.round((performance.now() - startedMs) / 1000)} s: ${end}\n`);
      await booted.node.close();
      rmSync(workDirectory, { recursive: true });
    }
  }
  await Promise.all(Array.from({ length: CONCURRENT_VMS }, runWorker));
  return failures;
}

/** Each node gets its own port, so it also needs a copy of the operator's store with that port. */
async function openNodeAfterCut(
  upgrade: LoggedUpgrade,
  log: WriteLog,
  cut: CheckedUpgradeCut,
  workDirectory: string,
): Promise<SingleVmNode> {
  const replayed = new ReplayedImage(log, upgrade.base);
  replayed.cutAt(cut);
  const disks = upgrade.disks.map(({ serial, offsetBytes, sizeBytes }, bootIndex) => {
    return { serial, bootIndex, path: replayed.view(offsetBytes, sizeBytes).extract(join(workDirectory, serial)) };
  });
  const node = await openVmNodeOnDisks({ name: `upgrade-cut-${cut.at}`, disks }, await createTestCctlUser());
  const store = join(node.operator.directory, "store");
  cpSync(upgrade.store, store, { recursive: true });
  const configPath = join(store, "config.yaml");
  writeFileSync(
    configPath,
    readFileSync(configPath, "utf8").replace(`127.0.0.1:${upgrade.port}`, `127.0.0.1:${node.port}`),
  );
  return node;
}

async function expectRecoveryOutcome(
  { node, run, status, belongings }: UpgradeTestNode,
  { slots, belongings: before }: LoggedUpgrade,
  { end }: CheckedUpgradeCut,
): Promise<void> {
  await node.switchOn();
  const now = await node.until("the end of the operation", async () => {
    const found = await status();
    return found.operation === undefined && found;
  });
  const slot = end === "upgraded" ? "B" : "A";
  expect({
    running: now.running.digest,
    target: now.target && [now.target.digest, now.target.state],
    previous: now.previous?.digest,
    failed: now.failed.map(({ digest, reason }) => [digest, reason]),
  }).toEqual({
    running: slots[slot].rootHash,
    target: end === "staged" ? [slots.B.rootHash, "staged"] : undefined,
    previous: end === "upgraded" ? slots.A.rootHash : undefined,
    failed: end === "rolled back" ? [[slots.B.rootHash, expect.stringContaining("a power loss")]] : [],
  });
  expect(await belongings()).toEqual(before);

  const operations = await node.operations();
  expect(operations).not.toBeEmpty();
  expect(operations.filter(({ phase }) => !isOperationFinished(phase))).toEqual([]);
  const phases = { "as before": [undefined], staged: [undefined, "failed"], "rolled back": ["rolled-back"] };
  const expectedPhases = end === undefined || end === "upgraded" ? ["succeeded"] : phases[end];
  expect<unknown[]>(expectedPhases).toContain(operations.find(({ kind }) => kind === "upgrade")?.phase);

  const [env = "", cmdline, ...rendered] = (
    await run(`corium bootstate show; cat /proc/cmdline ${SYSCTL_FILE_PATH} /var/lib/corium${SYSCTL_FILE_PATH}`)
  ).split("\n");
  expect(JSON.parse(env)).toMatchObject({ booted: slot, good: slot, primary: slot });
  expect(cmdline).toContain(`corium.roothash=${slots[slot].rootHash}`);
  expect(rendered.join("\n")).toBe(`${slots[slot].sysctls}\n${slots[slot].sysctls}`);
  if (end === "upgraded") await run(`test ! -e ${INCOMING_BUNDLE_PATH}`);
}
