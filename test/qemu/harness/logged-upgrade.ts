/** One upgrade of a node in service to the next release, every write of all its disks in one log. */
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Slot } from "../../../boot/bootenv.ts";
import type { Operation } from "../../../state/model.ts";
import { sha256 } from "./disk.ts";
import { imageFacts, type TestImage, testImage } from "./image.ts";
import { logDisks, type LoggedDisks } from "./logged-disks.ts";
import { openOperator } from "../../../sandbox/qemu/node.ts";
import { openNodeOn } from "./one-node.ts";
import { buildRelease, NEXT } from "./releases.ts";
import { DATA_DISKS, SYSCTLS, upgradedNode } from "./upgraded-node.ts";
import { loggedSoFar } from "./write-log.ts";

/** A release as its build made it, and the file that it renders in its own way. */
export interface Built {
  readonly version: string;
  readonly rootHash: string;
  readonly hashOffsetBytes: number;
  /** SHA-256, by name. */
  readonly bootFiles: Readonly<Record<string, string>>;
  readonly sysctls: string;
}

export interface LoggedUpgrade extends LoggedDisks {
  /** The entries before this one are of the first boot. */
  readonly beganAt: number;
  /** From A to B. */
  readonly slots: Readonly<Record<Slot, Built>>;
  readonly belongings: object;
  /** A copy of the operator's store, and the port that it knows the node by. */
  readonly store: string;
  readonly port: number;
}

/** `directory` keeps it, and one that is there already is taken: no two upgrades write the same. */
export async function loggedUpgrade(directory: string): Promise<LoggedUpgrade> {
  const path = join(directory, "upgrade.json");
  mkdirSync(directory, { recursive: true });
  if (!existsSync(path)) writeFileSync(path, JSON.stringify(await record(directory)));
  return JSON.parse(readFileSync(path, "utf8")) as LoggedUpgrade;
}

async function record(directory: string): Promise<LoggedUpgrade> {
  const image = await testImage();
  const { logged, machine } = await logDisks(image, directory, DATA_DISKS);
  const { node, start, run, cctl, belongings, told } = upgradedNode(
    await openNodeOn({ name: "upgrade-log", ...machine }, await openOperator()),
  );
  try {
    const [next] = await Promise.all([buildRelease(directory, "0.4.0-dev", { edits: NEXT }), start()]);
    const before = await belongings();
    const A = builtOf(image, await run(`cat ${SYSCTLS} && sync`));
    const [beganAt, beganMs] = [loggedSoFar(logged.log), performance.now()];
    const upgraded = await cctl("upgrade", next.path, "--yes");
    if (upgraded.exitCode !== 0) throw new Error(await told(upgraded));
    sayTimes(performance.now() - beganMs, await node.operations());
    const B = builtOf({ pxe: join(dirname(next.path), "pxe") }, await run(`cat ${SYSCTLS} && sync`));
    const store = join(directory, "store");
    cpSync(join(node.operator.directory, "store"), store, { recursive: true });
    return { ...logged, beganAt, slots: { A, B }, belongings: before, store, port: node.port };
  } finally {
    await node.close();
  }
}

function builtOf(image: Pick<TestImage, "pxe">, sysctls: string): Built {
  const { version, rootHash, hashOffsetBytes } = imageFacts(image);
  const bootFiles = Object.fromEntries(["vmlinuz", "initrd"].map((name) => [name, sha256(join(image.pxe, name))]));
  return { version, rootHash, hashOffsetBytes, bootFiles, sysctls };
}

/** Figures for docs/benchmarks.md; no test depends on them. */
function sayTimes(wholeMs: number, operations: readonly Operation[]): void {
  const say = (what: string, ms: number) => process.stdout.write(`${what}: ${(ms / 1000).toFixed(1)} s\n`);
  say("cctl upgrade", wholeMs);
  for (const { kind, createdAtMs, endedAtMs = NaN, steps } of operations.toReversed()) {
    if (kind !== "stage" && kind !== "upgrade") continue;
    say(`  ${kind}`, endedAtMs - createdAtMs);
    for (const step of steps) say(`    ${step.id}`, (step.endedAtMs ?? NaN) - (step.startedAtMs ?? NaN));
  }
}
