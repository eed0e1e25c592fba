/** Reads which volume claims a pod uses. */
import { getValueAtPath } from "../../config/path.ts";

/** Lists the claims of a Pod object, as `NAMESPACE/NAME`. */
export function listPodClaims(pod: unknown): readonly string[] {
  const namespace = getValueAtPath(pod, ["metadata", "namespace"]);
  const volumes = getValueAtPath(pod, ["spec", "volumes"]);
  if (typeof namespace !== "string" || !Array.isArray(volumes)) return [];
  return volumes.flatMap((volume) => {
    const claim = getValueAtPath(volume, ["persistentVolumeClaim", "claimName"]);
    return typeof claim === "string" ? `${namespace}/${claim}` : [];
  });
}
