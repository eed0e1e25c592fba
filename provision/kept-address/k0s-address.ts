/** Notes the address that k0s takes at its start on a node that has recorded none. */
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { readNetwork } from "../network/read.ts";
import { findFirstSiteAddress } from "./select.ts";

export const k0sAddressPath = ({ runDir }: Pick<NodePaths, "runDir">): string => `${runDir}/k0s-address`;

export async function noteK0sAddress(
  host: Host,
  paths: NodePaths,
  document: Document,
): Promise<Result<void, AppError>> {
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const address = findFirstSiteAddress(document, network.value);
  return address === undefined ? ok(undefined) : host.files.write(k0sAddressPath(paths), address, { mode: 0o644 });
}
