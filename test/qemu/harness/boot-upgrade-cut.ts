/** Disks as a cut of an upgrade left them are booted, and nobody helps the node. */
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

const AT_A_TIME = 2;

/** `which`: `one`, `distinct` for one of each state, or `all`, which begins with those. */
export function chooseBoots(cuts: readonly JudgedCut[], which: string, seed: number): readonly JudgedCut[] {
  const random = seeded(seed);
  const oneOf = (some: readonly JudgedCut[]) => some.slice(Math.floor(random() * some.length)).slice(0, 1);
  const distinct = [...Map.groupBy(cuts, ({ state }) => state).values()].flatMap(oneOf);
  if (which === "one") return oneOf(distinct);
  if (which === "distinct") return distinct;
  if (which === "all") return [...new Set([...distinct, ...cuts])];
  throw new Error(`"${which}" is none of one, distinct and all`);
}

/** What went wrong, for each cut that did not end as it has to. */
export async function bootCuts(
  upgrade: LoggedUpgrade,
  log: WriteLog,
  cuts: Iterable<JudgedCut>,
  directory: string,
): Promise<readonly string[]> {
  const failures: string[] = [];
  const waiting = Iterator.from(cuts);
  async function takeThem(): Promise<void> {
    for (const cut of waiting) {
      const [folder, beganMs] = [mkdtempSync(join(directory, "boot-")), performance.now()];
      const booted = upgradedNode(await nodeAfter(upgrade, log, cut, folder));
      const end = await expectEnd(booted, upgrade, cut).then(
        () => cut.end,
        async (error: unknown) => {
          const told = await booted.cctl("status").then(booted.told).catch(String);
          failures.push(`${cut.name} (${cut.state}): ${String(error)}\n${told}`);
          return failures.at(-1);
        },
      );
      process.stdout.write(`booted ${cut.name} in ${Math.round((performance.now() - beganMs) / 1000)} s: ${end}\n`);
      await booted.node.close();
      rmSync(folder, { recursive: true });
    }
  }
  await Promise.all(Array.from({ length: AT_A_TIME }, takeThem));
  return failures;
}

/** Each has a port of its own, and so a copy of the operator's store that knows it by that one. */
async function nodeAfter(upgrade: LoggedUpgrade, log: WriteLog, cut: JudgedCut, folder: string): Promise<OneNode> {
  const replayed = new ReplayedImage(log, upgrade.base);
  replayed.cutAt(cut);
  const disks = upgrade.disks.map(({ serial, offsetBytes, sizeBytes }, bootIndex) => {
    return { serial, bootIndex, path: replayed.view(offsetBytes, sizeBytes).extract(join(folder, serial)) };
  });
  const node = await openNodeOn({ name: `upgrade-cut-${cut.at}`, disks }, await openOperator());
  const store = join(node.operator.directory, "store");
  cpSync(upgrade.store, store, { recursive: true });
  const known = join(store, "config.yaml");
  writeFileSync(known, readFileSync(known, "utf8").replace(`127.0.0.1:${upgrade.port}`, `127.0.0.1:${node.port}`));
  return node;
}

async function expectEnd(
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
  const wanted = end === undefined || end === "upgraded" ? ["succeeded"] : phases[end];
  expect<unknown[]>(wanted).toContain(operations.find(({ kind }) => kind === "upgrade")?.phase);

  const [env = "", cmdline, ...rendered] = (
    await run(`corium bootstate show; cat /proc/cmdline ${SYSCTLS} /var/lib/corium${SYSCTLS}`)
  ).split("\n");
  expect(JSON.parse(env)).toMatchObject({ booted: slot, good: slot, primary: slot });
  expect(cmdline).toContain(`corium.roothash=${slots[slot].rootHash}`);
  expect(rendered.join("\n")).toBe(`${slots[slot].sysctls}\n${slots[slot].sysctls}`);
  if (end === "upgraded") await run(`test ! -e ${INBOX}`);
}
