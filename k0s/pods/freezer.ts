/**
 * Freezes containers with runc, which handles both cgroup versions and needs no running containerd. The containers are
 * frozen exactly while a transient unit is active, so systemd resumes them whatever happens to the caller.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { K0S_DATA_DIR, K0S_UNITS } from "../paths.ts";
import type { DirectoryUser } from "./directory-users.ts";

export const RUNC_ARGV = [`${K0S_DATA_DIR}/bin/runc`, "--root", "/run/containerd/runc/k8s.io"] as const;

const RUNC_TIMEOUT_SECONDS = 15;

const describeFailure = ({ argv, stderr, timedOut, failure }: ExecResult): string =>
  stderr.trim().split("\n")[0] || `${argv[0]}: ${timedOut ? "timed out" : (failure ?? "no output")}`;

const runRunc = (host: Host, verb: string, id: string): Promise<ExecResult> =>
  host.exec({ argv: [...RUNC_ARGV, verb, id], timeoutMs: RUNC_TIMEOUT_SECONDS * 1000 });

/** Returns runc's status of a container ("created", "running", "paused" or "stopped"), or "absent". */
export async function readContainerStatus(host: Host, { id, name }: DirectoryUser): Promise<Result<string, AppError>> {
  const result = await runRunc(host, "state", id);
  const { status } = (parseJson(result.stdout) ?? {}) as { readonly status?: unknown };
  if (typeof status === "string") return ok(status);
  if (result.stderr.includes("container does not exist")) return ok("absent");
  return fail("containerd", `failed to read the state of container ${name}: ${describeFailure(result)}`);
}

/** Freezes the containers until the unit is stopped, this process exits, the time is up or the node shuts down. */
export async function freezeContainers(
  host: Host,
  unit: string,
  containers: readonly DirectoryUser[],
  timeoutMs: number,
): Promise<Result<void, AppError>> {
  const pid = await host.files.readlink("/proc/self");
  if (!pid.ok) return pid;
  const runc = RUNC_ARGV.join(" ");
  const properties = [
    "Description=Pause pods while their data is copied",
    // Units stop in reverse order, so the pods resume before anything asks them to exit.
    `After=corium-pods.service ${K0S_UNITS.map((name) => `${name}.service`).join(" ")}`,
    `RuntimeMaxSec=${Math.ceil(timeoutMs)}ms`,
    `TimeoutSec=${RUNC_TIMEOUT_SECONDS}`,
    ...containers.flatMap(({ id }) => [`ExecStartPre=${runc} pause ${id}`, `ExecStopPost=-${runc} resume ${id}`]),
  ].map((property) => `--property=${property}`);
  const waitForCaller = ["tail", `--pid=${pid.value}`, "--sleep-interval=0.2", "--follow", "/dev/null"];
  const result = await host.exec({
    argv: ["systemd-run", "--quiet", "--collect", `--unit=${unit}`, ...properties, "--", ...waitForCaller],
    timeoutMs: RUNC_TIMEOUT_SECONDS * 1000,
  });
  if (result.exitCode === 0) return ok(undefined);
  const journal = await host.systemd.journalTail(unit, 10);
  return fail("containerd", `failed to pause ${containers.map(({ name }) => name).join(", ")}`, {
    details: [describeFailure(result), ...(journal.ok ? journal.value : [])],
  });
}

/** Resumes the containers, and fails unless each is known to be no longer paused. */
export async function resumeContainers(
  host: Host,
  unit: string,
  containers: readonly DirectoryUser[],
): Promise<Result<void, AppError>> {
  // This fails if the unit has already stopped by itself, so only the containers' states count.
  await host.systemd.stop(unit);
  const details: string[] = [];
  for (const container of containers) {
    const status = await readContainerStatus(host, container);
    if (status.ok && status.value !== "paused") continue;
    const result = await runRunc(host, "resume", container.id);
    if (result.exitCode !== 0) details.push(`${container.name}: ${describeFailure(result)}`);
  }
  if (details.length === 0) return ok(undefined);
  return fail("containerd", "failed to resume the paused containers", {
    details,
    hint: "if their pods do not respond, delete them with kubectl so that they start again",
  });
}
