/** Describes a volume that has outlived its claim, in the same words in results, events and lists. */
import type { KeptVolume } from "../../k0s/volumes/keep/model.ts";

export function describeKeptVolume({ name, volume, node, path, addon, isReplaced }: KeptVolume): string {
  const reuse =
    isReplaced === true
      ? "another volume has that name now; once that one is deleted, a new claim with the name gets this data"
      : "to use it again, create a claim with that name, for example by applying the add-on's previous settings";
  const deletion = `kubectl patch pv ${volume} -p '{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}'`;
  return `a change of add-on ${addon} removed volume claim ${name}, and its data is kept on ${node} in ${path}; ${reuse}; to delete it, run \`${deletion}\``;
}
