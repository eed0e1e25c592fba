/**
 * What the state partition of a node that does not run says of it. It is read from a copy in memory, so that its journal
 * is replayed and its database opened as at the next boot, and not a byte of it changes.
 */
import { isOlder } from "../../lib/bundle/judge.ts";
import { type Installed, k0sStep } from "../../lib/bundle/model.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Paths } from "../../lib/core/paths.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { minuteMs, tool } from "../../disks/tool.ts";
import type { NodeRecord } from "../../provision/renew/model.ts";
import type { Baseline } from "../../state/model.ts";
import type { State } from "../../state/open.ts";
import type { Releases } from "../upgrade/records.ts";

export interface NodeReading {
  readonly host: Host;
  /** The live system's paths. */
  readonly paths: Pick<Paths, "tmpDir">;
  readonly openState: (paths: Pick<Paths, "database" | "marker">) => Promise<Result<State, AppError>>;
}

export async function readNode(reading: NodeReading, device: string): Promise<Result<NodeRecord, AppError>> {
  const { host, paths } = reading;
  const folder = `${paths.tmpDir}/node-${host.random.uuid()}`;
  const made = await host.files.mkdir(folder, { mode: 0o700 });
  if (!made.ok) return made;
  try {
    const copied = await copyOut(host, device, folder);
    const node = copied.ok ? await readCopy(reading, folder) : copied;
    if (node.ok) return node;
    const { code, message } = node.error;
    return fail("state-unreadable", `the state on ${device} does not say what the node ran`, {
      cause: { code, message },
      hint: "check and repair it at the rescue menu; a node whose state is lost has to be installed anew",
    });
  } finally {
    await host.files.remove(folder, { recursive: true });
  }
}

async function copyOut(host: Host, device: string, folder: string): Promise<Result<void, AppError>> {
  const image = `${folder}/state.img`;
  const timeoutMs = 30 * minuteMs;
  // e2image leaves out the blocks that are free; before a journal is replayed nobody knows which are.
  const isReplayed = !(await host.exec({ argv: ["dumpe2fs", "-h", device] })).stdout.includes("needs_recovery");
  const copy = isReplayed ? ["e2image", "-ra", device, image] : ["cp", "--sparse=always", device, image];
  const copied = await tool(host, copy, { timeoutMs });
  if (!copied.ok) return copied;
  // As the initramfs does, which goes on whatever comes of it.
  await host.exec({ argv: ["e2fsck", "-p", image], timeoutMs });
  const names = ["corium.db", "corium.db-wal", "bootstrapped"];
  const stdin = names.map((name) => `dump /${name} "${folder}/${name}"\n`).join("");
  return tool(host, ["debugfs", "-f", "-", image], { stdin, timeoutMs });
}

async function readCopy({ host, openState }: NodeReading, folder: string): Promise<Result<NodeRecord, AppError>> {
  const copy = nodePaths(folder);
  // An empty one would be made, and would have no objection to any release.
  const there = await host.files.stat(copy.database);
  if (!there.ok || there.value === null) return fail("no-state", "there is no database");
  const opened = await openState(copy);
  if (!opened.ok) return opened;
  const state = opened.value;
  try {
    const baseline = state.baseline.get();
    const installation = state.meta.get("installation");
    const upgradedTo = keptRelease(state);
    const begunBy = state.operations.list(1)[0]?.version;
    const version = isOlder(begunBy, upgradedTo?.version) ? upgradedTo?.version : begunBy;
    return ok({
      name: baseline?.hostname ?? "corium",
      ...(installation !== undefined && { installation }),
      ...(version !== undefined && { version }),
      ...(baseline !== undefined && {
        runs: { k0sVersion: newerK0s(baseline, upgradedTo), document: baseline.document.text },
      }),
    });
  } finally {
    state.close();
  }
}

/** An upgrade that renders nothing anew leaves the baseline as it is. */
function keptRelease({ meta }: State): Installed | undefined {
  const releases = parseJson(meta.get("releases") ?? "") as Releases | undefined;
  return releases?.slots[releases.good];
}

const newerK0s = (baseline: Baseline, upgradedTo: Installed | undefined): string =>
  upgradedTo !== undefined && k0sStep(baseline, upgradedTo) >= 0 ? upgradedTo.k0sVersion : baseline.k0sVersion;
