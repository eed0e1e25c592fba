/**
 * Reads the state partition of an installed node that is not running. It works on a copy in memory, so the journal is
 * replayed and the database is opened as at the next boot without changing the partition. An encrypted partition is
 * unlocked with the TPM.
 */
import { isOlderVersion } from "../../lib/bundle/upgrade-rules.ts";
import { type InstalledRelease, k0sMinorDistance } from "../../lib/bundle/model.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../disks/tool.ts";
import { isEncryptedPartition, readEncryptedState } from "../../provision/renew/read-encrypted-state.ts";
import type { InstalledNodeRecord } from "../../provision/renew/model.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";
import type { NodeStateStore } from "../../state/open.ts";
import type { SlotReleasesRecord } from "../upgrade/records.ts";

export interface InstalledStateReadDependencies {
  readonly host: Host;
  /** The live system's paths. */
  readonly paths: Pick<NodePaths, "tmpDir">;
  readonly openState: (paths: Pick<NodePaths, "database" | "marker">) => Promise<Result<NodeStateStore, AppError>>;
}

export async function readOfflineNodeState(
  ports: InstalledStateReadDependencies,
  device: string,
): Promise<Result<InstalledNodeRecord, AppError>> {
  const { host } = ports;
  const read = (source: string): Promise<Result<InstalledNodeRecord, AppError>> =>
    readFilesystem(ports, device, source);
  return (await isEncryptedPartition(host, device)) ? readEncryptedState(host, device, read) : read(device);
}

/** `source` holds the filesystem of the partition `device`. It is the partition itself, or its unlocked mapping. */
async function readFilesystem(
  ports: InstalledStateReadDependencies,
  device: string,
  source: string,
): Promise<Result<InstalledNodeRecord, AppError>> {
  const { host, paths } = ports;
  const directory = `${paths.tmpDir}/node-${host.random.uuid()}`;
  const created = await host.files.mkdir(directory, { mode: 0o700 });
  if (!created.ok) return created;
  try {
    const copied = await extractStateFiles(host, source, directory);
    const node = copied.ok ? await readCopy(ports, directory) : copied;
    if (node.ok) return node;
    const { code, message } = node.error;
    return fail(
      "state-unreadable",
      `failed to read the node's release and document from the state partition ${device}`,
      {
        cause: { code, message },
        hint: "check and repair the partition from the rescue menu, or boot the node and press k at its console to restore a damaged database; if the state is lost, reinstall the node",
      },
    );
  } finally {
    await host.files.remove(directory, { recursive: true });
  }
}

const STATE_FILES = ["corium.db", "corium.db-wal", "bootstrapped"];
const TOOL_OPTIONS = { timeoutMs: 30 * ONE_MINUTE_MS };
/** Matches a line of debugfs's `dump_extents -l`, and captures the extent's first block on the device and its length. */
const EXTENT_LINE = /^ *\d+\/ *\d+ +\d+\/ *\d+ +\d+ - +\d+ +(\d+) - +\d+ +(\d+)/gm;

/**
 * Copies only the metadata and the files that are needed. The whole partition may not fit in memory, because its unused
 * blocks are not zeros if it is encrypted or the disk was used before.
 */
async function extractStateFiles(host: Host, device: string, directory: string): Promise<Result<void, AppError>> {
  const image = `${directory}/state.img`;
  const copied = await runOrFail(host, ["e2image", "-r", device, image], TOOL_OPTIONS);
  if (!copied.ok) return copied;
  // Run e2fsck and ignore its result, as the initramfs does. Only after it has replayed the journal does the metadata
  // say where the files are.
  await host.exec({ argv: ["e2fsck", "-p", image], ...TOOL_OPTIONS });
  const debugfs = ["debugfs", "-f", "-", image];
  const query = ["stats -h", ...STATE_FILES.map((name) => `dump_extents -l /${name}`), ""].join("\n");
  const { stdout } = await host.exec({ argv: debugfs, stdin: query, ...TOOL_OPTIONS });
  const blockBytes = /^Block size: +(\d+)/m.exec(stdout)?.[1];
  if (blockBytes === undefined) return fail("no-state", "no ext4 filesystem was found");
  for (const [, start, count] of stdout.matchAll(EXTENT_LINE)) {
    const range = [`bs=${blockBytes}`, `skip=${start}`, `seek=${start}`, `count=${count}`];
    const filled = await runOrFail(host, ["dd", `if=${device}`, `of=${image}`, ...range, "conv=notrunc"], TOOL_OPTIONS);
    if (!filled.ok) return filled;
  }
  const stdin = STATE_FILES.map((name) => `dump /${name} "${directory}/${name}"\n`).join("");
  return runOrFail(host, debugfs, { stdin, ...TOOL_OPTIONS });
}

async function readCopy(
  { host, openState }: InstalledStateReadDependencies,
  directory: string,
): Promise<Result<InstalledNodeRecord, AppError>> {
  const copy = nodePaths(directory);
  // Opening a missing database would create an empty one, which would pass every release compatibility check.
  const databaseStat = await host.files.stat(copy.database);
  if (!databaseStat.ok || databaseStat.value === null) return fail("no-state", "state database not found");
  const opened = await openState(copy);
  if (!opened.ok) return opened;
  const state = opened.value;
  try {
    const baseline = state.baseline.get();
    const installation = state.meta.get("installation");
    const releases = parseJson(state.meta.get("releases") ?? "") as SlotReleasesRecord | undefined;
    // The baseline may be older than the good slot's release, because an upgrade that re-renders no files does not
    // update it.
    const upgradedTo = releases?.slots[releases.good];
    const lastOperationVersion = state.operations.list(1)[0]?.version;
    const version = isOlderVersion(lastOperationVersion, upgradedTo?.version)
      ? upgradedTo?.version
      : lastOperationVersion;
    return ok({
      name: baseline?.hostname ?? "corium",
      ...(installation !== undefined && { installation }),
      ...(version !== undefined && { version }),
      ...(releases !== undefined && { goodSlot: releases.good }),
      ...(releases?.failedKernelArgs !== undefined && { failedKernelArgs: releases.failedKernelArgs.args }),
      ...(baseline !== undefined && {
        runs: { k0sVersion: newerK0s(baseline, upgradedTo), document: baseline.document.text },
      }),
    });
  } finally {
    state.close();
  }
}

const newerK0s = (baseline: AppliedConfigBaseline, upgradedTo: InstalledRelease | undefined): string =>
  upgradedTo !== undefined && k0sMinorDistance(baseline, upgradedTo) >= 0 ? upgradedTo.k0sVersion : baseline.k0sVersion;
