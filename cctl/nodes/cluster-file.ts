/** Reads a cluster file for a command. */
import type { ClusterFile } from "../../config/cluster/model.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { checkClusterFileOffline } from "../../offline/check-cluster-file.ts";
import { readCheckedFile } from "../cli/checked-file.ts";
import type { CctlContext } from "../cli/context.ts";

/**
 * Reads and validates a cluster file (`-` for standard input) and prints its warnings. For "nodes in service", an expired
 * certificate in the file is no error, because it must not stop a command such as `status`. For "any nodes", the
 * caller decides about the machines' `deferredErrors`.
 */
export async function readClusterFile(
  context: Pick<CctlContext, "io" | "files" | "clock">,
  path: string,
  target: "new nodes" | "nodes in service" | "any nodes" = "new nodes",
): Promise<Result<ClusterFile, AppError>> {
  const read = await readCheckedFile(context, path, {
    checksExpiry: target !== "nodes in service",
    consequence: "nothing was changed",
    check(text, options) {
      const { findings, cluster } = checkClusterFileOffline(text, { ...options, defersErrors: target === "any nodes" });
      return { findings, value: cluster };
    },
  });
  return read.ok ? ok(read.value.value) : read;
}
