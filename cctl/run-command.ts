/** A command line that needs the store: read, given its context, and run. */
import { type AppError, appError, fail, formatError } from "../lib/core/app-error.ts";
import type { CommandIo } from "../lib/core/command.ts";
import type { Clock, Files, LargeFiles, Random } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import { type Meaning, readCommandLine } from "./cli/command-line.ts";
import { complete, dirIn } from "./cli/completion.ts";
import { type CctlCommand, exitStatus, statusOf } from "./cli/context.ts";
import { offlineUsages } from "./commands/offline.ts";
import { coloured, plain, printable } from "./output/printable.ts";
import { statusCommand } from "./commands/status.ts";
import { openStore } from "./store/store.ts";

export interface Machine {
  readonly files: Files;
  readonly largeFiles: LargeFiles;
  readonly clock: Clock;
  readonly random: Random;
}

/** `status` is typed most, and is run without the other commands: to load them takes longer than all that it does. */
export async function meaningOf(argv: readonly string[]): Promise<Result<Meaning<CctlCommand>, AppError>> {
  const asStatus = readCommandLine(argv, [statusCommand], []);
  return asStatus.ok && "command" in asStatus.value ? asStatus : (await import("./command-table.ts")).interpret(argv);
}

export async function runCommand(argv: readonly string[], io: CommandIo, machine: Machine): Promise<number> {
  const read = await meaningOf(argv);
  if (!read.ok) return complain(io, read.error);
  if ("help" in read.value) {
    const { help, isAsked } = read.value;
    (isAsked ? io.out : io.err)(help);
    return isAsked ? exitStatus.done : exitStatus.usage;
  }
  const { command, given, output } = read.value;
  const { flags } = given;
  const dir = storeDir(flags.get("dir"), io);
  if (dir === undefined || dir === "") return complain(io, appError("usage", "there is no $HOME: give --dir FOLDER"));
  const hasColour = io.isTerminal && (io.env["NO_COLOR"] ?? "") === "";
  const result = await command.run(
    {
      io,
      ...machine,
      largeFiles: untilStopped(machine.largeFiles, io.signal),
      store: openStore(machine.files, dir),
      output,
      isAgreed: flags.has("yes"),
      paint: hasColour ? coloured : plain,
    },
    given,
  );
  return result.ok ? result.value : complain(io, result.error);
}

/** Hashing a bundle takes long enough for somebody to think again. */
const untilStopped = (files: LargeFiles, signal: AbortSignal): LargeFiles => ({
  ...files,
  readAt: async (...read) => (signal.aborted ? fail("interrupted", "interrupted") : files.readAt(...read)),
});

/** A shell leaves the tilde of `--dir=~/x` as it is. */
function storeDir(given: string | undefined, { env }: CommandIo): string | undefined {
  const home = env["HOME"];
  const dir = given ?? env["CORIUM_DIR"];
  if (home === undefined) return dir;
  return dir === undefined ? `${home}/.corium` : dir.replace(/^~(?=\/|$)/, () => home);
}

export async function completeLine(typed: readonly string[], io: CommandIo, { files }: Machine): Promise<number> {
  const dir = storeDir(dirIn(typed), io);
  const store = dir === undefined ? undefined : openStore(files, dir);
  const { commands } = await import("./command-table.ts");
  io.out(await complete(typed, [...commands, ...offlineUsages], store));
  return exitStatus.done;
}

/** What a node said may be in it, so it is made printable here, once for all. */
function complain(io: CommandIo, error: AppError): number {
  io.err(`cctl: ${printable(formatError(error), "line-feeds")}\n`);
  return statusOf(error);
}
