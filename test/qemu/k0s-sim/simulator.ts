/**
 * The basics of the k0s simulator for tests. It reproduces the command line, messages, exit codes, files and ports of
 * k0s from its documentation and source, but runs no Kubernetes. Its version, help and log all say that it is not the
 * real k0s.
 */
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

export const SIM_VERSION = "v1.36.8+k0s.0-sim";
export const SIM_BANNER = "k0s-sim: a stand-in for k0s in tests, this is not Kubernetes";

/** An error that the simulator prints as `Error: …` before it exits with 1, as k0s does. */
export class SimError extends Error {}

/**
 * Returns the directory that replaces `/`, or an empty string. It lets unprivileged tests install and run the
 * simulator, and disables calls to systemd.
 */
export const getSimRootDirectory = (): string => process.env["K0S_SIM_ROOT"] ?? "";

export const resolveUnderSimRoot = (path: string): string =>
  getSimRootDirectory() === "" ? path : join(getSimRootDirectory(), path);

/** Returns the path that the systemd unit must execute, which is the launcher script and not the Bun runtime. */
export const getSimLauncherPath = (): string => process.env["K0S_SIM_EXE"] ?? "/usr/bin/k0s";

export type SimLogLevel = "info" | "warning" | "error" | "fatal";

/** Logs to stderr in logrus text format, with fields sorted by name and quoted only where needed. */
export function writeSimLog(
  level: SimLogLevel,
  message: string,
  component?: string,
  extraFields: Readonly<Record<string, string>> = {},
): void {
  const time = new Date().toISOString().replace("T", " ").replace(/\..*/, "");
  const fields = Object.entries({ ...(component === undefined ? {} : { component }), ...extraFields })
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, value]) => ` ${name}=${/^[\w./@^+-]+$/.test(value) ? value : JSON.stringify(value)}`);
  process.stderr.write(`time="${time}" level=${level} msg=${JSON.stringify(message)}${fields.join("")}\n`);
}

/**
 * The faults that a test can turn on by creating a file of that name in /etc/k0s/sim-faults. The file's content is the
 * fault's argument.
 */
export type SimFaultName =
  /** The factor by which the simulator's waits are sped up (sim-clock.ts). */
  | "speed"
  /** `controller` and `worker` exit with 1 shortly after each start. */
  | "restart-loop"
  /** The status socket accepts the request and never responds. */
  | "hang-status"
  /** The controller stays in startup and serves nothing until the file is removed. */
  | "never-ready"
  /** /readyz responds with 500. */
  | "not-ready"
  /**
   * The listed add-ons (one per line, see helm/faults.ts) fail with a readiness timeout. With `unknown-kind` after the
   * name, they fail before Helm creates a release.
   */
  | "chart-fails"
  /** Helm does not start installing the listed add-ons yet. */
  | "chart-waits"
  /**
   * The releases of the listed add-ons start but do not become ready, so that stopping k0s or cutting the power
   * interrupts them.
   */
  | "chart-hangs"
  /** The listed add-ons have a volume claim, which a forced upgrade cannot replace. */
  | "chart-volume"
  /** Add-ons are applied from the stack directory `helm`, as k0s 1.35 does. */
  | "helm-directory"
  /** `restore` exits with 1 after writing the datastore but before writing the certificates. */
  | "restore-fails"
  /** `reset` leaves a mount behind and fails, on every run. */
  | "reset-busy"
  /** A joining controller exits as if it lost power, after it was added to etcd but before it has data. */
  | "join-cut"
  /** The controller listens on the cluster's virtual IPs, as if keepalived had assigned them. */
  | "holds-address"
  /** The number of milliseconds before `controller` starts responding. */
  | "slow-start"
  /**
   * The number of milliseconds that `kubectl` takes. An optional word limits this to calls with that argument (`60000
   * applications.argoproj.io`).
   */
  | "slow-kubectl";

export function readSimFault(name: SimFaultName): string | undefined {
  const path = resolveUnderSimRoot(`/etc/k0s/sim-faults/${name}`);
  return existsSync(path) ? readFileSync(path, "utf8").trim() : undefined;
}

/** Appends the invocation to calls.log in the faults directory, if that exists, so that tests can count calls. */
export function recordSimInvocation(argv: readonly string[]): void {
  if (existsSync(resolveUnderSimRoot("/etc/k0s/sim-faults")))
    appendFileSync(resolveUnderSimRoot("/etc/k0s/sim-faults/calls.log"), `${JSON.stringify(argv)}\n`);
}
