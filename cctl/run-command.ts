/** Parses and runs a cctl command that needs the local store, and builds its context. */
import type { ApiServerProbe } from "../lib/core/api-server-probe.ts";
import { type AppError, appError, fail, formatError } from "../lib/core/app-error.ts";
import type { CommandIo } from "../lib/core/command.ts";
import type { Clock, Exec, Files, HttpClient, RandomAccessFileIo, RandomSource } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import type { OpenNodeConnection } from "../lib/client/connection.ts";
import { type ParsedCommandLine, parseCommandLine } from "./cli/command-line.ts";
import { formatShellCompletions, findDirFlagValue } from "./cli/completion.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes, exitStatusForError } from "./cli/context.ts";
import { offlineCommandUsages } from "./commands/offline.ts";
import { ansiColorizer, plainColorizer, escapeControlChars } from "./output/printable.ts";
import { startHeartbeat } from "./shell/heartbeat.ts";
import { runAndPrintFailure } from "./shell/print-failure.ts";
import { statusCommand } from "./commands/status.ts";
import { createUnavailableCctlStore, openCctlStore } from "./store/store.ts";

const NO_STORE_DIRECTORY_ERROR = appError(
  "usage",
  "no directory for cctl's certificates and known nodes: $HOME is not set, or the given path is empty",
  { hint: "set $HOME or $CORIUM_DIR, or pass --dir DIR" },
);

export interface CctlHostEnvironment {
  readonly openConnection: OpenNodeConnection;
  readonly files: Files;
  readonly largeFiles: RandomAccessFileIo;
  readonly clock: Clock;
  /** The clock of the heartbeat. Absent if `clock` is a fake that a sleeping background task would advance. */
  readonly heartbeatClock?: Clock;
  readonly random: RandomSource;
  readonly probeApiServer: ApiServerProbe;
  readonly http: HttpClient;
  readonly exec: Exec;
}

/**
 * Parses a command line, and tries `status` alone first. It is the most common command, and loading the others takes
 * longer than running it.
 */
export async function parseCommandLineLazily(
  argv: readonly string[],
): Promise<Result<ParsedCommandLine<CctlCommand>, AppError>> {
  const asStatus = parseCommandLine(argv, [statusCommand], []);
  // In `-f logs status`, the word after -f is the command and not a cluster file.
  return asStatus.ok && "command" in asStatus.value && !asStatus.value.given.flags.has("file")
    ? asStatus
    : (await import("./command-table.ts")).parseCctlCommandLine(argv);
}

export async function runCctlCommand(
  argv: readonly string[],
  io: CommandIo,
  machine: CctlHostEnvironment,
): Promise<number> {
  const parsed = await parseCommandLineLazily(argv);
  if (!parsed.ok) return reportError(io, parsed.error);
  if ("help" in parsed.value) {
    const { help, isAsked } = parsed.value;
    (isAsked ? io.out : io.err)(help);
    return isAsked ? cctlExitCodes.done : cctlExitCodes.usage;
  }
  const { command, given, output } = parsed.value;
  const { flags } = given;
  const dir = storeDir(flags.get("dir"), io);
  if (dir === undefined && command.isStoreOptional !== true) return reportError(io, NO_STORE_DIRECTORY_ERROR);
  const hasColour = io.isTerminal && (io.env["NO_COLOR"] ?? "") === "";
  const notified = new Set<string>();
  const heartbeat = command.isOpenEnded
    ? undefined
    : machine.heartbeatClock && startHeartbeat(io, machine.openConnection, machine.heartbeatClock);
  const context: CctlContext = {
    io,
    ...machine,
    ...heartbeat,
    largeFiles: withAbort(machine.largeFiles, io.signal),
    store: dir === undefined ? createUnavailableCctlStore(NO_STORE_DIRECTORY_ERROR) : openCctlStore(machine.files, dir),
    output,
    hasYesFlag: flags.has("yes"),
    paint: hasColour ? ansiColorizer : plainColorizer,
    notify(message) {
      if (!notified.has(message)) context.io.err(`cctl: ${message}\n`);
      notified.add(message);
    },
  };
  const result = await runAndPrintFailure(context, command, given).finally(heartbeat?.stop);
  return result.ok ? result.value : reportError(context.io, result.error);
}

/**
 * Makes large-file reads fail after Ctrl-C, because hashing a bundle takes long enough for the user to want to stop.
 */
const withAbort = (files: RandomAccessFileIo, signal: AbortSignal): RandomAccessFileIo => ({
  ...files,
  readAt: async (...read) => (signal.aborted ? fail("interrupted", "interrupted") : files.readAt(...read)),
});

/**
 * Resolves the cctl store's directory. The tilde is expanded here, because a shell does not expand it in `--dir=~/x`.
 */
function storeDir(dirFlag: string | undefined, { env }: CommandIo): string | undefined {
  const home = env["HOME"] ?? "";
  const dir = dirFlag ?? env["CORIUM_DIR"] ?? "~/.corium";
  if (!/^~(\/|$)/.test(dir)) return dir === "" ? undefined : dir;
  return home === "" ? undefined : `${home}${dir.slice(1)}`;
}

export async function printCompletions(
  typed: readonly string[],
  io: CommandIo,
  { files }: CctlHostEnvironment,
): Promise<number> {
  const dir = storeDir(findDirFlagValue(typed), io);
  const store = dir === undefined ? undefined : openCctlStore(files, dir);
  const { cctlCommands: commands } = await import("./command-table.ts");
  io.out(await formatShellCompletions(typed, [...commands, ...offlineCommandUsages], store));
  return cctlExitCodes.done;
}

/**
 * Prints an error and returns its exit status. The error may contain text from a node, so it is escaped here for all
 * commands.
 */
function reportError(io: CommandIo, error: AppError): number {
  io.err(`cctl: ${escapeControlChars(formatError(error), "line-feeds")}\n`);
  return exitStatusForError(error);
}
