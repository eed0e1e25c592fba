/** A bootstrapped node for tests that add storage, with its records and the actions of its operator and daemon. */
import { parseDocument } from "../../config/load.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { createStateStore } from "../../state/open.ts";
import { startDiskAddition } from "../../supervisor/operations/disk-add/execute.ts";
import { previewDiskAddition } from "../../supervisor/operations/disk-add/inspect.ts";
import type { DiskAddDependencies } from "../../supervisor/operations/disk-add/model.ts";
import { copyDatabase } from "./copied-database.ts";
import { recordBaseline } from "./in-service.ts";

export const DOCUMENT_WITHOUT_STORAGE = "role: single\nnode: { name: n1 }\n";

export function createDiskAddTestNode(
  machine: Pick<DiskAddDependencies, "host" | "inventory">,
  text = DOCUMENT_WITHOUT_STORAGE,
): DiskAddDependencies {
  const state = createStateStore(copyDatabase());
  recordBaseline(state, text);
  // Every simulated process is this one, so treat any running operation as left by a dead process.
  const abandoned = () => [state.operations.running()].filter((each) => each !== undefined);
  return {
    ...machine,
    state: { ...state, operations: { ...state.operations, abandoned } },
    paths: nodePaths(),
    version: "1",
    parse: (source, nowMs) => parseDocument(source, { nowMs }),
    emit: () => undefined,
  };
}

/** Plans and confirms a storage addition and waits for it to finish. Returns the reason if it was refused or failed. */
export async function addStorageAndWait(
  node: DiskAddDependencies,
  text: string,
  isOwnLost = false,
): Promise<string | undefined> {
  const planned = await previewDiskAddition(node, { text, isOwnLost });
  if (planned.kind === "refused")
    return [planned.body.error, ...(planned.body.problems ?? []).map(formatFinding)].join("\n");
  const started = startDiskAddition(node, planned, { kind: "local" });
  if (started.kind === "busy") return started.message;
  await started.ended;
  return node.state.operations.get(started.operation)?.failureReason;
}
