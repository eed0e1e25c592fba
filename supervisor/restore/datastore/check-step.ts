/**
 * Implements the step in which a first boot decides about a datastore on its data disk. It runs once the disk is
 * mounted, and before anything else writes there. Until the decision is recorded, only a chosen side deletes data.
 */
import { DATASTORE_PATHS, DATASTORE_SUBJECT } from "../../../api/datastore-disk.ts";
import { findOpenConflicts, requireChoices } from "../../../api/messages/restore-conflict.ts";
import { type RestoreConflict, resolveConflict } from "../../../api/restore-conflict.ts";
import type { Document } from "../../../config/document.ts";
import { type JoinToken, parseJoinToken } from "../../../config/values/token.ts";
import { joinsExistingCluster } from "../../../k0s/argv.ts";
import { KUBELET_KUBECONFIG_PATH } from "../../../k0s/paths.ts";
import { computeClusterId } from "../../../lib/archive/cluster-id.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { Files, Host } from "../../../lib/core/ports.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import type { StepContext, StepExecutor } from "../../../lib/core/step.ts";
import type { CheckDatastoreStep } from "../../../provision/first-boot/datastore-plan.ts";
import {
  type DatastoreDecision,
  isDatastoreGivenUp,
  readDatastoreDecision,
  readDatastoreRequest,
  writeDatastoreDecision,
} from "../../../state/first-boot-datastore.ts";
import type { NodeStateStore } from "../../../state/open.ts";
import { readRestoreRecord } from "../../../state/restored.ts";
import { runInSequence } from "./run-in-sequence.ts";
import { removeManifestStacksExcept } from "./stacks.ts";
import {
  type DatastoreHost,
  type SurvivingDatastore,
  choosesDisk,
  compareWithBackup,
  compareWithExpectedCluster,
  compareWithJoinedCluster,
  describeSurvivingDatastore,
  findStartObstacle,
} from "./surviving-plan.ts";
import { noteRestoreOnDataDisk, readSurvivingDatastore } from "./surviving.ts";
import { SET_ASIDE_DIRECTORIES, stopK0sController } from "./swap.ts";
import { parseBackupFileName } from "../../../lib/archive/names.ts";

type State = Pick<NodeStateStore, "meta" | "operations">;
type Outcome = Result<Exclude<DatastoreDecision["outcome"], "to-replace">, AppError>;

interface CheckCallbacks {
  readonly warn: (message: string) => void;
  /** Lists the conflicts at which a later step would stop, so that the operator can settle all of them at once. */
  readonly listLaterConflicts: () => Promise<readonly RestoreConflict[]>;
}

export function createDatastoreCheckExecutor(
  state: State,
  document: Document,
  { warn, listLaterConflicts }: CheckCallbacks,
): StepExecutor<CheckDatastoreStep> {
  let isChecked = false;
  return {
    argv: () => [],
    check: async () => ok(isChecked ? "done" : "todo"),
    async run(step, context) {
      const earlier = readDatastoreDecision(state.meta);
      // A kept datastore is compared again, because the operator may choose the other side if k0s fails on it.
      const isSettled = isDatastoreGivenUp(earlier) && String(earlier?.filesystems) === String(step.filesystems);
      const checked = isSettled ? refuseLateChoice(state, earlier) : await settle(state, document, step, context, warn);
      isChecked = checked.ok;
      const open = checked.ok ? undefined : findOpenConflicts(checked.error);
      return open === undefined ? checked : requireChoices([...open, ...(await listLaterConflicts())]);
    },
  };
}

function refuseLateChoice({ meta }: State, earlier: DatastoreDecision | undefined): Result<void, AppError> {
  if (earlier?.outcome !== "replaced" || readDatastoreRequest(meta).side !== "disk") return ok(undefined);
  return fail("restore-conflict", "an earlier attempt has replaced the datastore on the disk, as it was told to", {
    hint: "run the command again without --prefer datastore=disk",
  });
}

async function settle(
  state: State,
  document: Document,
  { filesystems, addresses }: CheckDatastoreStep,
  { host, secrets }: StepContext,
  warn: (message: string) => void,
): Promise<Result<void, AppError>> {
  const found = await readSurvivingDatastore(host.files);
  if (!found.ok) return found;
  const token = parseJoinToken((secrets.get("join.token") ?? secrets.get("join.tokenFrom"))?.reveal() ?? "");
  const decided = found.value
    ? decide(state, found.value, { document, addresses }, token)
    : allowMissingDatastore(state);
  if (!decided.ok) return decided;
  const outcome = decided.value;
  // A restore sets the old data aside itself. A joining k0s would trust even a CA without a datastore.
  const isRestore = readRestoreRecord(state.meta) !== undefined;
  const isCleared = !isRestore && (joinsExistingCluster(document) || outcome === "replaced");
  const isKubeletOwn = outcome !== "replaced" && state.operations.hasStarted("k0s:install");
  const prepared = await runInSequence([
    ...(isCleared
      ? [() => clearDatastore(host), () => noteRestoreOnDataDisk(host.files, document, token?.restoredAtMs)]
      : []),
    // The file may name another cluster or an old address, and k0s requests new credentials only without it.
    ...(isKubeletOwn ? [] : [() => host.files.remove(KUBELET_KUBECONFIG_PATH)]),
  ]);
  if (!prepared.ok) return prepared;
  writeDatastoreDecision(state.meta, {
    filesystems,
    outcome: isRestore && outcome === "replaced" ? "to-replace" : outcome,
  });
  if (found.value !== undefined)
    warn(
      `the data disk has ${describeSurvivingDatastore(found.value)}; ${outcome === "kept" ? "k0s starts on it" : "it is deleted"}`,
    );
  return ok(undefined);
}

function allowMissingDatastore({ meta }: State): Outcome {
  const { side, expected } = readDatastoreRequest(meta);
  if (expected === undefined || readRestoreRecord(meta) !== undefined) return ok("none");
  const hasBackup = parseBackupFileName(expected.backup ?? "") !== undefined;
  if (expected.hasWorkers !== true && (hasBackup ? side === "file" : side !== "disk")) return ok("none");
  const choice = hasBackup ? "pass --prefer datastore=file" : "leave out --prefer";
  return fail("last-controller", "the data disk has no datastore to continue on", {
    hint: `add --restore to restore the cluster from its backup; to start a new cluster, ${expected.hasWorkers ? "reset the workers" : choice}`,
  });
}

function decide(
  { meta }: State,
  found: SurvivingDatastore,
  host: DatastoreHost,
  token: JoinToken | undefined,
): Outcome {
  const [restored, { side, expected }] = [readRestoreRecord(meta), readDatastoreRequest(meta)];
  const choose = (conflict: RestoreConflict | undefined, unopposed: "kept" | "replaced"): Outcome => {
    if (conflict === undefined) return ok(unopposed);
    const resolved = resolveConflict(conflict, side === undefined ? {} : { [DATASTORE_SUBJECT]: side });
    const chosen = requireChoices([resolved]);
    return chosen.ok ? ok(choosesDisk(resolved) ? "kept" : "replaced") : chosen;
  };
  if (restored !== undefined) {
    const at = restored.backupAtMs === undefined ? undefined : new Date(restored.backupAtMs).toISOString();
    return choose(compareWithBackup(found, host, { clusterId: restored.clusterId, at }), "replaced");
  }
  if (joinsExistingCluster(host.document)) {
    const clusterId = token?.certificateAuthority && computeClusterId(token.certificateAuthority);
    return choose(compareWithJoinedCluster(found, { clusterId, restoredAtMs: token?.restoredAtMs }), "replaced");
  }
  if (expected !== undefined) return choose(compareWithExpectedCluster(found, host, expected), "kept");
  const obstacle = findStartObstacle(found, host);
  if (obstacle === undefined) return ok("kept");
  return fail("refused", `the data disk has ${describeSurvivingDatastore(found)}`, {
    details: [obstacle],
    hint: "to start a new cluster instead, erase ALL data disks with `cctl reset NODE --wipe-disks`",
  });
}

/** The keys go last, so that an interrupted attempt still knows whose the rest is. */
const clearDatastore = (host: Host): Promise<Result<void, AppError>> =>
  runInSequence([
    () => stopK0sController(host),
    () => removeManifestStacksExcept(host.files, []),
    ...[...SET_ASIDE_DIRECTORIES, ...DATASTORE_PATHS].map((path) => () => emptyDirectory(host.files, path)),
  ]);

/** The directory itself stays, because it may be a mount point. */
async function emptyDirectory(files: Files, path: string): Promise<Result<void, AppError>> {
  const names = await files.list(path);
  if (!names.ok) return names.error.code === "ENOENT" ? ok(undefined) : names;
  return runInSequence(names.value.map((name) => () => files.remove(`${path}/${name}`, { recursive: true })));
}
