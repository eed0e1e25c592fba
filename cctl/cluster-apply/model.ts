/** The types that `cctl cluster apply` passes from one stage to the next. */
import type { AddStorageAnswer } from "../../api/arrays.ts";
import type { StoredBackup } from "../../api/backup.ts";
import type { RestorePreferences } from "../../api/restore-conflict.ts";
import type { PrepareRestoreAnswer } from "../../api/restore.ts";
import type { BackedUpVolume } from "../../api/volume-backup.ts";
import type { PrepareVolumeRestoreBody, VolumeRestorePlan } from "../../api/volume-restore.ts";
import type { ApplyAnswer, ApplyBody, KubernetesNodeChange, ResetAnswer, ResetBody } from "../../api/wire.ts";
import type { ClusterFile, ClusterMachine } from "../../config/cluster/model.ts";
import type { ValidatedBackup } from "../../lib/archive/model.ts";
import { type AppError, flattenError } from "../../lib/core/app-error.ts";
import type { ByteStream } from "../../lib/core/byte-stream.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { NodeApiEndpoint } from "../../lib/core/node-address.ts";
import type { BundleFile } from "../actions/push-images.ts";
import type { SecretsByName } from "../actions/secrets.ts";
import type { ApplicationPhase, ApplicationPlan } from "../applications/model.ts";
import type { NodeClient } from "../client/client.ts";
import type { RenderedDocument } from "../documents/render.ts";
import type { ClusterMember, Known, NodeSnapshot, Phase, RunNode } from "../engine/model.ts";
import type { RollingChangePhase } from "../engine/rolling-change.ts";
import type { SharedChangePhase } from "../engine/shared-change.ts";
import type { ErasurePlan } from "../erasure/plan.ts";
import type { StrandedVolume } from "../output/stranded-volumes.ts";
import type { FirstTrust, MachineRecord } from "../store/cluster-record.ts";
import type { PinnedNode } from "../store/pins.ts";
import type { K0sChange, K0sConsent } from "../../lib/bundle/k0s-change.ts";
import type { ExpectedCluster } from "../../api/datastore-disk.ts";
import type { RecipientOptions } from "../cli/recipient-flags.ts";

/** What the operator asks for, besides the file. Names are in lower case. */
export interface ApplyRequest {
  /** The command as typed, without `--dry-run` and `--yes`. A hint adds a flag to it. */
  readonly command: string;
  /** The path of the cluster file, as typed. */
  readonly file: string;
  readonly isDryRun: boolean;
  readonly addsStorage: boolean;
  readonly grows: boolean;
  readonly changesTunnels: boolean;
  readonly recipients?: RecipientOptions;
  readonly remove: ReadonlySet<string>;
  readonly replace: ReadonlySet<string>;
  readonly skip: ReadonlySet<string>;
  readonly move: ReadonlySet<string>;
  /** True with `--move all`. `move` then has the name of every machine. */
  readonly movesAll: boolean;
  /** The add-ons and stacks whose data goes back to before their change. */
  readonly rollBackData: ReadonlySet<string>;
  /** True with `--no-backup`. */
  readonly skipsBackup?: boolean;
  /** The manifest stacks from which objects may be deleted. */
  readonly prune: readonly string[];
  /** How many workers change together. Absent unless the operator chose a number. */
  readonly parallel: number | undefined;
  readonly confirmWithin: string;
  readonly acknowledgesPatch: boolean;
  readonly k0sConsent?: K0sConsent | undefined;
  readonly prefer?: RestorePreferences;
  /** Present with `--restore`. */
  readonly restore?: RestoreRequest | undefined;
}

export interface RestoreRequest {
  /** A file, or the name of a backup at the destination. Undefined for the newest. */
  readonly backup: string | undefined;
  /** The old controllers that the operator has checked. Undefined if the plan's question asks about them instead. */
  readonly poweredOff: ReadonlySet<string> | undefined;
  /** The names that are in `replace` only because of `--restore`. Such a machine is replaced only if it is down. */
  readonly presumedLost?: ReadonlySet<string>;
  /** True if an earlier run has finished the restore, so that this one only applies the file. */
  readonly isFinished?: true;
}

/** A backup whose checksums cctl has verified. */
export interface CheckedBackup extends Pick<ValidatedBackup, "manifest" | "document"> {
  readonly name: string;
  /** Where the backup is, for the plan. */
  readonly place: string;
  /** The SHA-256 and the size of the decrypted backup. */
  readonly sha256: string;
  readonly sizeBytes: number;
  readonly datastoreBytes: number;
  /** The secret files that the backed-up node had. */
  readonly secrets: SecretsByName;
  /** Fetches and decrypts the backup again, if need be through this machine. */
  readonly read: (client: NodeClient) => ByteStream;
  /** The controllers that have made, or are listed in, newer backups of this cluster. */
  readonly laterControllers: readonly { readonly name: string; readonly address?: string }[];
  /** What the operator should know about the choice of this backup. */
  readonly warnings: readonly string[];
}

/** The restore with which a plan starts. */
export interface PlannedRestore {
  readonly backup: CheckedBackup;
  readonly ageMs: number;
  /** The founder's response to the dry run. */
  readonly preview: Known<PrepareRestoreAnswer>;
  /** The old cluster's controllers, except for those whose hardware is now one of the blank machines. */
  readonly oldControllers: readonly OldController[];
  /** The old cluster's workers that still run, although the file has a blank machine in their place. */
  readonly runningWorkers: readonly OldController[];
}

export interface OldController {
  readonly name: string;
  readonly address: string | undefined;
  readonly isRunning: boolean;
}

/** Why cctl trusts a machine. `pin` means that its fingerprint was saved by another command or another operator. */
export type Trust = FirstTrust | { readonly kind: "pin" };

/** A machine of the file that responds, and whose fingerprint cctl trusts. */
export interface FoundMachine {
  readonly machine: ClusterMachine;
  readonly pin: PinnedNode;
  readonly client: NodeClient;
  readonly trust: Trust;
}

/** The label is the machine's name in the file. */
export interface InspectedMachine extends FoundMachine, NodeSnapshot {
  /** True if cctl reaches the machine through the hub, so that its pin says nothing about its LAN address. */
  readonly isThroughTunnel?: boolean;
}

/**
 * - `set-up`: the machine gets its document, and installs and joins.
 * - `continue`: the machine already has its document, and is not in service yet.
 * - `change` and `none`: the machine is in service, and its document does or does not change.
 * - `replace`: the machine is in service, and is reset so that it can join again.
 * - `move`: the machine is in service, and changes its address.
 */
export type MachineAction = "set-up" | "continue" | "change" | "none" | "replace" | "move";

export type RenderedMachine = InspectedMachine & RenderedDocument;

export interface PlannedMachine extends RenderedMachine {
  readonly action: MachineAction;
  /** The node's response to the dry run. Absent if it refused, or if its first boot is already under way. */
  readonly answer?: ApplyAnswer;
  /** What a controller changes on this worker's Node. Absent if there is nothing. */
  readonly taints?: readonly KubernetesNodeChange[];
  /** The secrets that the machine lacks, except for the join token, and the changed ones that it only has to store. */
  readonly secrets: SecretsByName;
  /** Secret content and changed repository passwords, which a controller gets with its add-ons and manifests. */
  readonly contents?: SecretsByName | undefined;
  /** The changed passwords that the machine gets with its document, by field. */
  readonly rotate?: SecretsByName;
  /** The reasons for which this machine stops the whole plan. */
  readonly problems: readonly Finding[];
  /** The running document with only the new storage, and the node's plan for it. `answer` covers the other changes. */
  readonly storage?: { readonly text: string; readonly plan: AddStorageAnswer };
  /** Present if the action is `move`. */
  readonly move?: MachineMove;
  /** True if the machine has moved, and its pods still use the old address. */
  readonly needsReboot?: boolean;
  /** How a joining machine's k0s differs from the cluster's. */
  readonly k0s?: K0sChange | undefined;
  /** The image bundles that the machine lacks, and that cctl uploads. */
  readonly bundles?: readonly BundleFile[];
  /** Present if the machine takes over the volumes of its predecessor. The body holds passwords. */
  readonly volumeRestore?: { readonly plan: VolumeRestorePlan; readonly body: PrepareVolumeRestoreBody };
}

export interface MachineMove {
  /**
   * - `cluster-address`: the address by which the cluster knows the machine changes.
   * - `links`: only the address at which cctl reaches it changes, as when the cluster runs on the mesh.
   * - `second-address`: the machine gets its new address beside the old one, before the whole cluster moves.
   * - `unconfirmed`: an interrupted run has made the move, which awaits confirmation.
   */
  readonly kind: "cluster-address" | "links" | "second-address" | "unconfirmed";
  /** Where cctl reaches the machine after the move. */
  readonly place: NodeApiEndpoint;
  /** The new cluster address. */
  readonly to?: string;
  /** The cluster's new endpoint, if all machines move. */
  readonly endpoint?: string | undefined;
  /** The `move` field of the apply. Absent if k0s need not restart. */
  readonly request?: NonNullable<ApplyBody["move"]>;
  /** True if the machine has already lost its old address, and k0s is waiting for that. */
  readonly isStopped: boolean;
}

export interface MovingMachine extends PlannedMachine {
  readonly move: MachineMove;
  /** The running document with the new address. */
  readonly moveText: string;
}

export interface MovePhase extends Phase {
  readonly kind: "move";
  readonly nodes: readonly MovingMachine[];
}

/** A machine that leaves the cluster. It has a client and a status if it responds. */
export interface Departure extends RunNode {
  /** The machine's name in the cluster. */
  readonly name: string;
  readonly flag: "remove" | "replace";
  /** Absent if etcd and Kubernetes have already forgotten the machine. */
  readonly member: ClusterMember | undefined;
  /** Absent if the local node list does not identify the machine. */
  readonly pin: PinnedNode | undefined;
  /** What the other nodes' documents know the machine by, as far as cctl can tell. */
  readonly traces: Pick<MachineRecord, "host" | "meshAddress" | "meshPublicKey">;
  /** The change that awaits confirmation on the machine, which blocks its reset. */
  readonly pending?: NodeSnapshot["pending"];
  /** True if the cluster has confirmed that the machine's k0s is down. */
  readonly isDown: boolean;
  /** The other controllers that the cluster found to be down when it checked this one. */
  readonly alsoDown?: readonly string[] | undefined;
  /** The claims whose volumes are on the machine, according to the cluster. Absent if the machine responds. */
  readonly volumeClaims?: readonly string[] | undefined;
  /** The volumes that stay on a machine which is removed, with their copies and pods. */
  readonly volumes?: readonly StrandedVolume[];
  /** The volumes that a machine which is replaced copies once more, and those whose earlier copy the operator prefers. */
  readonly lastCopy?:
    { readonly volumes: readonly BackedUpVolume[]; readonly skipped: readonly BackedUpVolume[] } | undefined;
  /** What happens to the other volumes that the reset erases. */
  readonly erasure?: ErasurePlan;
  /** The request that resets the machine, and the response to its dry run. Absent if the machine does not respond. */
  readonly reset?: { readonly body: ResetBody; readonly plan: ResetAnswer };
  readonly problems: readonly Finding[];
}

/** Everything that a plan is made from: the file, the request, and what the machines and their cluster report. */
export interface ClusterSnapshot {
  readonly cluster: ClusterFile;
  readonly request: ApplyRequest;
  /** The machines of the file that are not skipped. */
  readonly machines: readonly PlannedMachine[];
  /** The machine that creates the cluster. Absent if the cluster exists. */
  readonly founder: string | undefined;
  /** The list is empty if the cluster does not exist yet. */
  readonly members: Known<readonly ClusterMember[]>;
  readonly departures: readonly Departure[];
  /** The reasons for refusing the plan that concern no single machine. */
  readonly problems: readonly Finding[];
  /** True if a machine is being set up with an earlier version of its document. */
  readonly isUnfinished?: boolean;
  /** The password that new controllers get for the virtual IP. */
  readonly vrrpPassword?: string | undefined;
  /** True if the store knows another cluster of this name. */
  readonly isNameShared?: boolean;
  /** Present if the founder restores a backup instead of creating a cluster. */
  readonly restore?: PlannedRestore | undefined;
  /** The newest backup of an earlier cluster of this file, if the plan creates a new one. */
  readonly unusedBackup?: StoredBackup | undefined;
  /** Present if the founder may find an earlier cluster's datastore on a reused disk, and no backup is restored. */
  readonly expectedCluster?: ExpectedCluster;
  /** What happens to the data of the add-ons and stacks that change. */
  readonly applications?: readonly ApplicationPlan[];
}

export interface DeparturePhase<Kind extends string> extends Phase {
  readonly kind: Kind;
  readonly nodes: readonly Departure[];
}

export interface MachinePhase<Kind extends string> extends Phase {
  readonly kind: Kind;
  readonly nodes: readonly PlannedMachine[];
}

export interface GrowPhase extends Omit<RollingChangePhase, "kind"> {
  readonly kind: "grow";
}

export interface RollBackPhase extends Phase {
  readonly kind: "roll-back";
  readonly nodes: readonly NodeSnapshot[];
}

export interface WorkerProfilePhase extends MachinePhase<"load-profile"> {
  /** Every machine in service that has a kubelet, whether or not it needs a restart. */
  readonly kubelets: readonly PlannedMachine[];
  /** True if an earlier phase changes the profile. */
  readonly isChanging: boolean;
}

export type ApplyPhase =
  | DeparturePhase<"remove-members">
  | RollBackPhase
  | DeparturePhase<"drain">
  | DeparturePhase<"last-copy">
  | DeparturePhase<"reset">
  | MovePhase
  | MachinePhase<"reboot-moved">
  | MachinePhase<"release-address">
  | MachinePhase<"store-secrets">
  | MachinePhase<"push-images">
  | MachinePhase<"add-storage">
  | MachinePhase<"recovery-keys">
  | MachinePhase<"backup">
  | ApplicationPhase<"copy-volumes">
  | ApplicationPhase<"restore-volumes">
  | ApplicationPhase<"start-pods">
  | GrowPhase
  | SharedChangePhase
  | RollingChangePhase
  | MachinePhase<"update-nodes">
  | WorkerProfilePhase
  | MachinePhase<"restore">
  | MachinePhase<"join">;

export interface ClusterPlan extends ClusterSnapshot {
  readonly phases: readonly ApplyPhase[];
  /** Why another plan follows this one. Undefined if this is the last. */
  readonly nextPlan:
    "restore" | "move" | "move-cluster" | "interrupted-move" | "reset" | "members-unknown" | "unfinished" | undefined;
  /** The steps of a cluster's move that the next plans take without asking again. */
  readonly laterSteps?: readonly string[];
}

export const leavesChangesToNextPlan = (nextPlan: ClusterPlan["nextPlan"]): boolean =>
  nextPlan === "move" || nextPlan === "move-cluster" || nextPlan === "interrupted-move" || nextPlan === "reset";

export const isController = ({ machine }: Pick<FoundMachine, "machine">): boolean => machine.role !== "worker";

export const needsFirstBoot = ({ action }: PlannedMachine): boolean => action === "set-up" || action === "continue";

export const formatMachineNames = (machines: readonly Pick<FoundMachine, "machine">[]): string =>
  machines.map(({ machine }) => machine.name).join(", ");

/** Returns true if a flag such as `--skip` names this machine. */
export const isNamedIn = (names: ReadonlySet<string>, { name }: Pick<ClusterMachine, "name">): boolean =>
  names.has(name.toLowerCase());

/** Returns true if another machine may stand in this one's place. */
export const mayBeReplaced = ({ restore, replace }: ApplyRequest, machine: Pick<ClusterMachine, "name">): boolean =>
  restore !== undefined || isNamedIn(replace, machine);

export const listSkippedMachines = ({
  cluster,
  request,
}: Pick<ClusterSnapshot, "cluster" | "request">): readonly ClusterMachine[] =>
  cluster.machines.filter((machine) => isNamedIn(request.skip, machine));

/** A skipped machine that the file turns into a worker is still a controller. */
export function listSkippedControllers(
  snapshot: Pick<ClusterSnapshot, "cluster" | "request" | "members">,
): readonly ClusterMachine[] {
  const members = snapshot.members.ok ? snapshot.members.value : [];
  const controllers = new Set(members.flatMap((member) => (member.isController ? member.name : [])));
  return listSkippedMachines(snapshot).filter(
    (machine) => machine.role !== "worker" || isNamedIn(controllers, machine),
  );
}

/** Returns the members that the file does not list and that stay in the cluster. */
export function listUnlistedMembers({
  cluster,
  request,
  members,
}: Pick<ClusterSnapshot, "cluster" | "request" | "members">): Known<readonly ClusterMember[]> {
  if (!members.ok) return members;
  const listed = new Set(cluster.machines.map(({ name }) => name.toLowerCase()));
  return { ok: true, value: members.value.filter(({ name }) => !listed.has(name) && !request.remove.has(name)) };
}

/** Creates a reason for refusing a plan. `more` are further ways on, for other causes than the hint assumes. */
export const planProblem = (code: string, message: string, hint: string, ...more: readonly string[]): Finding => ({
  severity: "error",
  code,
  path: "",
  message,
  hint: [hint, ...more].join("; "),
});

export const problemFromError = (error: AppError): Finding => ({ severity: "error", path: "", ...flattenError(error) });

export const toRotateField = (rotate: SecretsByName = {}): { readonly rotate?: SecretsByName } =>
  Object.keys(rotate).length === 0 ? {} : { rotate };
