/** Executes the phase that backs up a cluster before a change that cannot be rolled back. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { takeVerifiedBackup } from "../actions/backup.ts";
import { failuresToResult } from "../engine/execute.ts";
import { forEachNode } from "../engine/for-each-node.ts";
import type { LiveNode } from "../engine/model.ts";
import type { Run } from "../engine/run.ts";

export async function backUpControllers(
  run: Run,
  { nodes }: { readonly nodes: readonly LiveNode[] },
): Promise<Result<void, AppError>> {
  const failures = await forEachNode(run, nodes, {
    async work(node) {
      run.report(node.label, "making a backup");
      const backup = await takeVerifiedBackup(run.context, node.client);
      if (backup.ok) run.changes.set(node, "backup", `saved as ${backup.value.file}`);
      return backup;
    },
  });
  return failuresToResult(failures, (label) => `failed to back up ${label}, so the remaining steps were not run`);
}
