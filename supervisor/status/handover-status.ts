/** Reports the status of the CNI handover to GitOps. */
import type { NodeAnswer } from "../../api/wire.ts";
import { cniHandoverSettingsOf } from "../../apply/handover/model.ts";
import type { Document } from "../../config/document.ts";
import type { NodeStateStore } from "../../state/open.ts";

/** Returns undefined if no handover is configured and none has been done. */
export function readCniHandoverStatus(
  { handover }: Pick<NodeStateStore, "handover">,
  document: Document | undefined,
): NodeAnswer["handover"] {
  const [condition, done] = [handover.condition(), handover.done()];
  const desired = document === undefined ? undefined : cniHandoverSettingsOf(document);
  if (condition === undefined || (desired === undefined && done === undefined)) return undefined;
  const { status, reason, message, atMs } = condition;
  const stack = done?.stack ?? (desired?.mode === "disabled" ? undefined : desired?.stack);
  const isApplied = stack !== undefined && done === undefined;
  return {
    status,
    reason,
    message,
    since: new Date(atMs).toISOString(),
    ...(stack === undefined ? {} : { stack }),
    ...(done === undefined ? {} : { keptAt: done.keptAt }),
    ...(isApplied
      ? {
          warning: `each time k0s starts, it reapplies the bootstrap manifest ${stack} and overwrites changes made by GitOps`,
        }
      : {}),
  };
}
