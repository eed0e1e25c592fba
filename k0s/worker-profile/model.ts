/**
 * Compares worker profiles, which hold the kubelet's settings. The leading controller publishes a profile in a
 * ConfigMap some time after its start, and each node reads that ConfigMap only when its own k0s starts.
 */
import type { Document } from "../../config/document.ts";
import { getValueAtPath } from "../../config/path.ts";
import { isSameJson } from "../../lib/core/canonical-json.ts";
import { isMap } from "../merge.ts";
import { listAt } from "../workload/fields.ts";

export interface WorkerProfileStatus {
  /** A hash of the kubelet's settings in the cluster's profile. It changes when k0s publishes new ones. */
  readonly digest: string;
  /** The settings in which the kubelet differs from the cluster's profile. It loads them when k0s restarts. */
  readonly notLoaded: readonly string[];
  /** False if the kubelet does not respond to its health check, for example because a setting makes it exit. */
  readonly isKubeletRunning: boolean;
}

/** Corium's nodes use the profile `default`. k0s adds the feature gates to it, unless they are for other components. */
const declaredProfileOf = ({ k0s: { patch } }: Document) => ({
  values: listAt(patch, "spec", "workerProfiles").flatMap((profile) =>
    getValueAtPath(profile, ["name"]) === "default" ? [getValueAtPath(profile, ["values"])] : [],
  ),
  gates: listAt(patch, "spec", "featureGates").filter((gate) => {
    const components = listAt(gate, "components");
    return components.length === 0 || components.includes("kubelet");
  }),
});

export const changesWorkerProfile = (running: Document, proposal: Document): boolean =>
  !isSameJson(declaredProfileOf(running), declaredProfileOf(proposal));

/** k0s sets these on each node, whatever the profile says. */
const NODE_SETTINGS =
  /^(?:authentication\.x509\.clientCAFile|containerRuntimeEndpoint|staticPodURL|registerWithTaints)$/;

/** Returns each setting by its dotted path. Go writes an unset duration or string as one of these two values. */
function flattenSettings(value: unknown, path: readonly string[] = []): readonly (readonly [string, unknown])[] {
  if (isMap(value)) return Object.entries(value).flatMap(([key, item]) => flattenSettings(item, [...path, key]));
  return value === "0s" || value === "" ? [] : [[path.join("."), value]];
}

/**
 * Lists the settings in which the kubelet's configuration differs from the cluster's profile. A setting that has k0s's
 * built-in value is left out, because an upgrade of k0s may change those, and no document asks for them.
 */
export function findUnloadedSettings(loaded: unknown, profile: unknown, builtIn?: unknown): readonly string[] {
  const settingsOf = (config: unknown): ReadonlyMap<string, unknown> => new Map(flattenSettings(config));
  const [have, wanted, defaults] = [settingsOf(loaded), settingsOf(profile), settingsOf(builtIn)];
  const isBuiltIn = (path: string): boolean =>
    defaults.has(path) && !path.startsWith("featureGates.") && isSameJson(defaults.get(path), wanted.get(path));
  const isSetByNode = (path: string): boolean =>
    NODE_SETTINGS.test(path) || (path === "resolvConf" && !wanted.has(path));
  return [...new Set([...have.keys(), ...wanted.keys()])]
    .filter((path) => !isSameJson(have.get(path), wanted.get(path)) && !isSetByNode(path) && !isBuiltIn(path))
    .toSorted();
}
