/** The types that `cctl cluster apply` passes from one stage to the next. */
import type { ApplyAnswer, NodeAnswer } from "../../api/wire.ts";
import { changesClusterContent } from "../../diff/cluster-content.ts";
import type { ClusterFile, ClusterMachine } from "../../config/cluster/model.ts";
import type { Document } from "../../config/document.ts";
import type { Operation } from "../../api/records.ts";
import type { NodeClient } from "../client/client.ts";
import type { SecretsByName } from "../client/secrets.ts";
import type { FirstTrust } from "../store/cluster-record.ts";
import type { PinnedNode } from "../store/pins.ts";

/** Why cctl trusts a machine. `pin` means that its fingerprint was saved by another command or another operator. */
export type Trust = FirstTrust | { readonly kind: "pin" };

/** A machine of the file that responds, and whose fingerprint cctl trusts. */
export interface FoundMachine {
  readonly machine: ClusterMachine;
  readonly pin: PinnedNode;
  readonly client: NodeClient;
  readonly trust: Trust;
}

export interface InspectedMachine extends FoundMachine {
  readonly status: NodeAnswer;
  /** The document that the machine has, if it has one with a role. */
  readonly current?: { readonly text: string; readonly document: Document };
  /** The change that awaits confirmation on this machine. */
  readonly pending?: Operation;
}

/**
 * - `set-up`: the machine gets its document, and installs and joins.
 * - `continue`: the machine already has its document, and is not in service yet.
 * - `change` and `none`: the machine is in service, and its document does or does not change.
 */
export type MachineAction = "set-up" | "continue" | "change" | "none";

export interface PlannedMachine extends InspectedMachine {
  readonly action: MachineAction;
  readonly text: string;
  readonly document: Document;
  /** The node's response to the dry run. Absent if its installation or first boot is already under way. */
  readonly answer?: ApplyAnswer;
  /** The secrets that the machine lacks, except for the join token. */
  readonly secrets: SecretsByName;
  /** The reasons for which this machine stops the whole plan, as lines of text. */
  readonly problems: readonly string[];
}

/** A member of the cluster that the file does not list. */
export interface UnlistedMember {
  readonly name: string;
  readonly isController: boolean;
  /** The argument that selects this node in a suggested command. Absent if the record does not identify the node. */
  readonly selector?: string;
}

export interface ClusterPlan {
  readonly cluster: ClusterFile;
  readonly machines: readonly PlannedMachine[];
  /** The machine that creates the cluster. Absent if the cluster exists. */
  readonly founder: string | undefined;
  /** Undefined if no controller could list the members. */
  readonly unlisted: readonly UnlistedMember[] | undefined;
  /** The reasons for refusing the plan that concern no single machine. */
  readonly problems: readonly string[];
  /**
   * True if a machine is being set up with an earlier version of its document. The plan then only finishes what was
   * started, and another plan follows.
   */
  readonly isPartial: boolean;
  /** True if the store knows another cluster of this name. */
  readonly isNameShared?: boolean;
  readonly acknowledgesPatch: boolean;
}

export const isController = ({ machine }: Pick<FoundMachine, "machine">): boolean => machine.role !== "worker";

export const needsFirstBoot = ({ action }: PlannedMachine): boolean => action === "set-up" || action === "continue";

export const formatMachineNames = (machines: readonly Pick<FoundMachine, "machine">[]): string =>
  machines.map(({ machine }) => machine.name).join(", ");

/** Returns the controllers in service if add-ons, manifests or k0s settings change, because all must change together. */
export function listSharedChangeControllers(machines: readonly PlannedMachine[]): readonly PlannedMachine[] {
  const controllers = machines.filter((one) => isController(one) && one.status.bootstrapped);
  return controllers.some(({ answer }) => changesClusterContent(answer?.fields ?? [])) ? controllers : [];
}

/** Returns the nodes that change, in order: the controllers with the holder of the virtual IP last, then the workers. */
export function listChangesInOrder(machines: readonly PlannedMachine[]): readonly PlannedMachine[] {
  const rank = (one: PlannedMachine): number => (isController(one) ? Number(one.status.ha?.holder === true) : 2);
  return machines.filter(({ action }) => action === "change").toSorted((a, b) => rank(a) - rank(b));
}
