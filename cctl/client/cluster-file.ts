/** Reads a cluster file for a command, and finds its machines in the local node list. */
import { type ClusterFile, getMachineEndpoint, type MachineEntry } from "../../config/cluster/model.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { formatNodeAddress } from "../../lib/core/node-address.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { checkClusterFileOffline } from "../../supervisor/offline/check-cluster-file.ts";
import type { CctlContext } from "../cli/context.ts";
import type { PinnedNode } from "../store/pins.ts";
import { readUserText } from "../store/user-text.ts";

/**
 * Reads and validates a cluster file (`-` for standard input) and prints its warnings. For "nodes in service", an expired
 * certificate in the file is no error, because it must not stop a command such as `status`.
 */
export async function readClusterFile(
  context: Pick<CctlContext, "io" | "files" | "clock">,
  path: string,
  target: "new nodes" | "nodes in service" = "new nodes",
): Promise<Result<ClusterFile, AppError>> {
  const read = path === "-" ? ok(await context.io.readStdin()) : await readUserText(context.files, path);
  if (!read.ok) return fail("document", `failed to read ${path}`, { cause: read.error });
  const file = path === "-" ? "standard input" : path;
  const nowMs = target === "new nodes" ? context.clock.nowMs() : NOW_MS_FOR_APPLIED_DOCUMENT;
  const { findings, cluster } = checkClusterFileOffline(read.value, { file, nowMs });
  if (cluster === undefined) {
    return fail("document", `${file} is invalid; nothing was changed`, {
      details: findings.flatMap((finding) => formatFinding(finding).split("\n")),
    });
  }
  for (const warning of findings) context.io.err(`${formatFinding(warning)}\n`);
  return ok(cluster);
}

/** Returns the pin at the machine's address, or else the only pin that has the machine's name. */
export function findPinnedMachine(
  pins: readonly PinnedNode[],
  machine: Pick<MachineEntry, "name" | "address">,
): PinnedNode | undefined {
  const endpoint = getMachineEndpoint(machine);
  const address = endpoint && formatNodeAddress(endpoint);
  const named = pins.filter(({ name }) => name === machine.name);
  return pins.find((pin) => pin.address === address) ?? (named.length === 1 ? named[0] : undefined);
}
