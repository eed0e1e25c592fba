/** Boots disks whose upgrade was interrupted by a power loss, and checks that the node recovers unattended. */
import { expect } from "bun:test";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isOver } from "../../../state/model.ts";
import { INBOX } from "../../../supervisor/upgrade/inbox.ts";
import type { JudgedCut } from "./cut-upgrade.ts";
import type { LoggedUpgrade } from "./logged-upgrade.ts";
import { openOperator } from "../../../sandbox/qemu/node.ts";
import { type OneNode, openNodeOn } from "./one-node.ts";
import { ReplayedImage } from "./replayed-image.ts";
import { SYSCTLS, type UpgradedNode, upgradedNode } from "./upgraded-node.ts";
import { seeded, type WriteLog } from "./write-log.ts";

const CONCURRENT_VMS = 2;

/**
 * Selects which power-loss points to boot. `which` is `one`, `distinct` (one for each disk state) or `all` (the
 * distinct ones first).
 */
export function chooseBoots(cuts: readonly JudgedCut[], which: string, seed: number): readonly JudgedCut[] {
  const random = seeded(seed);
  const oneOf = (some: readonly JudgedCut[]) => some.slice(Math.floor(random() * some.length)).slice(0, 1);
  const distinct = [...Map.groupBy(cuts, ({ state }) => state).values()].flatMap(oneOf);
  if (which === "one") return oneOf(distinct);
  if (which === "distinct") return distinct;
  if (which === "all") return [...new Set([...distinct, ...cuts])];
  throw new Error(`"${which}" is none of one, distinct and all`);
}

/**
 * Boots the disks of each power-loss point, and returns a message for each one that did not reach its expected outcome.
 */
export async function bootCuts(
  upgrade: LoggedUpgrade,
  log: WriteLog,
  cuts: Iterable<JudgedCut>,
  directory: string,
): Promise<readonly string[]> {
  const failures: string[] = [];
  const waiting = Iterator.from(cuts);
  async function runWorker(): Promise<void> {
    for (const cut of waiting) {
      const [workDirectory, startedMs] = [mkdtempSync(join(directory, "boot-")), performance.now()];
      const booted = upgradedNode(await openNodeAfterCut(upgrade, log, cut, workDirectory));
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
  cut: JudgedCut,
  workDirectory: string,
): Promise<OneNode> {
  const replayed = new ReplayedImage(log, upgrade.base);
  replayed.cutAt(cut);
  const disks = upgrade.disks.map(({ serial, offsetBytes, sizeBytes }, bootIndex) => {
    return { serial, bootIndex, path: replayed.view(offsetBytes, sizeBytes).extract(join(workDirectory, serial)) };
  });
  const node = await openNodeOn({ name: `upgrade-cut-${cut.at}`, disks }, await openOperator());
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
  { node, run, status, belongings }: UpgradedNode,
  { slots, belongings: before }: LoggedUpgrade,
  { end }: JudgedCut,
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
    failed: end === "rolled back" ? [[slots.B.rootHash, expect.stringContaining("a power cut")]] : [],
  });
  expect(await belongings()).toEqual(before);

  const operations = await node.operations();
  expect(operations).not.toBeEmpty();
  expect(operations.filter(({ phase }) => !isOver(phase))).toEqual([]);
  const phases = { "as before": [undefined], staged: [undefined, "failed"], "rolled back": ["rolled-back"] };
  const expectedPhases = end === undefined || end === "upgraded" ? ["succeeded"] : phases[end];
  expect<unknown[]>(expectedPhases).toContain(operations.find(({ kind }) => kind === "upgrade")?.phase);

  const [env = "", cmdline, ...rendered] = (
    await run(`corium bootstate show; cat /proc/cmdline ${SYSCTLS} /var/lib/corium${SYSCTLS}`)
  ).split("\n");
  expect(JSON.parse(env)).toMatchObject({ booted: slot, good: slot, primary: slot });
  expect(cmdline).toContain(`corium.roothash=${slots[slot].rootHash}`);
  expect(rendered.join("\n")).toBe(`${slots[slot].sysctls}\n${slots[slot].sysctls}`);
  if (end === "upgraded") await run(`test ! -e ${INBOX}`);
}
