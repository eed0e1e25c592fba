/** Prepares a move: that of this node alone, or its part in the move of the whole cluster. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { readKeptAddress } from "../../provision/kept-address/record.ts";
import { readNetwork } from "../../provision/network/read.ts";
import type { ApplyMode, PreparedMode } from "../mode.ts";
import type { ApplyDependencies, ParsedApply } from "../service/model.ts";
import { prepareAddressMove } from "./check.ts";
import { addNewEndpoint } from "./new-endpoint.ts";

export async function prepareMove(
  dependencies: ApplyDependencies,
  request: ParsedApply,
  { address, skipQuorumCheck, withCluster }: Extract<ApplyMode, { kind: "move" }>,
): Promise<Result<PreparedMode, AppError>> {
  const { host, paths } = dependencies;
  const { running, proposal, baseline } = request;
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const kept = await readKeptAddress(host, paths);
  const input = {
    running,
    proposal,
    address,
    skipQuorumCheck,
    recorded: baseline.addresses,
    vrrpInterface: baseline.vrrpInterface,
    network: network.value,
    keptAddress: kept?.address,
    isWithCluster: withCluster !== undefined,
  };
  const own = await prepareAddressMove(dependencies, request, input);
  if (!own.ok || withCluster === undefined) return own;
  return addNewEndpoint(host, own.value, { ...input, hostname: baseline.hostname, apiHost: withCluster.apiHost });
}
