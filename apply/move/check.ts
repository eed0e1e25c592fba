/** Checks the node, its link and its cluster before an address change modifies anything. */
import type { Document } from "../../config/document.ts";
import { kubeletNodeIps, overlayNodeAddress } from "../../k0s/addresses.ts";
import { k0sUnitNameOf } from "../../k0s/argv.ts";
import { readClusterNodes } from "../../k0s/nodes/drain.ts";
import { parseK0sUnitCommand } from "../../k0s/parse.ts";
import { k0sUnitFilePath } from "../../k0s/paths.ts";
import { k0sServiceName } from "../../k0s/service/control.ts";
import { replaceUnitCommand, withKubeletNodeIps } from "../../k0s/unit.ts";
import { probeAddressOwners } from "../../k0s/vip/probe.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { isSameIpAddress } from "../../config/ip.ts";
import type { NetworkState } from "../../provision/machine/facts.ts";
import { readNetwork } from "../../provision/network/read.ts";
import { predictNetworkState } from "../../provision/network/predict.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";
import type { ApplyDependencies } from "../service/model.ts";
import { checkEtcdAllowsMove, isMemberStranded } from "./check-etcd.ts";
import {
  ADDRESS_MOVE_REFUSED_CODE,
  controllerEndpointOf,
  hasLocalAddress,
  type AddressMove,
  type AddressMoveInput,
  planAddressMove,
} from "./plan.ts";

/**
 * Plans an address change and checks it against the live node and cluster. Returns undefined if the node already has
 * the target address.
 */
export async function prepareAddressMove(
  { host, paths, state }: Pick<ApplyDependencies, "host" | "paths" | "state">,
  { hostname, addresses: recorded, vrrpInterface }: AppliedConfigBaseline,
  request: Pick<AddressMoveInput, "running" | "proposal" | "address"> & { readonly skipsQuorumCheck: boolean },
): Promise<Result<AddressMove | undefined, AppError>> {
  const { running, proposal, skipsQuorumCheck } = request;
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const planned = planAddressMove({ ...request, recorded, vrrpInterface, network: network.value });
  if (!planned.ok || planned.value === undefined) return planned;
  const isStranded = planned.value.hasPeerAddress && !planned.value.isHeld && (await isMemberStranded(host, state));
  const move = isStranded ? { ...planned.value, isHeld: true } : planned.value;
  const others = move.hasPeerAddress
    ? await checkEtcdAllowsMove(host, paths, { document: running, hostname, move, skipsQuorumCheck })
    : ok([]);
  if (!others.ok) return others;
  const refusal =
    (await checkWorkersAllowMove(host, running, move, hostname)) ??
    (await checkAddressIsFree(host, proposal, move, network.value));
  if (refusal !== undefined) return refusal;
  const path = k0sUnitFilePath(k0sUnitNameOf(running));
  const text = await host.files.readText(path);
  if (!text.ok) return text;
  const command = parseK0sUnitCommand(text.value);
  if (!command.ok) return command;
  const content = replaceUnitCommand(
    text.value,
    withKubeletNodeIps(command.value, kubeletNodeIps(running, move.addresses)),
  );
  return ok({
    ...move,
    needsReboot: await mayRunPodsWithOldAddress(host, running, move),
    otherControllers: others.value,
    unit: { old: text.value, file: { path, mode: 0o644, content } },
  });
}

/** A node that booted without its address has started no pod. One that lost it later is still running k0s. */
async function mayRunPodsWithOldAddress(
  host: Host,
  document: Document,
  { from, to, isHeld }: AddressMove,
): Promise<boolean> {
  if (document.role === "controller" || overlayNodeAddress(document) !== undefined) return false;
  if (from !== undefined && isSameIpAddress(from, to)) return false;
  const unit = isHeld ? await host.systemd.status(k0sServiceName(k0sUnitNameOf(document))) : undefined;
  return unit?.ok !== true || unit.value.activeState !== "inactive";
}

type MoveCheckResult = Promise<Result<never, AppError> | undefined>;

/**
 * Workers always connect to the address in their join token, which with `ha` is the virtual IP. If that address is
 * already gone, the move does them no further harm.
 */
async function checkWorkersAllowMove(
  host: Host,
  document: Document,
  move: AddressMove,
  hostname: string,
): MoveCheckResult {
  const { from, to, isHeld } = move;
  if (document.role === "worker" || document.role === "single" || controllerEndpointOf(document) !== undefined)
    return undefined;
  if (document.ha.enabled || isHeld || from === undefined || isSameIpAddress(from, to)) return undefined;
  const nodes = await readClusterNodes(host);
  if (!nodes.ok) return fail("kubernetes", "failed to check whether the cluster has workers", { cause: nodes.error });
  const others = nodes.value.map(({ name }) => name).filter((name) => name !== hostname.toLowerCase());
  if (others.length === 0) return undefined;
  return fail(
    ADDRESS_MOVE_REFUSED_CODE,
    `these workers can reach this controller only at ${from}: ${others.join(", ")}`,
    {
      hint: "reset the workers (their data disks are kept), delete their Node objects, move the controller, then rejoin the workers",
    },
  );
}

/** Checks that no other machine uses the new address. A bond or VLAN that does not exist yet cannot be probed. */
async function checkAddressIsFree(
  host: Host,
  proposal: Document,
  { to }: AddressMove,
  network: NetworkState,
): MoveCheckResult {
  if (hasLocalAddress(network, to)) return undefined;
  const link = predictNetworkState(proposal, network).links.find((one) =>
    hasLocalAddress({ links: [one], routes: [] }, to),
  );
  const [other] = (link && (await probeAddressOwners(host, { device: link.name, address: to }))) ?? [];
  if (other === undefined) return undefined;
  return fail(ADDRESS_MOVE_REFUSED_CODE, `${to} is already in use by the machine ${other}`, {
    hint: "choose another address",
  });
}
