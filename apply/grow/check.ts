/** Checks the node, its link and its cluster before a growth modifies anything. */
import type { Document } from "../../config/document.ts";
import { canGrowTo, isSameHost } from "../../diff/growth.ts";
import { formatApiServerUrl, replaceKubeconfigServer, urlHostWithoutBrackets } from "../../k0s/access/server.ts";
import { kubeletNodeIps } from "../../k0s/addresses.ts";
import { isNodeLocalLbMissing } from "../../k0s/balancer.ts";
import { hostOfPeerUrl } from "../../k0s/cluster/members.ts";
import { readEtcdMembers } from "../../k0s/cluster/query.ts";
import { parseKubeconfigCredentials } from "../../k0s/membership/parse.ts";
import { parseK0sUnitCommand } from "../../k0s/parse.ts";
import { k0sUnitFilePath, KUBELET_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { replaceUnitCommand, withKubeletNodeIps } from "../../k0s/unit.ts";
import type { RecordedNodeIps } from "../../lib/core/addresses.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { lintHa } from "../../provision/first-boot/ha-lint.ts";
import { probeNetwork } from "../../provision/first-boot/probe-network.ts";
import { findVrrpLink, selectVrrpInterface } from "../../provision/machine/addresses.ts";
import type { NetworkState } from "../../provision/machine/facts.ts";
import { readNetwork } from "../../provision/network/read.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";
import { explainEndpointUnusable } from "./complete.ts";
import {
  checkOldEndpointIsKept,
  chooseControllerAddresses,
  type ClusterGrowth,
  type FileEdit,
  GROWTH_REFUSED_CODE,
  refuseGrowth,
} from "./plan.ts";

interface GrowthRequest {
  readonly running: Document;
  readonly proposal: Document;
  /** Defaults to the proposal's `cluster.endpoint`, which a worker need not have. */
  readonly endpoint?: string | undefined;
  readonly isDryRun: boolean;
  /** True if a change awaits confirmation. It may be an earlier growth, which gives this node the virtual IP. */
  readonly isChangePending: boolean;
}

type PreparedGrowth = Promise<Result<ClusterGrowth | undefined, AppError>>;

/**
 * Plans this node's part of a growth and checks it against the live node and cluster. Returns undefined if there is
 * nothing that a growth could change. The request is then an ordinary apply, which refuses immutable fields.
 */
export async function prepareGrowth(
  host: Host,
  baseline: AppliedConfigBaseline,
  request: GrowthRequest,
): PreparedGrowth {
  const { running, proposal } = request;
  const written = proposal.cluster.endpoint;
  const endpoint = request.endpoint ?? written;
  if (endpoint === undefined)
    return refuseGrowth("the cluster has no endpoint to grow to", "set cluster.endpoint in the document");
  if (written !== undefined && !isSameHost(written, endpoint)) {
    return refuseGrowth(
      `this node's cluster.endpoint is ${written}, but the cluster's new endpoint is ${endpoint}`,
      `set cluster.endpoint to ${endpoint} for this node too`,
    );
  }
  if (running.role === "worker") return prepareWorker(host, baseline, request, endpoint);
  return canGrowTo(running, proposal) ? prepareController(host, baseline, request, endpoint) : ok(undefined);
}

async function prepareController(
  host: Host,
  { addresses: recorded }: AppliedConfigBaseline,
  { running, proposal, isChangePending }: GrowthRequest,
  endpoint: string,
): PreparedGrowth {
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
  // The real apply runs only after the pending change has ended, and then makes this check.
  const usable = kept.ok && !isChangePending ? await checkVirtualIp(host, proposal, network.value) : kept;
  if (!usable.ok) return usable;
  const etcdAddress = hostOfPeerUrl(own.url);
  const addresses = chooseControllerAddresses(proposal, { recorded, etcdAddress }, network.value);
  const unit = addresses.nodeIp === recorded.nodeIp ? ok([]) : await pinKubeletAddress(host, running, addresses);
  if (!unit.ok) return unit;
  const kubelet = running.role === "controller" ? ok(undefined) : await switchKubeletServer(host, endpoint);
  if (!kubelet.ok) return kubelet;
  // A controller's kubelet keeps using its own machine. Only a former endpoint is replaced, because it may go away.
  const edits = isSameHost(kubelet.value?.server, running.cluster.endpoint) ? (kubelet.value?.edits ?? []) : [];
  const vrrpInterface = selectVrrpInterface(proposal, network.value);
  return ok({ endpoint, addresses, vrrpInterface, edits: [...unit.value, ...edits] });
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

async function pinKubeletAddress(
  host: Host,
  document: Document,
  addresses: RecordedNodeIps,
): Promise<Result<readonly FileEdit[], AppError>> {
  const path = k0sUnitFilePath("k0scontroller");
  const text = await host.files.readText(path);
  if (!text.ok) return text;
  const command = parseK0sUnitCommand(text.value);
  if (!command.ok) return command;
  const pinned = withKubeletNodeIps(command.value, kubeletNodeIps(document, addresses));
  const content = replaceUnitCommand(text.value, pinned);
  return ok([{ file: { path, mode: 0o644, content }, shown: { old: text.value, new: content } }]);
}

async function prepareWorker(
  host: Host,
  { addresses, hostname, k0sVersion }: AppliedConfigBaseline,
  { running, proposal, isDryRun }: GrowthRequest,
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

/** Returns the host that the kubelet's kubeconfig names, and the edit that replaces it unless it is the endpoint. */
async function switchKubeletServer(
  host: Host,
  endpoint: string,
): Promise<Result<{ readonly server: string; readonly edits: readonly FileEdit[] }, AppError>> {
  const path = KUBELET_KUBECONFIG_PATH;
  const text = await host.files.readText(path);
  if (!text.ok) return fail("kubernetes", "failed to read the kubelet's kubeconfig", { cause: text.error });
  const old = URL.parse(parseKubeconfigCredentials(text.value)?.server ?? "");
  const replaced = replaceKubeconfigServer(new Secret(path, text.value), (url) => {
    url.hostname = endpoint.includes(":") ? `[${endpoint}]` : endpoint;
    return url;
  });
  if (old === null || !replaced.ok) return fail("kubernetes", `${path} is not a valid kubeconfig`);
  const server = urlHostWithoutBrackets(old);
  if (isSameHost(server, endpoint)) return ok({ server, edits: [] });
  const file = { path, mode: 0o600, content: replaced.value.kubeconfig.reveal() };
  // The rest of the file may hold the kubelet's private key.
  const serverLine = (url: URL): string => `server: ${formatApiServerUrl(url)}\n`;
  return ok({ server, edits: [{ file, shown: { old: serverLine(old), new: serverLine(replaced.value.server) } }] });
}
