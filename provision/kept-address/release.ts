/** Gives up the kept address for good, once nothing on the node needs the old subnet. */
import { readNodeLocalLbBackends } from "../../k0s/balancer.ts";
import { parseKubeconfigCredentials } from "../../k0s/membership/parse.ts";
import { KUBELET_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { removeKeptAddress } from "./link.ts";
import { formatSubnet, isInSubnet, type LeaseRecord } from "./model.ts";
import { readLeaseRecord, removeLeaseRecord } from "./record.ts";
import { type AddressedNode, listSettingsInSubnet, withoutPort } from "./select.ts";

/** Returns the host in the kubelet's kubeconfig, or undefined if the node has no kubelet. */
export async function readKubeletServer({ files }: Host): Promise<Result<string | undefined, AppError>> {
  const text = await files.readText(KUBELET_KUBECONFIG_PATH);
  if (!text.ok) return text.error.code === "ENOENT" ? ok(undefined) : text;
  const server = URL.parse(parseKubeconfigCredentials(text.value)?.server ?? "");
  return server === null ? fail("kubernetes", `${KUBELET_KUBECONFIG_PATH} names no server`) : ok(server.hostname);
}

/** Names everything on the node that still needs the record's subnet. */
export async function listSubnetUses(
  host: Host,
  node: AddressedNode,
  record: LeaseRecord,
): Promise<Result<readonly string[], AppError>> {
  const server = await readKubeletServer(host);
  if (!server.ok) return server;
  const uses = [...listSettingsInSubnet(node, record)];
  // Without a recorded address, k0s takes the kept one. Only a worker or a single node can simply take another.
  const { role } = node.document;
  if (node.recorded.nodeIp === undefined && role !== "worker" && role !== "single")
    uses.push(`the address of k0s ${record.address}`);
  if (server.value !== undefined && isInSubnet(record, server.value)) uses.push(`the kubelet's server ${server.value}`);
  // The balancer learns the new addresses through the old ones, and one new address is enough for that.
  const backends = (await readNodeLocalLbBackends(host)).map(withoutPort);
  if (backends.length > 0 && backends.every((address) => isInSubnet(record, address)))
    uses.push(`the node-local load balancer's controllers ${backends.join(" and ")}`);
  return ok(uses);
}

/** Returns the address that was released, or undefined if the node keeps none. */
export async function releaseKeptAddress(
  host: Host,
  paths: Pick<NodePaths, "stateDir">,
  node: AddressedNode,
): Promise<Result<string | undefined, AppError>> {
  const record = await readLeaseRecord(host, paths);
  if (!record.ok) return record;
  if (record.value?.kept === undefined) return ok(undefined);
  const { address } = record.value;
  const uses = await listSubnetUses(host, node, record.value);
  if (!uses.ok) return uses;
  if (uses.value.length > 0) {
    const message = `cannot release ${address}, because these are still in ${formatSubnet(record.value)}: ${uses.value.join(", ")}`;
    return fail("conflict", message, {
      hint: "change them in the cluster file, and run `cctl cluster apply -f FILE --move all`",
    });
  }
  // The record goes last, so that an interrupted release can be repeated.
  const removed = await removeKeptAddress(host, record.value);
  const forgotten = removed.ok ? await removeLeaseRecord(host, paths) : removed;
  return forgotten.ok ? ok(address) : forgotten;
}
