/** The unit of the fake k0s. It becomes ready a few probes after starting, and can reject a config or crash-loop. */
import type { FakeHost } from "../fake-host.ts";
import { k0sError } from "./call.ts";
import { parseK0sConfig } from "./config.ts";
import type { K0sCommand, K0sState } from "./model.ts";

const POISONED = "failed to start controller node components: APIServer health-check timed out";
export const NOT_RUNNING = k0sError(
  `status: can't get "status" via "/run/k0s/status.sock": Get "http://localhost/status": dial unix /run/k0s/status.sock: connect: no such file or directory`,
);

/** Returns how this run exits, if it does. A run that is going to exit never becomes ready. */
function endOf(k0s: K0sState, restarts: number, host: FakeHost): K0sState["exits"][number] | undefined {
  const isPoisoned = k0s.poison !== undefined && host.text("/etc/k0s/k0s.yaml")?.includes(k0s.poison) === true;
  return isPoisoned ? { afterMs: 2_000, says: POISONED } : k0s.exits[restarts];
}

export function findRunningRole(host: FakeHost, k0s: K0sState): "controller" | "worker" | undefined {
  for (const role of ["controller", "worker"] as const) {
    const unit = host.unitTable.get(`k0s${role}.service`);
    if (unit === undefined || unit.activeState !== "active") continue;
    unit.ends ??= (restarts) => endOf(k0s, restarts, host);
    return endOf(k0s, unit.restarts, host) === undefined ? role : undefined;
  }
  return undefined;
}

export const install: K0sCommand = ({ args, host }, k0s) => {
  const [, role = "", ...flags] = args.filter((arg) => arg !== "--force");
  const file = `/etc/systemd/system/k0s${role}.service`;
  if (host.text(file) !== undefined && !args.includes("--force")) {
    return k0sError(`failed to install ${role} service: Init already exists: ${file}`);
  }
  const written: string[] = [];
  for (let at = 0; at < flags.length; at += 1) {
    const flag = flags[at] ?? "";
    if (["--single", "--enable-worker", "--no-taints"].includes(flag)) written.push(`${flag}=true`);
    else written.push(`${flag}=${flags[(at += 1)] ?? ""}`.replaceAll(" ", "\\x20"));
  }
  const command = ["/usr/bin/k0s", role, ...written.toSorted()].join(" ");
  host.put(file, `[Service]\nExecStart=${command}\nRestart=always\n\n[Install]\nWantedBy=multi-user.target\n`);
  host.put(`/etc/systemd/system/multi-user.target.wants/k0s${role}.service`, "", { kind: "symlink", target: file });
  host.unitTable.delete(`k0s${role}.service`);
  host.unitTable.set(`k0s${role}.service`, {
    activeState: "inactive",
    subState: "dead",
    loadState: "loaded",
    isEnabled: true,
    restarts: 0,
    result: "success",
    mainPid: 0,
    journal: [],
    ends: (restarts) => endOf(k0s, restarts, host),
  });
  return "";
};

export const validateConfig: K0sCommand = ({ flag, host }, k0s) => {
  const text = host.text(flag("--config") ?? "") ?? "";
  parseK0sConfig(text);
  if (text.includes("<secret:")) return k0sError("a placeholder was left in the config");
  return k0s.invalid !== undefined && text.includes(k0s.invalid)
    ? k0sError(`spec: ${k0s.invalid} is not supported\nanother problem`)
    : "";
};

export const reportStatus: K0sCommand = ({ host }, k0s) => {
  const role = findRunningRole(host, k0s);
  if (role === undefined) return NOT_RUNNING;
  const pid = host.unitTable.get(`k0s${role}.service`)?.mainPid ?? 0;
  if (pid !== k0s.probes.pid) k0s.probes = { pid, count: 0 };
  k0s.probes.count += 1;
  if (k0s.probes.count <= k0s.slowness) return NOT_RUNNING;
  return JSON.stringify({
    Version: k0s.version,
    Pid: pid,
    PPid: 1,
    Role: role,
    Workloads: role === "worker",
    SingleNode: false,
    Args: [],
    WorkerToAPIConnectionStatus: { Message: "", Success: k0s.isConnected },
    ClusterConfig: null,
  });
};
