/** Checks the node, its link and its cluster before a growth modifies anything. */
import type { Document } from "../../config/document.ts";
import { canGrowTo, isSameHost } from "../../diff/growth.ts";
import { isNodeLocalLbMissing } from "../../k0s/balancer.ts";
import { hostOfPeerUrl } from "../../k0s/cluster/members.ts";
import { readEtcdMembers } from "../../k0s/cluster/query.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { lintHa } from "../../provision/first-boot/ha-lint.ts";
import { probeNetwork } from "../../provision/first-boot/probe-network.ts";
import { findVrrpLink, selectVrrpInterface } from "../../provision/machine/addresses.ts";
import type { NetworkState } from "../../provision/machine/facts.ts";
import { readNetwork } from "../../provision/network/read.ts";
import { switchKubeletServer } from "../kubelet-server.ts";
import { PLAIN_MODE, type PreparedMode } from "../mode.ts";
import type { ApplyDependencies, ParsedApply } from "../service/model.ts";
import { pinKubeletAddress } from "../unit-edit.ts";
import { explainEndpointUnusable } from "./complete.ts";
import {
  checkOldEndpointIsKept,
  chooseControllerAddresses,
  type ClusterGrowth,
  describeGrowth,
  growthToFieldChanges,
  GROWTH_REFUSED_CODE,
  refuseGrowth,
} from "./plan.ts";

type PreparedGrowth = Promise<Result<ClusterGrowth | undefined, AppError>>;

/**
 * Plans this node's part of a growth and checks it against the live node and cluster. If there is nothing that a growth
 * could change, the apply is a plain one, which refuses immutable fields. A worker need not have `cluster.endpoint`.
 */
export async function prepareGrowth(
  dependencies: ApplyDependencies,
  request: ParsedApply,
  endpoint = request.proposal.cluster.endpoint,
): Promise<Result<PreparedMode, AppError>> {
  const { running, proposal } = request;
  const written = proposal.cluster.endpoint;
  if (endpoint === undefined)
    return refuseGrowth("the cluster has no endpoint to grow to", "set cluster.endpoint in the document");
  if (written !== undefined && !isSameHost(written, endpoint)) {
    return refuseGrowth(
      `this node's cluster.endpoint is ${written}, but the cluster's new endpoint is ${endpoint}`,
      `set cluster.endpoint to ${endpoint} for this node too`,
    );
  }
  const growth = await (running.role === "worker" ? prepareWorker : prepareController)(dependencies, request, endpoint);
  if (!growth.ok) return growth;
  const node = growth.value;
  if (node === undefined) return ok(PLAIN_MODE);
  const changes = { growthChanges: growthToFieldChanges(node) };
  const consequences = describeGrowth(proposal, node);
  return ok({ kind: "grow", node, changes, edits: node.edits, consequences, answer: { grow: { endpoint } } });
}

async function prepareController(
  { host, state }: ApplyDependencies,
  { running, proposal, isDryRun, baseline: { addresses: recorded } }: ParsedApply,
  endpoint: string,
): PreparedGrowth {
  if (!canGrowTo(running, proposal)) return ok(undefined);
  const members = await readEtcdMembers(host);
  if (!members.ok)
    return fail("etcd", "failed to check whether the cluster has other controllers", { cause: members.error });
  const [own, ...others] = members.value;
  if (own === undefined || others.length > 0) {
    return refuseGrowth(
      `only a cluster with one controller can get a new endpoint, and this one has ${members.value.length}`,
      "keep cluster.endpoint and ha as they are; further controllers can join at the current endpoint",
    );
  }
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const kept = checkOldEndpointIsKept(running, proposal, network.value);
  // A pending growth gives this node the virtual IP. The real apply runs after that has ended, and then makes this check.
  const isChangePending = isDryRun && state.operations.running()?.phase === "awaiting-confirmation";
  const usable = kept.ok && !isChangePending ? await checkVirtualIp(host, proposal, network.value) : kept;
  if (!usable.ok) return usable;
  const etcdAddress = hostOfPeerUrl(own.url);
  const addresses = chooseControllerAddresses(proposal, { recorded, etcdAddress }, network.value);
  const unit = addresses.nodeIp === recorded.nodeIp ? undefined : await pinKubeletAddress(host, running, addresses);
  if (unit?.ok === false) return unit;
  const kubelet = running.role === "controller" ? ok(undefined) : await switchKubeletServer(host, endpoint);
  if (!kubelet.ok) return kubelet;
  // A controller's kubelet keeps using its own machine. Only a former endpoint is replaced, because it may go away.
  const edits = isSameHost(kubelet.value?.server, running.cluster.endpoint) ? (kubelet.value?.edits ?? []) : [];
  const vrrpInterface = selectVrrpInterface(proposal, network.value);
  return ok({ endpoint, addresses, vrrpInterface, edits: [...(unit ? [unit.value] : []), ...edits] });
}

/** Runs the checks that the first controller of a new cluster runs for its virtual IP. */
async function checkVirtualIp(host: Host, document: Document, facts: NetworkState): Promise<Result<void, AppError>> {
  if (!document.ha.enabled) return ok(undefined);
  const probes = await probeNetwork(host, document, facts, true);
  const errors = lintHa({ document, facts, probes, hasK0sRecord: false, isGrowing: true }).filter(
    ({ severity }) => severity === "error",
  );
  const [first] = errors;
  if (first !== undefined) {
    const message = errors.map((each) => `${each.path}: ${each.message}`).join("; ");
    return fail(GROWTH_REFUSED_CODE, message, first.hint === undefined ? {} : { hint: first.hint });
  }
  const link = findVrrpLink(document, facts)?.name;
  // WireGuard has no ARP, so an overlay cannot be probed.
  const isOverlay = document.wireguard.some(({ name }) => name === link);
  if (isOverlay || (probes.holders !== undefined && probes.heard !== undefined)) return ok(undefined);
  return fail("network", `failed to check whether the virtual IP and its VRRP router ID are free on ${link}`, {
    hint: "try again",
  });
}

async function prepareWorker(
  { host }: ApplyDependencies,
  { running, proposal, isDryRun, baseline: { addresses, hostname, k0sVersion } }: ParsedApply,
  endpoint: string,
): PreparedGrowth {
  const kubelet = await switchKubeletServer(host, endpoint);
  if (!kubelet.ok) return kubelet;
  const { server: previousServer, edits } = kubelet.value;
  const isSwitched = edits.length === 0 && !canGrowTo(running, proposal);
  if (isSwitched && (await isNodeLocalLbMissing(host, k0sVersion)) === false) return ok(undefined);
  // A dry run comes before the controller's change, when the endpoint does not exist yet.
  const reason = isDryRun ? undefined : await explainEndpointUnusable(host, { role: "worker", hostname, endpoint });
  if (reason === undefined) return ok({ endpoint, previousServer, addresses, edits });
  return refuseGrowth(
    `this worker cannot reach its cluster at ${endpoint}: ${reason}`,
    "check that the controller has the endpoint and that this machine has a route to it, then try again",
  );
}
