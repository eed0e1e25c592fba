/** The addresses of the controllers as this one last saw them, for the times when its own etcd cannot be queried. */
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { getVirtualIp } from "../addresses.ts";

/**
 * This file lists the controllers to contact before k0s starts, one address per line. If it is empty or missing, none
 * are contacted.
 */
export const peerControllersFilePath = ({ stateDir }: Pick<NodePaths, "stateDir">): string =>
  `${stateDir}/state/controllers`;

/** Returns the saved peer addresses of the etcd members, including this node's. A lone member has none. */
export async function readSavedMemberAddresses(
  host: Host,
  paths: Pick<NodePaths, "stateDir">,
  { cluster, ha }: Document,
): Promise<Result<readonly string[], AppError>> {
  const found = await host.files.stat(peerControllersFilePath(paths));
  if (!found.ok) return found;
  if (found.value === null) return ok([]);
  const text = await host.files.readText(peerControllersFilePath(paths));
  if (!text.ok) return text;
  const saved = text.value.match(/\S+/g) ?? [];
  const shared = [cluster.endpoint, getVirtualIp(ha)];
  return ok(saved.filter((address) => !shared.includes(address)));
}
