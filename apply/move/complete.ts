/**
 * The steps of an address change beyond writing files: waiting until the cluster sees the new address, and updating
 * etcd.
 */
import { readEtcdMemberIdAndCount, setEtcdPeerAddress } from "../../k0s/cluster/peer-url.ts";
import { queryKubernetesNodeIps } from "../../k0s/membership/query.ts";
import { waitForCondition, type K0sWaitContext } from "../../k0s/service/control.ts";
import type { Document } from "../../config/document.ts";
import type { RecordedNodeIps } from "../../lib/core/addresses.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { isSameIpAddress } from "../../config/ip.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { canHaveMultipleControllers } from "../../diff/cluster-content.ts";
import type { UncommittedApply } from "../undo/model.ts";
import { multiControllerIpChangeFailure } from "./check.ts";

const NEW_ADDRESS_TIMEOUT_MS = 5 * 60_000;

/**
 * Checks that etcd has no other members and waits until the Node object has the new address. Runs after the restart and
 * before the change can be confirmed.
 */
export async function waitForNewNodeAddress(
  context: K0sWaitContext,
  { document, hostname, to }: { readonly document: Document; readonly hostname: string; readonly to: string },
): Promise<Result<void, AppError>> {
  const { host } = context;
  if (canHaveMultipleControllers(document)) {
    const own = await readEtcdMemberIdAndCount(host);
    if (!own.ok) return own;
    if (own.value.count > 1) return multiControllerIpChangeFailure(`etcd has ${own.value.count} members`);
  }
  if (document.role === "controller") return ok(undefined);
  return waitForCondition(context, {
    what: `the Kubernetes Node to report address ${to}`,
    timeoutMs: NEW_ADDRESS_TIMEOUT_MS,
    probe: async () => {
      const found = await queryKubernetesNodeIps(host, hostname.toLowerCase());
      if (!found.ok) return ok(found.error.message);
      const hasNewAddress = found.value.some((address) => isSameIpAddress(address, to));
      return ok(hasNewAddress ? undefined : `the Node reports ${found.value.join(", ") || "no address"}`);
    },
  });
}

/**
 * Records the address change's event and any pending etcd update. Call this inside the transaction that records the new
 * baseline.
 */
export function recordAddressMove(
  { meta, events }: Pick<NodeStateStore, "meta" | "events">,
  before: RecordedNodeIps,
  { addresses: { nodeIp, peerAddress }, hasPeerAddress }: NonNullable<UncommittedApply["moved"]>,
  atMs: number,
): void {
  if (hasPeerAddress && peerAddress !== undefined) meta.set("peer-address-due", peerAddress);
  const message = `the node's cluster address changed to ${nodeIp} (was ${before.nodeIp ?? "chosen by k0s"})`;
  events.add({ atMs, kind: "moved", severity: "info", message });
}

/**
 * Sets etcd's peer URL to the address that a recorded move left pending. etcd is updated only after the move is
 * recorded, so a rollback never has to touch it. The operation calls this, and a watch retries if that failed or was
 * interrupted.
 */
export async function updateEtcdPeerUrl(
  host: Host,
  { meta }: Pick<NodeStateStore, "meta">,
): Promise<Result<void, AppError>> {
  const address = meta.get("peer-address-due");
  if (address === undefined) return ok(undefined);
  const updated = await setEtcdPeerAddress(host, address);
  if (updated.ok && meta.get("peer-address-due") === address) meta.remove("peer-address-due");
  return updated;
}
