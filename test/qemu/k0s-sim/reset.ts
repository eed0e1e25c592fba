/** Simulates `k0s reset`, which removes k0s from the host, including its failure modes. */
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { loadSimConfig } from "./config.ts";
import { CONFIG_FILE_FLAG, DATA_DIR_FLAG, K0S_DEBUG_FLAGS } from "./flag-sets.ts";
import { parsePflags } from "./flags.ts";
import { removeSimK0sUnit, simK0sUnitPath } from "./install.ts";
import { doesPidExist, readSimRuntimeConfig } from "./runtime.ts";
import { readSimFault, writeSimLog, resolveUnderSimRoot, getSimRootDirectory, SimError } from "./simulator.ts";
import { isSimK0sRunning } from "./status.ts";

export async function runSimResetCommand(argv: readonly string[]): Promise<void> {
  const flags = [
    DATA_DIR_FLAG,
    CONFIG_FILE_FLAG,
    { name: "kubelet-root-dir", type: "string", help: "kubelet root directory" } as const,
    { name: "cri-socket", type: "string", help: "container runtime socket to use" } as const,
    ...K0S_DEBUG_FLAGS,
  ];
  const parsed = parsePflags(flags, argv);
  if (process.getuid?.() !== 0 && getSimRootDirectory() === "") throw new SimError("this command must be run as root");
  if (doesPidExist(readSimRuntimeConfig().pid) || (await isSimK0sRunning()))
    throw new SimError("another k0s process is still running, please stop k0s before reset");
  // As in k0s, an unreadable configuration aborts the reset.
  await loadSimConfig({ path: parsed.text("config") });
  const dataDir = resolveUnderSimRoot(resolve(parsed.text("data-dir")));
  const kubeletDir = parsed.text("kubelet-root-dir");
  const problems: string[] = [];
  for (const role of ["controller", "worker"] as const)
    if (existsSync(resolveUnderSimRoot(simK0sUnitPath(role)))) await removeSimK0sUnit(role);
  const directories = [dataDir, ...(kubeletDir === "" ? [] : [resolveUnderSimRoot(resolve(kubeletDir))])];
  for (const directory of directories) {
    const [busy] = mountsBelow(directory);
    // k0s descends into mounts and deletes their contents. It fails only on the mount point itself.
    for (const point of busy === undefined ? [] : [...mountsBelow(directory)].toReversed()) deleteWithin(point);
    if (busy === undefined) rmSync(directory, { recursive: true, force: true });
    else problems.push(`failed to delete ${directory}: unlinkat ${busy}: device or resource busy`);
  }
  // k0s deletes the data directory first, including runc, so it can no longer unmount what remains under /run/k0s.
  if (readSimFault("reset-busy") !== undefined)
    problems.push("failed to delete /run/k0s: unlinkat /run/k0s/containerd: device or resource busy");
  else rmSync(resolveUnderSimRoot("/run/k0s"), { recursive: true, force: true });
  for (const file of ["10-kuberouter.conflist", "10-calico.conflist"])
    rmSync(resolveUnderSimRoot(`/etc/cni/net.d/${file}`), { force: true });
  if (problems.length > 0) throw new SimError(`errors received during clean-up: ${problems.join("\n")}`);
  writeSimLog("info", "k0s cleanup operations done.");
  writeSimLog("warning", "To ensure a full reset, a node reboot is recommended.");
}

function deleteWithin(directory: string): void {
  for (const name of readdirSync(directory)) {
    try {
      rmSync(join(directory, name), { recursive: true, force: true });
    } catch {
      // This is a nested mount point, whose contents were already deleted.
    }
  }
}

function mountsBelow(directory: string): readonly string[] {
  if (!existsSync("/proc/mounts")) return [];
  return readFileSync("/proc/mounts", "utf8")
    .split("\n")
    .map((line) => (line.split(" ")[1] ?? "").replaceAll("\\040", " "))
    .filter((point) => point === directory || point.startsWith(`${directory}/`));
}
