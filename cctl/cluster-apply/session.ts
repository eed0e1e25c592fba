/** What every stage of one `cctl cluster apply` shares. */
import type { NodeAnswer } from "../../api/wire.ts";
import type { ClusterFile } from "../../config/cluster/model.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { ImageArchiveReport } from "../../lib/images/model.ts";
import type { SecretSources } from "../actions/secrets.ts";
import type { VolumeDataOptions } from "../actions/volume-restore.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient } from "../client/client.ts";
import type { ReportProgress } from "../engine/progress.ts";
import type { ChangeRecord } from "../engine/record.ts";
import type { NetbootServer } from "../netboot/model.ts";
import type { MachineClaim } from "../store/claims.ts";
import type { OpenRecord } from "../store/open-cluster-record.ts";
import type { PinnedNode } from "../store/pins.ts";
import type { ApplyRequest, ClusterPlan, FoundMachine } from "./model.ts";

export interface ApplySession {
  readonly context: CctlContext;
  readonly cluster: ClusterFile;
  readonly request: ApplyRequest;
  readonly volumeData: VolumeDataOptions;
  readonly secretSources: SecretSources;
  readonly record: OpenRecord;
  /** The plans that the run has shown so far. */
  readonly plans: ClusterPlan[];
  /** What the run has changed so far, over all of its plans. */
  readonly changes: ChangeRecord;
  /** The status that each machine had before the run changed anything, by its name in the file. */
  readonly initialStatuses: Map<string, NodeAnswer>;
  /** The pin that each machine had when the run started, by its name in the file. */
  readonly initialPins: ReadonlyMap<string, PinnedNode | undefined>;
  /** The machines that earlier runs have claimed, but not set up. */
  readonly initialClaims: readonly MachineClaim[];
  /** The tunnel address at which to look for each machine, by its name in the file. */
  readonly expectedHubAddresses: ReadonlyMap<string, string>;
  /** The client for the address at which each machine last responded, by its name in the file. */
  readonly clients: Map<string, NodeClient>;
  /** The report on each image bundle that has been read, by architecture and path. */
  readonly checkedBundles: Map<string, Promise<Result<ImageArchiveReport, AppError>>>;
  readonly netboot: NetbootServer | undefined;
  /** The MAC addresses of the machines that the network boot server sends to their disks. */
  readonly installedMacs: Set<string>;
  /** How long to wait for a machine to respond, or to finish what it is doing. */
  readonly waitMs: number;
  readonly report: ReportProgress;
}

/** A machine may have taken another address since the plan was made, during its first boot. */
export const findCurrentClient = ({ clients }: ApplySession, { machine, client }: FoundMachine): NodeClient =>
  clients.get(machine.name) ?? client;

export const interruptedFailure = (): Result<never, AppError> =>
  fail("interrupted", "interrupted; the machines go on with what they have already started", {
    hint: "run the same command again to continue",
  });
