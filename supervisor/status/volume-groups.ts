import type { HealthProblem } from "../../api/checks/model.ts";
import type { Document } from "../../config/document.ts";
import type { Host } from "../../lib/core/ports.ts";

/** corium-lvm.service creates a file here for each group that it has activated. */
const ACTIVATED_DIRECTORY = "/run/corium-lvm";

/** Reports the document's LVM volume groups that have not been activated in this boot. It starts no programs. */
export async function findInactiveVolumeGroups(
  { files }: Host,
  document: Document | undefined,
): Promise<readonly HealthProblem[]> {
  const wanted = document?.node.lvmVolumeGroups ?? [];
  if (wanted.length === 0) return [];
  const activated = await files.list(ACTIVATED_DIRECTORY);
  return wanted
    .filter((name) => !activated.ok || !activated.value.includes(name))
    .map((subject) => ({ code: "volume-group-inactive", subject, cause: "not activated" }));
}
