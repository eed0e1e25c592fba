/** `cctl cluster hub-peers` prints what the hub must know about a site, also while the hub is down. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { requireClusterFilePath, requiredClusterFileFlag } from "../cli/required-cluster-file.ts";
import { type ClusterFileNodes, listRespondingNodes, readClusterFileNodes } from "../nodes/cluster-nodes.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";
import { IDENTITY_TIMEOUT_MS, queryNodeStatuses } from "../nodes/query-nodes.ts";
import { findReportedTunnel } from "../nodes/tunnel.ts";
import { formatHubPeers, listHubPeers } from "../output/hub-peers.ts";
import type { ClusterRecord } from "../store/cluster-record.ts";

export const clusterHubPeersCommand: CctlCommand = {
  words: ["cluster", "hub-peers"],
  operands: "",
  summary: "Print the machines of a cluster file as WireGuard peers for its hub",
  example: "cctl cluster hub-peers -f cluster.yaml",
  flags: [requiredClusterFileFlag],
  run: printPeers,
};

async function printPeers(context: CctlContext, { flags }: ParsedArguments): Promise<Result<number, AppError>> {
  const path = requireClusterFilePath(clusterHubPeersCommand, flags);
  if (!path.ok) return path;
  const file = await readClusterFileNodes(context, path.value);
  if (!file.ok) return file;
  const { clusterName, hub, record, machines } = file.value;
  if (hub === undefined)
    return fail("usage", `${path.value} has no hub`, { hint: "`cctl explain hub` describes the block to add" });
  const reported = await queryTunnels(context, file.value);
  if (!reported.ok) return reported;
  const peers = listHubPeers({ ...record.machines, ...reported.value });
  if (context.output === "text") context.io.out(formatHubPeers(clusterName, peers));
  else printJsonOrYaml(context, { cluster: clusterName, peers });
  const stored = peers.flatMap(({ name }) => (Object.hasOwn(reported.value, name) ? [] : name));
  if (stored.length > 0)
    context.io.err(`cctl: note: these keys are from your last \`cctl cluster apply\`: ${stored.join(", ")}\n`);
  const missing = machines.flatMap(({ machine: { name } }) => (peers.some((peer) => peer.name === name) ? [] : name));
  if (missing.length === 0) return ok(cctlExitCodes.done);
  return fail("not-all", `no tunnel is known for ${missing.join(", ")}`, {
    hint: `run this on the site's LAN: cctl cluster apply -f ${shellQuote(path.value)} --tunnel`,
  });
}

/** Returns the tunnels of the machines that respond, by name. */
async function queryTunnels(
  context: CctlContext,
  { machines, checkIdentities }: ClusterFileNodes,
): Promise<Result<ClusterRecord["machines"], AppError>> {
  const names = machines.flatMap(({ pinned }) => pinned?.address ?? []);
  if (names.length === 0) return ok({});
  const results = await queryNodeStatuses(context, { names, withinMs: IDENTITY_TIMEOUT_MS });
  if (!results.ok) return results;
  const responding = listRespondingNodes(results.value);
  const checked = checkIdentities(responding);
  if (!checked.ok) return checked;
  const tunnels = machines.flatMap(({ machine, pinned }) => {
    const status = responding.find(({ address }) => address === pinned?.address)?.node;
    const tunnel = status && findReportedTunnel(status);
    return status ? [[machine.name, { hubAddress: tunnel?.host, hubPublicKey: tunnel?.publicKey }] as const] : [];
  });
  return ok(Object.fromEntries(tunnels));
}
