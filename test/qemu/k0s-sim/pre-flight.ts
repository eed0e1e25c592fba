/** Simulates the pre-flight checks of the host that make k0s refuse to start. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { writeSimLog, resolveUnderSimRoot, SimError } from "./simulator.ts";

interface Rejection {
  readonly probe: string;
  readonly message: string;
}

function findRejections(isWorker: boolean): readonly Rejection[] {
  const found: Rejection[] = [];
  const check = (probe: string, hasPassed: boolean, message: string): void => {
    if (!hasPassed) found.push({ probe, message });
  };
  const hosts = existsSync("/etc/hosts") ? readFileSync("/etc/hosts", "utf8") : "";
  check("Name resolution", /\slocalhost(?:\s|$)/m.test(hosts), "localhost is not in /etc/hosts");
  const dropIns = resolveUnderSimRoot("/etc/k0s/containerd.d");
  for (const name of existsSync(dropIns) ? readdirSync(dropIns).filter((each) => each.endsWith(".toml")) : []) {
    const version = /^version\s*=\s*(\d+)/m.exec(readFileSync(`${dropIns}/${name}`, "utf8"))?.[1];
    check(`containerd config file ${name}`, version === undefined || version === "3", "expected version 3");
  }
  if (isWorker) {
    check("/proc file system", existsSync("/proc/self"), "not mounted");
    const controllers = "/sys/fs/cgroup/cgroup.controllers";
    const isV2 = existsSync(controllers);
    check("Control Groups", isV2, "cgroup v1 is not supported");
    // cpuacct, devices and freezer are built into cgroup v2, so they need no check.
    const present = isV2 ? readFileSync(controllers, "utf8").trim().split(" ") : [];
    for (const name of ["cpu", "cpuset", "memory", "pids"])
      check(`cgroup controller "${name}"`, present.includes(name), "not available");
  }
  return found;
}

export function runSimPreFlightChecks({
  isWorker,
  isIgnored,
}: {
  readonly isWorker: boolean;
  readonly isIgnored: boolean;
}): void {
  const rejections = findRejections(isWorker);
  for (const { probe, message } of rejections)
    writeSimLog(isIgnored ? "warning" : "error", `Rejected: ${message}`, undefined, { probe });
  if (rejections.length > 0 && !isIgnored) throw new SimError("pre-flight checks failed, check out `k0s sysinfo`");
}
