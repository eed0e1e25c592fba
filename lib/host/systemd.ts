import type { AppError } from "../core/app-error.ts";
import { appError } from "../core/app-error.ts";
import type { Exec, Files, Systemd, UnitStatus } from "../core/ports.ts";
import type { Result } from "../core/result.ts";
import { err, ok } from "../core/result.ts";

/** k0s may take minutes to start. This timeout is long enough for systemd's own start timeout to expire first. */
const START_TIMEOUT_MS = 15 * 60_000;
/**
 * A reload runs every generator, which can take more than a minute on a slow, busy CPU. This timeout is longer than
 * the three minutes that systemctl itself waits.
 */
const RELOAD_TIMEOUT_MS = 200_000;
const PROPERTIES =
  "LoadState,ActiveState,SubState,UnitFileState,NRestarts,Result,MainPID,ExecMainStartTimestampMonotonic,Job";

export function createRealSystemd(exec: Exec, files: Pick<Files, "keep">): Systemd {
  const systemctl = async (args: readonly string[], timeoutMs = 60_000): Promise<Result<string, AppError>> => {
    const argv = ["systemctl", "--no-ask-password", "--no-pager", ...args];
    const result = await exec({ argv, timeoutMs });
    if (result.exitCode === 0) return ok(result.stdout);
    return err(classify(args, result.failure ?? "", result.stderr, result.timedOut));
  };
  const act = async (args: readonly string[], timeoutMs?: number): Promise<Result<void, AppError>> => {
    const result = await systemctl(args, timeoutMs);
    return result.ok ? ok(undefined) : result;
  };
  /** Enables or disables a unit, then copies the symlinks that systemctl changed in /etc to the state partition. */
  const change = async (verb: "enable" | "disable", unit: string): Promise<Result<void, AppError>> => {
    const changed = await act([verb, "--", unit], RELOAD_TIMEOUT_MS);
    return changed.ok ? files.keep("/etc/systemd/system/") : changed;
  };
  const show = (units: readonly string[]) => systemctl(["show", `--property=${PROPERTIES}`, "--", ...units]);
  /** Callers that ask for a status at the same time share one systemctl, which prints a block for each unit. */
  let nextQuery: { readonly units: string[]; readonly output: ReturnType<typeof show> } | undefined;
  const scheduleQuery = () => {
    const units: string[] = [];
    const output = Promise.resolve().then(() => {
      nextQuery = undefined;
      return show(units);
    });
    return { units, output };
  };

  return {
    daemonReload: () => act(["daemon-reload"], RELOAD_TIMEOUT_MS),
    start: (unit, options) =>
      act(["start", ...(options?.noBlock === true ? ["--no-block"] : []), "--", unit], START_TIMEOUT_MS),
    stop: (unit) => act(["stop", "--", unit], START_TIMEOUT_MS),
    restart: (unit) => act(["restart", "--", unit], START_TIMEOUT_MS),
    enable: (unit) => change("enable", unit),
    disable: (unit) => change("disable", unit),
    resetFailed: (unit) => act(["reset-failed", "--", unit]),
    async status(unit) {
      const { units, output: pending } = (nextQuery ??= scheduleQuery());
      if (!units.includes(unit)) units.push(unit);
      let output = await pending;
      if (units.length > 1 && (output.ok || output.error.code !== "systemd-timeout")) {
        const blocks = output.ok ? output.value.split("\n\n") : [];
        // One invalid name fails the whole query, and must not hide the other units.
        output = blocks.length === units.length ? ok(blocks[units.indexOf(unit)] ?? "") : await show([unit]);
      }
      return output.ok ? ok(parseUnitStatus(output.value)) : output;
    },
    async journalTail(unit, lines, sinceMs) {
      // With --lines, journalctl steps back through that many entries even if they are older than --since.
      const range = sinceMs === undefined ? `--lines=${lines}` : `--since=@${Math.floor(sinceMs / 1000)}`;
      const argv = ["journalctl", "--boot", "--no-pager", "--output=cat", range, `--unit=${unit}`];
      const result = await exec({ argv, timeoutMs: 20_000 });
      if (result.exitCode !== 0) {
        return err(appError("journal", `failed to read the journal of ${unit}`, { details: lastLines(result.stderr) }));
      }
      const found = result.stdout.split("\n").filter((line) => line !== "");
      return ok(sinceMs === undefined ? found : found.slice(-lines));
    },
  };
}

/**
 * Parses the output of `systemctl show`, which also succeeds for a unit that does not exist and then reports
 * LoadState=not-found.
 */
export function parseUnitStatus(text: string): UnitStatus {
  const values = new Map<string, string>();
  for (const line of text.split("\n")) {
    const at = line.indexOf("=");
    if (at > 0) values.set(line.slice(0, at), line.slice(at + 1));
  }
  const startedMs = Math.floor(Number(values.get("ExecMainStartTimestampMonotonic") ?? 0) / 1000);
  return {
    loadState: values.get("LoadState") ?? "",
    activeState: values.get("ActiveState") ?? "",
    subState: values.get("SubState") ?? "",
    unitFileState: values.get("UnitFileState") ?? "",
    restarts: Number(values.get("NRestarts") ?? 0),
    result: values.get("Result") ?? "",
    mainPid: Number(values.get("MainPID") ?? 0),
    ...(Number(values.get("Job")) > 0 && { hasJob: true }),
    ...(startedMs > 0 ? { startedMs } : {}),
  };
}

function classify(args: readonly string[], failure: string, stderr: string, timedOut: boolean): AppError {
  const what = `systemctl ${args.filter((arg) => !arg.startsWith("--")).join(" ")}`;
  const details = lastLines(stderr);
  if (failure !== "") return appError("systemd-missing", `failed to run ${what}: systemctl is not available`);
  if (timedOut) return appError("systemd-timeout", `${what} timed out`, { details });
  // A missing unit gives exit status 5, or 1 in older versions, so match the message instead (LC_ALL=C).
  if (/not found|not loaded|does not exist/.test(stderr)) {
    return appError("unit-not-found", `${what} failed: unit not found`, { details });
  }
  return appError("systemd", `${what} failed`, { details });
}

const lastLines = (text: string): readonly string[] =>
  text
    .split("\n")
    .filter((line) => line !== "")
    .slice(-5);
