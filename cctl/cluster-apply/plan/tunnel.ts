/** Plans `--tunnel`, and checks what only a site behind a hub can get wrong. */
import type { ApplyBody } from "../../../api/wire.ts";
import { findDocumentHubAddress, isInHubNetwork } from "../../../config/cluster/hub.ts";
import { type ClusterFile, getMachineEndpoint } from "../../../config/cluster/model.ts";
import { listTunnelChanges } from "../../../diff/tunnels.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import type { ClusterRecord } from "../../store/cluster-record.ts";
import type { PinnedNode } from "../../store/pins.ts";
import {
  type ApplyRequest,
  type InspectedMachine,
  type PlannedMachine,
  isNamedIn,
  mayBeReplaced,
  planProblem,
} from "../model.ts";

type Machine = InspectedMachine & Pick<PlannedMachine, "document">;

const listChanges = ({ status, current, document }: Machine): ReturnType<typeof listTunnelChanges> =>
  status.bootstrapped && current !== undefined ? listTunnelChanges(current.document, document) : [];

export const toTunnelFields = (one: Machine, request: ApplyRequest): Pick<ApplyBody, "tunnel"> =>
  request.changesTunnels && listChanges(one).length > 0 ? { tunnel: true } : {};

export function explainTunnelRefusal(one: Machine, error: AppError, request: ApplyRequest): Finding | undefined {
  const changes = listChanges(one).map(({ action, name }) => `${action}s the tunnel ${name}`);
  if (error.code !== "immutable" || request.changesTunnels || changes.length === 0) return undefined;
  const hint = `allow that, which needs no reset: ${request.command} --tunnel`;
  return planProblem(error.code, `the file ${changes.join(" and ")}`, hint);
}

export interface SiteFacts {
  readonly cluster: ClusterFile;
  readonly request: ApplyRequest;
  readonly record: ClusterRecord;
  readonly pins: readonly PinnedNode[];
}

/** Refuses a machine that has only its LAN address in common with the one that the site has in service. */
export function findStrangerOnLan(
  { machine, pin, status, current }: InspectedMachine,
  { cluster, request, record, pins }: SiteFacts,
): Finding | undefined {
  const network = cluster.hub?.network ?? record.hubNetwork;
  const { fingerprint, wasInService, isDocumentSent } = record.machines[machine.name] ?? {};
  // A machine that was restored from the site's backup has a new fingerprint.
  const hasOwnTunnel = isInHubNetwork(network, findDocumentHubAddress(current?.document) ?? "");
  const isSuccessor = mayBeReplaced(request, machine) && !status.bootstrapped;
  if (network === undefined || hasOwnTunnel || isSuccessor) return undefined;
  const expected = pins.find((each) =>
    fingerprint === undefined
      ? each.name === machine.name && isInHubNetwork(network, each.address)
      : each.name !== undefined && each.fingerprint === fingerprint && (wasInService || isDocumentSent),
  );
  if (expected === undefined || expected.fingerprint === pin.fingerprint) return undefined;
  return planProblem(
    "other-machine",
    `the machine at ${pin.address} is not the ${machine.name} of site ${network}, which you know at ${expected.address}`,
    "if this is another site, use a file with its own hub.network",
    "if the whole site is lost, add --restore",
    `to create this site again, run \`cctl forget ${expected.address}\` first`,
    `if you erased or replaced only ${machine.name}: ${request.command} --replace ${machine.name}`,
  );
}

/** On the LAN, a mistyped address does not respond. Through the tunnel it would end up in the other machines' documents. */
export function findUncheckedAddress(
  { machine, isThroughTunnel }: InspectedMachine,
  { request, record }: SiteFacts,
): Finding | undefined {
  const [listed, recorded] = [getMachineEndpoint(machine)?.host, record.machines[machine.name]?.host];
  if (isThroughTunnel !== true || listed === undefined || recorded === undefined) return undefined;
  if (listed === recorded || isNamedIn(request.move, machine)) return undefined;
  return planProblem(
    "needs-move",
    `its address changes from ${recorded} to ${listed}, which cannot be checked through the tunnel`,
    `if that is right: ${request.command} --move ${machine.name}`,
  );
}
