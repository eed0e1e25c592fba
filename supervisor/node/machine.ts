/** Reads facts about the running system for display. Values that cannot be read are left empty. */
import { readImageK0sVersion } from "../../provision/machine/k0s-version.ts";
import type { BootFacts, NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";

export interface MachineInfo {
  readonly hostname: string;
  readonly machineId: string;
  readonly osName: string;
  readonly kernel: string;
  readonly uptimeSeconds: number;
}

export async function readHostnameAndOsInfo(host: Host): Promise<MachineInfo> {
  const [hostname, machineId, release, kernel] = await Promise.all(
    ["/proc/sys/kernel/hostname", "/etc/machine-id", "/etc/os-release", "/proc/sys/kernel/osrelease"].map((path) =>
      readTrimmedFile(host, path),
    ),
  );
  return {
    hostname: hostname ?? "",
    machineId: machineId ?? "",
    osName: /^PRETTY_NAME="?([^"\n]*)"?$/m.exec(release ?? "")?.[1] ?? "Corium",
    kernel: kernel ?? "",
    uptimeSeconds: Math.floor(host.clock.monotonicMs() / 1000),
  };
}

export async function tryReadBootFacts(
  host: Host,
  paths: Pick<NodePaths, "bootFacts">,
): Promise<BootFacts | undefined> {
  const text = await readTrimmedFile(host, paths.bootFacts);
  if (text === undefined) return undefined;
  try {
    const facts = JSON.parse(text) as BootFacts;
    return facts.mode === "live" || facts.mode === "disk" ? facts : undefined;
  } catch {
    return undefined;
  }
}

/** The returned reader caches the k0s version, which cannot change on a read-only root filesystem. */
export function createK0sVersionReader(host: Host): () => Promise<string | undefined> {
  let cached: Promise<string | undefined> | undefined;
  return () => {
    cached ??= readImageK0sVersion(host).then((version) => {
      if (version === undefined) cached = undefined;
      return version;
    });
    return cached;
  };
}

export async function readTrimmedFile(host: Host, path: string): Promise<string | undefined> {
  const text = await host.files.readText(path, { maxBytes: 65_536 });
  return text.ok ? text.value.trim() : undefined;
}
