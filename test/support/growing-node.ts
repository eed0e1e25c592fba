/** A node in service that is given storage: its records, and what its operator and its daemon do. */
import { parseDocument } from "../../config/load.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { memoryState } from "../../state/open.ts";
import { beginAddition } from "../../supervisor/operations/disk-add/carry-out.ts";
import { lookAtAddition } from "../../supervisor/operations/disk-add/look.ts";
import type { DiskAdding } from "../../supervisor/operations/disk-add/model.ts";
import { recordBaseline } from "./in-service.ts";

export const BARE = "role: single\nnode: { name: n1 }\n";

export function growingNode(machine: Pick<DiskAdding, "host" | "inventory">, text = BARE): DiskAdding {
  const state = memoryState();
  recordBaseline(state, text);
  // Here every process is this one; one that died left its operation behind.
  const abandoned = () => [state.operations.running()].filter((each) => each !== undefined);
  return {
    ...machine,
    state: { ...state, operations: { ...state.operations, abandoned } },
    paths: nodePaths(),
    version: "1",
    parse: (given, nowMs) => parseDocument(given, { nowMs }),
    say: () => undefined,
  };
}

/** Plans, agrees and waits for the end; why it was refused or failed, if it was or did. */
export async function addStorage(node: DiskAdding, text: string, isOwnLost = false): Promise<string | undefined> {
  const planned = await lookAtAddition(node, { text, isOwnLost });
  if (planned.kind === "refused")
    return [planned.body.error, ...(planned.body.problems ?? []).map(formatFinding)].join("\n");
  const begun = beginAddition(node, planned, { kind: "local" });
  if (begun.kind === "busy") return begun.message;
  await begun.ended;
  return node.state.operations.get(begun.operation)?.failureReason;
}
