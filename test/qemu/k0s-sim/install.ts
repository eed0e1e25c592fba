/** Simulates `k0s install`, which validates the configuration and creates the users and the systemd unit. */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { loadSimConfig, NODE_CONFIG_ERROR_PREFIXES } from "./config.ts";
import { stringAtPath } from "./config-values.ts";
import { K0S_CONTROLLER_FLAGS, K0S_INSTALL_FLAGS, K0S_WORKER_FLAGS } from "./flag-sets.ts";
import { parsePflags, type ParsedPflags } from "./flags.ts";
import { runSimProgram } from "./programs.ts";
import { writeSimLog, getSimLauncherPath, resolveUnderSimRoot, getSimRootDirectory, SimError } from "./simulator.ts";

export type SimInstallRole = "controller" | "worker";

const ABSOLUTE = new Set(["config", "data-dir", "kubelet-root-dir", "token-file"]);
const NOT_IN_UNIT = new Set(K0S_INSTALL_FLAGS.map((spec) => spec.name));

const unitName = (role: SimInstallRole): string => `k0s${role}.service`;
export const simK0sUnitPath = (role: SimInstallRole): string => `/etc/systemd/system/${unitName(role)}`;

/** Returns the unit's arguments: only the flags that were passed, as `--name=value` in alphabetical order. */
export function buildSimUnitArguments(role: SimInstallRole, parsed: ParsedPflags): readonly string[] {
  const flags = [...parsed.given]
    .filter(([name]) => !NOT_IN_UNIT.has(name))
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, value]) => `--${name}=${ABSOLUTE.has(name) ? resolve(value) : value}`);
  return [role, ...flags];
}

/** Renders the unit from the template of k0s's service library. As upstream, spaces are the only characters escaped. */
export function renderSimK0sUnit(argv: readonly string[], environment: readonly string[]): string {
  const program = getSimLauncherPath();
  const command = [program, ...argv].map((word) => word.replaceAll(" ", "\\x20")).join(" ");
  return `[Unit]
Description=k0s - Zero Friction Kubernetes
Documentation=https://docs.k0sproject.io
ConditionFileIsExecutable=${program}

After=network-online.target
Wants=network-online.target

[Service]
StartLimitInterval=5
StartLimitBurst=10
ExecStart=${command}
${environment.map((pair) => `Environment="${pair}"\n`).join("")}
RestartSec=10
Delegate=yes
KillMode=process
LimitCORE=infinity
TasksMax=infinity
TimeoutStartSec=0
LimitNOFILE=999999
Restart=always

[Install]
WantedBy=multi-user.target
`;
}

export async function runSimInstallCommand(role: SimInstallRole, argv: readonly string[]): Promise<void> {
  const parsed = parsePflags(
    [...(role === "controller" ? K0S_CONTROLLER_FLAGS : K0S_WORKER_FLAGS), ...K0S_INSTALL_FLAGS],
    argv,
  );
  const extra = parsed.positional[0];
  if (extra !== undefined) throw new SimError(`unknown command "${extra}" for "k0s install ${role}"`);
  if (process.getuid?.() !== 0 && getSimRootDirectory() === "") throw new SimError("this command must be run as root");
  if (role === "controller") {
    const config = await loadSimConfig({
      path: parsed.text("config"),
      isSingle: parsed.isSet("single"),
      featureGates: parsed.text("feature-gates"),
      failing: NODE_CONFIG_ERROR_PREFIXES,
    });
    await createUsers(config.spec, parsed.text("data-dir"));
  }
  const path = resolveUnderSimRoot(simK0sUnitPath(role));
  const failed = (reason: string): SimError => new SimError(`failed to install ${role} service: ${reason}`);
  if (parsed.isSet("force")) {
    if (existsSync(path)) await removeSimK0sUnit(role);
    else writeSimLog("warning", "failed to uninstall service: the service is not installed");
  } else if (existsSync(path)) throw failed(`Init already exists: ${simK0sUnitPath(role)}`);
  const environment = parsed
    .list("env")
    .map((pair) => (pair.includes("=") ? pair : `${pair}=${process.env[pair] ?? ""}`));
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, renderSimK0sUnit(buildSimUnitArguments(role, parsed), environment), { mode: 0o644 });
  await systemctl("enable", unitName(role));
  await systemctl("daemon-reload");
  if (parsed.isSet("start")) await systemctl(parsed.isSet("force") ? "restart" : "start", unitName(role));
}

export async function removeSimK0sUnit(role: SimInstallRole): Promise<void> {
  await systemctl("disable", unitName(role));
  rmSync(resolveUnderSimRoot(simK0sUnitPath(role)), { force: true });
  await systemctl("daemon-reload");
}

async function systemctl(...argv: readonly string[]): Promise<string> {
  if (getSimRootDirectory() !== "") return "";
  const result = await runSimProgram(["systemctl", ...argv]);
  if (result.exitCode !== 0)
    throw new SimError(`"systemctl" failed: exit status ${result.exitCode}: ${result.stderr.trim()}`);
  return result.stdout.trim();
}

/** Creates missing users with the data directory as their home. k0s never creates a user for keepalived. */
async function createUsers(spec: unknown, dataDir: string): Promise<void> {
  if (getSimRootDirectory() !== "") return;
  const known = new Set(
    readFileSync("/etc/passwd", "utf8")
      .split("\n")
      .map((line) => line.split(":")[0]),
  );
  for (const key of ["etcdUser", "kineUser", "konnectivityUser", "kubeAPIserverUser", "kubeSchedulerUser"]) {
    const name = stringAtPath(spec, "installConfig", "users", key);
    if (name === "" || known.has(name)) continue;
    known.add(name);
    const argv = ["useradd", "--home", dataDir, "--shell", "/usr/sbin/nologin", "--system", "--no-create-home", name];
    const result = await runSimProgram(argv);
    if (result.exitCode !== 0) throw new SimError(`failed to create user "${name}": ${result.stderr.trim()}`);
  }
}
