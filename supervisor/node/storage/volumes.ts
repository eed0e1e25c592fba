/**
 * Implements the API's operations on encrypted volumes: listing them, creating recovery keys and unlocking one
 * manually.
 */
import type { Document } from "../../../config/document.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Host } from "../../../lib/core/ports.ts";
import type { Result } from "../../../lib/core/result.ts";
import type { Secret } from "../../../lib/core/secret.ts";
import { ok } from "../../../lib/core/result.ts";
import { addLuksRecoveryKey } from "../../../luks/add-recovery-key.ts";
import type { LuksStatusReader } from "../../../luks/volumes.ts";
import { createLuksRecoveryKey, unlockLuksVolumeAndRebindTpm, createLuksStatusReader } from "../../../luks/volumes.ts";
import type { RecordedLuksVolume } from "../../../luks/model.ts";
import type { NodeStateStore } from "../../../state/open.ts";
import { escapeSystemdPath } from "../../../lib/core/unit-escape.ts";
import { createCurrentDocumentReader } from "../document/current-document.ts";

export interface VolumeUnlockResult {
  /** True if the volume was bound to the TPM again, so it unlocks automatically from the next boot. */
  readonly isReboundToTpm: boolean;
  /** Errors from the steps after unlocking. The volume is open despite them. */
  readonly problems: readonly AppError[];
}

export interface EncryptedVolumeService {
  readonly read: LuksStatusReader;
  known(): readonly RecordedLuksVolume[];
  recovery(volume: RecordedLuksVolume, isReplacing: boolean): Promise<Result<Secret, AppError>>;
  addRecoveryKey(volume: RecordedLuksVolume, key: Secret): Promise<Result<void, AppError>>;
  unlock(volume: RecordedLuksVolume, key: Secret): Promise<Result<VolumeUnlockResult, AppError>>;
}

/** Returns the document's encrypted volumes that the node has created, even if its first boot has not finished yet. */
export function listKnownEncryptedVolumes(
  document: Document | undefined,
  state: Pick<NodeStateStore, "owned" | "journal">,
): readonly RecordedLuksVolume[] {
  const owned = state.owned.list().filter(({ kind }) => kind === "luks");
  return (document?.luks ?? []).flatMap(({ name, unlock }) => {
    const intent = state.journal
      .intents()
      .find(({ stepId, closedAtMs }) => stepId === `luks:${name}:format` && closedAtMs !== undefined);
    const formatStep = intent?.step as { readonly uuid?: unknown } | undefined;
    const uuid = owned.find((each) => each.name === name)?.uuid ?? formatStep?.uuid;
    return typeof uuid === "string" ? [{ name, uuid, unlock }] : [];
  });
}

export function createEncryptedVolumeService(host: Host, state: NodeStateStore): EncryptedVolumeService {
  const readDocument = createCurrentDocumentReader(state);
  const read = createLuksStatusReader(host);
  const addEvent = (kind: string, severity: "info" | "warning", message: string): void =>
    void state.events.add({ atMs: host.clock.nowMs(), kind, severity, message });
  return {
    read,
    known: () => listKnownEncryptedVolumes(readDocument()?.document, state),
    async recovery(volume, isReplacing) {
      const minted = await createLuksRecoveryKey(host, volume, isReplacing);
      read.forget();
      if (minted.ok)
        addEvent(
          "recovery-key",
          "info",
          `a recovery key for volume ${volume.name} was created and returned to the client`,
        );
      return minted;
    },
    async addRecoveryKey(volume, key) {
      const added = await addLuksRecoveryKey(host, volume, key);
      read.forget();
      if (added.ok) addEvent("recovery-key", "info", `volume ${volume.name} has the recovery key that the client sent`);
      return added;
    },
    async unlock(volume, key) {
      const opened = await unlockLuksVolumeAndRebindTpm(host, volume, key);
      if (!opened.ok) return opened;
      read.forget();
      const { isReboundToTpm, problem } = opened.value;
      addEvent("volume-unlocked", "info", `volume ${volume.name} was unlocked manually`);
      if (isReboundToTpm)
        addEvent(
          "volume-bound",
          "info",
          `volume ${volume.name} was bound to the TPM again, using the current measurements`,
        );
      const started = await startDependentUnits(host, readDocument()?.document, volume.name);
      const problems = [...(problem === undefined ? [] : [problem]), ...started];
      for (const each of problems) addEvent("volume-problem", "warning", each.message);
      return ok({ isReboundToTpm, problems });
    },
  };
}

/**
 * Starts the volume's mount and k0s. systemd gave up on the mount, and on k0s if it depends on the mount, while the
 * volume was locked.
 */
async function startDependentUnits(
  { systemd }: Host,
  document: Document | undefined,
  name: string,
): Promise<readonly AppError[]> {
  const mountPoint = document?.luks.find((spec) => spec.name === name)?.mountPoint;
  if (document === undefined || mountPoint === undefined) return [];
  const unit = `${escapeSystemdPath(mountPoint)}.mount`;
  const found = await systemd.status(unit);
  // If first boot never created the mount unit, bootstrap will create and start it.
  if (!found.ok || found.value.loadState !== "loaded") return [];
  await systemd.resetFailed(unit);
  const mounted = await systemd.start(unit);
  if (!mounted.ok) return [mounted.error];
  const k0s = document.role === "worker" ? "k0sworker.service" : "k0scontroller.service";
  const status = await systemd.status(k0s);
  if (!status.ok || status.value.unitFileState !== "enabled") return [];
  if (status.value.activeState === "active" || status.value.activeState === "activating") return [];
  await systemd.resetFailed(k0s);
  const started = await systemd.start(k0s, { noBlock: true });
  return started.ok ? [] : [started.error];
}
