/** Chooses the k0s of a run. */
import {
  CGROUP_V1_REASON,
  checkImageSource,
  chooseTestK0s,
  findNamedK0s,
  hasCgroupV2,
  type TestK0sChoice,
} from "../../sandbox/container/k0s.ts";
import type { TestSelection } from "./choose.ts";
import { scanTestInputs } from "./inputs.ts";

/** Returns undefined if no selected file runs a k0s. Throws if the named k0s is invalid or cannot run the files. */
export function chooseK0sForRun(repository: string, selection: TestSelection): TestK0sChoice | undefined {
  const { files, listing } = selection;
  const hasContainers = files.some(({ kind }) => kind === "container");
  const vmFiles = files.filter(({ kind }) => kind === "vm");
  const hasVmWithK0s = (): boolean =>
    vmFiles.length > 0 && vmFiles.map(scanTestInputs(repository)).some(({ usesK0s }) => usesK0s);
  if (!hasContainers && !hasVmWithK0s()) return undefined;
  const isDownload = findNamedK0s(selection) === "download";
  if (isDownload && hasContainers && !hasCgroupV2()) throw new Error(CGROUP_V1_REASON);
  // A listing downloads nothing, but checks a file that was named, so that ./dev reports a wrong one early.
  const k0s = chooseTestK0s(isDownload && listing !== undefined ? { ...selection, k0s: "sim" } : selection);
  checkImageSource(k0s);
  return k0s;
}
