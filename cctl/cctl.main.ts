/** The operator's client. Runs on the operator's machine, never on a node: it holds the CA key. */
import { type Command, type CommandIo, isCtrlC } from "../lib/core/command.ts";
import { realClock } from "../lib/host/clock.ts";
import { realFiles } from "../lib/host/files.ts";
import { realLargeFiles } from "../lib/host/large-files.ts";
import { realRandom } from "../lib/host/random.ts";
import { COMPLETE, exitStatus } from "./cli/context.ts";
import { runOffline } from "./commands/offline.ts";
import type { Machine } from "./run-command.ts";

export const cctl: Command = (argv, io) =>
  run(argv, io, {
    files: realFiles({ takesPipes: true }),
    largeFiles: realLargeFiles,
    clock: realClock,
    random: realRandom,
  });

/** The whole client on the given machine; stories run it on a machine in memory. Only what the line needs is loaded. */
export async function run(argv: readonly string[], io: CommandIo, machine: Machine): Promise<number> {
  const withStore = () => import("./run-command.ts");
  if (argv[0] === COMPLETE) return (await withStore()).completeLine(argv.slice(1), io, machine);
  const status = (await runOffline(argv, io)) ?? (await (await withStore()).runCommand(argv, io, machine));
  return isCtrlC(io.signal) ? exitStatus.interrupted : status;
}
