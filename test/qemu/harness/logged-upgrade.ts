/** Records all disk writes of a node's upgrade to the next release in one log. */
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { BootSlot } from "../../../boot/bootenv.ts";
import type { Operation } from "../../../api/records.ts";
import { hashDiskImage } from "./disk.ts";
import { readTestImageMetadata, type TestImage, getTestImage } from "./image.ts";
import { createLoggedDisks, type LoggedDisks } from "./logged-disks.ts";
import { createTestCctlUser } from "../../../sandbox/qemu/node.ts";
import { openVmNodeOnDisks } from "./one-node.ts";
import { buildTestRelease, NEXT_RELEASE_EDITS } from "./releases.ts";
import { UPGRADE_DATA_DISKS, SYSCTL_FILE_PATH, wrapUpgradeTestNode } from "./upgraded-node.ts";
import { countLoggedEntries } from "./write-log.ts";

/** The build artifacts of a release, and the sysctl file that this release renders. */
export interface BuiltReleaseInfo {
  readonly version: string;
  readonly rootHash: string;
  readonly hashOffsetBytes: number;
  /** The SHA-256 of each boot file, by name. */
  readonly bootFiles: Readonly<Record<string, string>>;
  readonly sysctls: string;
}

export interface LoggedUpgrade extends LoggedDisks {
  /** The index of the upgrade's first log entry. Earlier entries belong to the first boot. */
  readonly beganAt: number;
  /** The release in each slot. The upgrade goes from A to B. */
  readonly slots: Readonly<Record<BootSlot, BuiltReleaseInfo>>;
  readonly belongings: object;
  /** The path of a copy of the operator's store, and the node's port in that store. */
  readonly store: string;
  readonly port: number;
}

/**
 * Records an upgrade in `directory`, or reuses the recording that is already there, because no two upgrades produce the
 * same writes.
 */
export async function loadOrRecordUpgrade(directory: string): Promise<LoggedUpgrade> {
  const path = join(directory, "upgrade.json");
  mkdirSync(directory, { recursive: true });
  if (!existsSync(path)) writeFileSync(path, JSON.stringify(await recordUpgrade(directory)));
  return JSON.parse(readFileSync(path, "utf8")) as LoggedUpgrade;
}

async function recordUpgrade(directory: string): Promise<LoggedUpgrade> {
  const image = await getTestImage();
  const { logged, machine } = await createLoggedDisks(image, directory, UPGRADE_DATA_DISKS);
  const { node, start, run, cctl, belongings, told } = wrapUpgradeTestNode(
    await openVmNodeOnDisks({ name: "upgrade-log", ...machine }, await createTestCctlUser()),
  );
  try {
    const [next] = await Promise.all([
      buildTestRelease(directory, "4.0.0-dev", { edits: NEXT_RELEASE_EDITS }),
      start(),
    ]);
    const before = await belongings();
    const A = describeRelease(image, await run(`cat ${SYSCTL_FILE_PATH} && sync`));
    const [beganAt, startedMs] = [countLoggedEntries(logged.log), performance.now()];
    const upgraded = await cctl("upgrade", next.path, "--yes");
    if (upgraded.exitCode !== 0) throw new Error(await told(upgraded));
    printTimings(performance.now() - startedMs, await node.operations());
    const B = describeRelease({ pxe: join(dirname(next.path), "pxe") }, await run(`cat ${SYSCTL_FILE_PATH} && sync`));
    const store = join(directory, "store");
    cpSync(join(node.operator.directory, "store"), store, { recursive: true });
    return { ...logged, beganAt, slots: { A, B }, belongings: before, store, port: node.port };
  } finally {
    await node.close();
  }
}

function describeRelease(image: Pick<TestImage, "pxe">, sysctls: string): BuiltReleaseInfo {
  const { version, rootHash, hashOffsetBytes } = readTestImageMetadata(image);
  const bootFiles = Object.fromEntries(
    ["vmlinuz", "initrd"].map((name) => [name, hashDiskImage(join(image.pxe, name))]),
  );
  return { version, rootHash, hashOffsetBytes, bootFiles, sysctls };
}

/** Prints timings for docs/benchmarks.md. No test depends on them. */
function printTimings(totalMs: number, operations: readonly Operation[]): void {
  const print = (what: string, ms: number) => process.stdout.write(`${what}: ${(ms / 1000).toFixed(1)} s\n`);
  print("cctl upgrade", totalMs);
  for (const { kind, createdAtMs, endedAtMs = NaN, steps } of operations.toReversed()) {
    if (kind !== "stage" && kind !== "upgrade") continue;
    print(`  ${kind}`, endedAtMs - createdAtMs);
    for (const step of steps) print(`    ${step.id}`, (step.endedAtMs ?? NaN) - (step.startedAtMs ?? NaN));
  }
}
