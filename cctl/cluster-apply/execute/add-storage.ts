/** Executes `--add-storage`, one machine at a time. A node writes only the disks of the plan that was confirmed. */
import { hasErrorCode } from "../../../lib/core/app-error.ts";
import { failuresToResult } from "../../engine/execute.ts";
import { forEachNode } from "../../engine/for-each-node.ts";
import type { Known } from "../../engine/model.ts";
import { type Run, saveEtags } from "../../engine/run.ts";
import { followOperation } from "../../shell/follow.ts";
import type { MachinePhase } from "../model.ts";

export async function executeStorageAdditions(run: Run, { nodes }: MachinePhase<"add-storage">): Promise<Known<void>> {
  const failures = await forEachNode(run, nodes, {
    async work(node) {
      const { client, storage, label } = node;
      if (storage === undefined) throw new Error(`${label} has no planned storage`);
      run.report(label, "adding storage");
      const body = { document: storage.text, confirmation: storage.plan.confirmation };
      const started = run.changes.track(node, "storage", "is being added", await client.post("/v1/disks/add", body));
      if (!started.ok) return started;
      const added = await followOperation(run.context, client, started.value.json.operation ?? "");
      if (!added.ok && hasErrorCode(added.error, "rolled-back", "operation"))
        run.changes.set(node, "storage", "not added, but its new disks may have been overwritten");
      if (!added.ok) return added;
      run.changes.set(node, "storage", "added");
      return saveEtags(run, [node]);
    },
  });
  return failuresToResult(failures, (label) => `failed to add storage to ${label}`);
}
