/**
 * Ends the console's DHCP lease as part of an apply that changes `links`. The lease's file would hide the new links, and
 * a confirmation through the lease would not prove that they work. A rollback restores it like any other file.
 */
import type { Document } from "../config/document.ts";
import type { AppError } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { findLeasedAddress, readConsoleLease } from "../provision/console-address/lease.ts";
import { findLinkById } from "../provision/network/parse.ts";
import { predictNetworkState } from "../provision/network/predict.ts";
import { readNetwork } from "../provision/network/read.ts";
import { CONSOLE_LEASE_FILE } from "../render/network.ts";
import { listConfigPartsForFiles } from "../render/parts.ts";
import { hasLocalAddress } from "./move/plan.ts";
import type { ApplyPlan } from "./plan.ts";

/** Any other apply keeps the lease, because it needs no confirmation and the lease may be the only way to the node. */
export async function addLeaseRemovalToPlan(
  host: Host,
  plan: ApplyPlan,
  proposal: Document,
): Promise<Result<ApplyPlan, AppError>> {
  if (!listConfigPartsForFiles(plan.files).some(({ name }) => name === "links")) return ok(plan);
  const lease = await readConsoleLease(host);
  if (!lease.ok) return lease;
  if (lease.value === undefined) return ok(plan);
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const address = findLeasedAddress(findLinkById(network.value, lease.value.linkId));
  const isEnding = address !== undefined && !hasLocalAddress(predictNetworkState(proposal, network.value), address);
  const file = { path: CONSOLE_LEASE_FILE, mode: 0o644, content: lease.value.content };
  const consequence = isEnding
    ? `the console's DHCP lease ${address} ends, so confirm at an address in the new links; a rollback brings the lease back`
    : "the new links replace the console's DHCP lease";
  return ok({
    ...plan,
    files: [{ action: "remove", path: file.path, file, diff: "", isUnrecorded: true }, ...plan.files],
    consequences: [...plan.consequences, consequence],
    ...(isEnding && { endingLease: address }),
  });
}
