/**
 * Decides which volumes are guarded, kept or left to the provisioner. A guarded volume is never deleted, so a late
 * decision loses nothing. If it is unclear who removed a claim, the volume is kept.
 */
import { isSameJson } from "../../../lib/core/canonical-json.ts";
import { parseJson } from "../../../lib/core/json.ts";
import { VOLUMES_PROVISIONER } from "../model.ts";
import type { PersistentVolume } from "../persistent-volumes.ts";
import {
  type AddonRelease,
  GUARD_ANNOTATION,
  GUARDED_PROVISIONER,
  type HelmMark,
  KEPT_ANNOTATION,
  type KeptRecord,
  PROVISIONED_BY_ANNOTATION,
  type VolumeClaim,
  type VolumeGuard,
} from "./model.ts";

export interface ClusterVolumeFacts {
  readonly volumes: readonly PersistentVolume[];
  readonly claims: readonly VolumeClaim[];
  readonly addons: readonly AddonRelease[];
  readonly terminatingNamespaces: readonly string[];
  readonly nowMs: number;
  readonly uptimeMs: number;
}

/** A JSON merge patch of a PersistentVolume. */
export interface VolumeChange {
  readonly annotations?: Readonly<Record<string, string | null>>;
  readonly spec?: object;
}

/** Kubernetes or an operator deletes an owned claim some time after Helm has deleted or changed its owner. */
const OWNER_SETTLE_MS = 5 * 60_000;

function readAnnotation<T extends object>({ metadata }: PersistentVolume, key: string): T | undefined {
  const value = parseJson(metadata.annotations?.[key] ?? "");
  return typeof value === "object" && value !== null ? (value as T) : undefined;
}

export const readKeptRecord = (volume: PersistentVolume): KeptRecord | undefined =>
  readAnnotation<KeptRecord>(volume, KEPT_ANNOTATION);

export const isOwnVolume = ({ metadata }: PersistentVolume): boolean =>
  [VOLUMES_PROVISIONER, GUARDED_PROVISIONER].includes(metadata.annotations?.[PROVISIONED_BY_ANNOTATION] ?? "");

const findClaim = ({ spec }: PersistentVolume, { claims }: ClusterVolumeFacts): VolumeClaim | undefined =>
  claims.find(({ metadata }) => metadata.uid === spec.claimRef?.uid);

/** Returns the volume's claim, unless that is gone or on its way out. */
export function findLiveClaim(volume: PersistentVolume, facts: ClusterVolumeFacts): VolumeClaim | undefined {
  const claim = findClaim(volume, facts);
  if (claim === undefined || claim.metadata.deletionTimestamp !== undefined) return undefined;
  return facts.terminatingNamespaces.includes(claim.metadata.namespace) ? undefined : claim;
}

/** Helm annotates its own claims. Those of a StatefulSet or an operator are recognized by their label or namespace. */
function findAddonsOfClaim(
  { namespace, labels = {}, annotations = {} }: Pick<VolumeClaim["metadata"], "namespace" | "labels" | "annotations">,
  { addons }: ClusterVolumeFacts,
): readonly AddonRelease[] {
  const creators = addons.filter(({ name }) => name === annotations["meta.helm.sh/release-name"]);
  if (creators.length > 0) return creators;
  return addons.filter((addon) => addon.namespace === namespace || addon.name === labels["app.kubernetes.io/instance"]);
}

const setGuard = (guard: VolumeGuard): NonNullable<VolumeChange["annotations"]> => ({
  [GUARD_ANNOTATION]: JSON.stringify(guard),
  [PROVISIONED_BY_ANNOTATION]: Object.keys(guard).length === 0 ? VOLUMES_PROVISIONER : GUARDED_PROVISIONER,
});

function planGuard(volume: PersistentVolume, claim: VolumeClaim, facts: ClusterVolumeFacts): VolumeChange | undefined {
  const old = readAnnotation<VolumeGuard>(volume, GUARD_ANNOTATION);
  const { ownerReferences: owners = [] } = claim.metadata;
  const related = findAddonsOfClaim(claim.metadata, facts);
  // A StatefulSet that scales down also makes a pod the owner, but of a claim that is guarded by then.
  const isEphemeral = owners.some(({ kind }) => kind === "Pod") && Object.keys(old ?? {}).length === 0;
  const installed = related.filter(({ isInstalled }) => isInstalled);
  const markOf = ({ name, record, updated, isBusy, modifiedMs }: AddonRelease): HelmMark | null => {
    const isSettled = owners.length === 0 || Math.min(facts.nowMs - modifiedMs, facts.uptimeMs) >= OWNER_SETTLE_MS;
    return !isBusy && isSettled ? { record, updated } : (old?.[name] ?? null);
  };
  const guard = Object.fromEntries(isEphemeral ? [] : installed.map((addon) => [addon.name, markOf(addon)]));
  const kept = readKeptRecord(volume);
  if (kept !== undefined) {
    // k0s uninstalls a first installation that fails, which must not take the older data with it.
    if (installed.length < related.length) return undefined;
    const annotations = { ...setGuard(guard), [KEPT_ANNOTATION]: null };
    return { annotations, spec: { persistentVolumeReclaimPolicy: kept.policy } };
  }
  return isSameJson(old ?? null, guard) ? undefined : { annotations: setGuard(guard) };
}

const hasRunSince = (addon: AddonRelease, mark: HelmMark | null): boolean =>
  addon.isBusy || addon.record !== mark?.record || (addon.updated !== mark.updated && !addon.isPaused);

/** Keeps the volume if Helm has run since its claim was last seen. Otherwise somebody else deleted the claim. */
function planAfterClaim(volume: PersistentVolume, facts: ClusterVolumeFacts): VolumeChange | undefined {
  const { metadata, spec, status } = volume;
  const guard = readAnnotation<VolumeGuard>(volume, GUARD_ANNOTATION);
  let remover: AddonRelease | undefined;
  if (guard === undefined) {
    // The admission policy holds a new volume in this phase until it has been inspected.
    if (status?.phase !== "Bound" || spec.claimRef === undefined) return undefined;
    const claim = findClaim(volume, facts)?.metadata;
    const installed = findAddonsOfClaim(claim ?? spec.claimRef, facts).filter(({ isInstalled }) => isInstalled);
    const sinceMs = Date.parse(metadata.creationTimestamp ?? "");
    remover = installed.find(({ isBusy, revision, modifiedMs }) => isBusy || (revision > 1 && modifiedMs >= sinceMs));
  } else {
    if (Object.keys(guard).length === 0) return undefined;
    const guarding = facts.addons.filter(({ name, isInstalled }) => isInstalled && Object.hasOwn(guard, name));
    remover = guarding.find((addon) => hasRunSince(addon, guard[addon.name] ?? null));
  }
  if (remover === undefined) return { annotations: setGuard({}) };
  const record: KeptRecord = { addon: remover.name, policy: spec.persistentVolumeReclaimPolicy };
  const annotations = { ...setGuard({}), [KEPT_ANNOTATION]: JSON.stringify(record) };
  return { annotations, spec: { persistentVolumeReclaimPolicy: "Retain" } };
}

export const hasClaimName = ({ spec }: PersistentVolume, claim: { namespace: string; name: string }): boolean =>
  spec.claimRef?.namespace === claim.namespace && spec.claimRef.name === claim.name;

/** Returns true if a newer kept volume waits for a claim of the same name. */
export function hasNewerKeptVolume(volume: PersistentVolume, facts: ClusterVolumeFacts): boolean {
  const orderOf = ({ metadata }: PersistentVolume): string => `${metadata.creationTimestamp} ${metadata.name}`;
  const { claimRef } = volume.spec;
  return facts.volumes.some(
    (other) =>
      claimRef !== undefined &&
      hasClaimName(other, claimRef) &&
      readKeptRecord(other) !== undefined &&
      orderOf(other) > orderOf(volume),
  );
}

/**
 * Without a UID in its `claimRef`, a volume binds to the next claim of that name. With the UID of a claim that is gone,
 * it is Released, which the provisioner requires for a deletion.
 */
function planKept(volume: PersistentVolume, facts: ClusterVolumeFacts): VolumeChange | undefined {
  const { claimRef, persistentVolumeReclaimPolicy } = volume.spec;
  if (claimRef === undefined) return undefined;
  const released = { claimRef: { uid: claimRef.uid ?? volume.metadata.name.replace(/^pvc-/, "") } };
  if (persistentVolumeReclaimPolicy === "Delete") return { annotations: { [KEPT_ANNOTATION]: null }, spec: released };
  if (findClaim(volume, facts) !== undefined) return undefined;
  if (hasNewerKeptVolume(volume, facts)) return claimRef.uid === undefined ? { spec: released } : undefined;
  return claimRef.uid === undefined ? undefined : { spec: { claimRef: { uid: null, resourceVersion: null } } };
}

const SUFFIXES = "KMGTPE";

/** Parses a Kubernetes quantity in the canonical form that the API returns. Returns NaN for any other text. */
function parseQuantity(text = ""): number {
  const [, count, suffix, binary] = /^([\d.]+(?:e\d+)?)(?:([kKMGTPE])(i)?)?$/.exec(text) ?? [];
  const power = suffix === undefined ? 0 : SUFFIXES.indexOf(suffix.toUpperCase()) + 1;
  return Number(count) * (binary === undefined ? 1000 : 1024) ** power;
}

/** A directory has no size to change. The volume gets the claim's all the same, because a smaller one would not bind again. */
function planCapacity(volume: PersistentVolume, facts: ClusterVolumeFacts): VolumeChange | undefined {
  const storage = findClaim(volume, facts)?.spec.resources?.requests?.storage;
  const isLarger = parseQuantity(storage) > parseQuantity(volume.spec.capacity?.storage);
  return isLarger ? { spec: { capacity: { storage } } } : undefined;
}

/** Returns the next change of one of the provisioner's volumes, or undefined if it needs none. */
export function planVolumeChange(volume: PersistentVolume, facts: ClusterVolumeFacts): VolumeChange | undefined {
  const claim = findLiveClaim(volume, facts);
  const planUnclaimed = readKeptRecord(volume) === undefined ? planAfterClaim : planKept;
  const change = claim === undefined ? planUnclaimed(volume, facts) : planGuard(volume, claim, facts);
  return change ?? planCapacity(volume, facts);
}
