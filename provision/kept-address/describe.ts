/** Words the health problems of a node whose lease has moved to another subnet. */
import type { HealthProblem } from "../../api/checks/model.ts";
import { ROUTER_REPLACED_PAGE, MOVE_CLUSTER_STEP } from "../../api/checks/kinds/network.ts";
import type { KeptAddress } from "../../api/network.ts";
import { MOVE_NODE_HINT } from "../../k0s/address-wait.ts";
import type { UnmetCondition } from "./conditions.ts";
import type { LeaseRecord } from "./model.ts";

const describeChange = (lease: string): string => `the network has changed: the node's new address is ${lease}`;

export const describeKeptAddress = ({ address, link, lease }: KeptAddress): HealthProblem => ({
  code: "network-changed",
  subject: lease,
  cause: `${describeChange(lease)}, and it keeps ${address} on ${link} so that the cluster goes on working`,
});

const MOVED_ALONE = `if only this machine has moved, connect it to its old network, or ${MOVE_NODE_HINT}`;

const FIXES: Readonly<Record<UnmetCondition["kind"], string>> = {
  document: MOVE_CLUSTER_STEP,
  routed: `if the router was replaced, disconnect the old one; ${MOVED_ALONE}`,
  taken: "give that device another address",
  "no-member": `if the router was replaced, switch on the other machines and check their cables; ${MOVED_ALONE}`,
  unknown: "the node keeps trying; see `cctl logs NODE` for the cause",
};

/** `isRecorded` is true if k0s waits for the address. */
export function describeUnmetCondition(
  { address }: LeaseRecord,
  lease: string,
  { kind, reason }: UnmetCondition,
  isRecorded: boolean,
): HealthProblem {
  const effect = isRecorded ? ", without which k0s cannot start," : "";
  return {
    ...(isRecorded ? { code: "address-lost" } : { code: "network-changed", subject: lease }),
    cause: `${describeChange(lease)}, and it does not keep ${address}${effect} because ${reason}`,
    fix: `${FIXES[kind]}; see ${ROUTER_REPLACED_PAGE}`,
  };
}
