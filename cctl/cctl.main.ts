/**
 * Entry point of cctl, the operator's client. It runs on the operator's machine and never on a node, because it holds
 * the CA key.
 */
import { type CliCommandHandler, type CommandIo, isAbortedByCtrlC } from "../lib/core/command.ts";
import { realClock } from "../lib/host/clock.ts";
import { createRealFiles } from "../lib/host/files.ts";
import { realLargeFiles } from "../lib/host/large-files.ts";
import { realRandom } from "../lib/host/random.ts";
import { COMPLETION_SUBCOMMAND, cctlExitCodes } from "./cli/context.ts";
import { runIfOfflineCommand } from "./commands/offline.ts";
import type { CctlHostEnvironment } from "./run-command.ts";

export const cctl: CliCommandHandler = async (argv, io) => {
  const isNetboot = argv.some((word) => /^--netboot(=|$)/.test(word));
  const userIo = isNetboot ? (await import("./netboot/sudo.main.ts")).switchToSudoUser(io) : io;
  return runCctlWithEnvironment(argv, userIo, {
    openConnection: async (options) => (await import("../lib/client/connection.ts")).openNodeConnection(options),
    files: createRealFiles({ takesPipes: true }),
    largeFiles: realLargeFiles,
    clock: realClock,
    heartbeatClock: realClock,
    random: realRandom,
    probeApiServer: async (request) => (await import("../lib/client/probe-api-server.ts")).probeApiServer(request),
    http: async (request) => (await import("../lib/host/http.ts")).realHttp(request),
    exec: async (request) => (await import("../lib/host/exec.ts")).createRealExec()(request),
  });
};

/**
 * Runs cctl on the given machine; story tests pass an in-memory one. Only the modules that the command needs are
 * loaded.
 */
export async function runCctlWithEnvironment(
  argv: readonly string[],
  io: CommandIo,
  machine: CctlHostEnvironment,
): Promise<number> {
  const importRunCommand = () => import("./run-command.ts");
  if (argv[0] === COMPLETION_SUBCOMMAND) return (await importRunCommand()).printCompletions(argv.slice(1), io, machine);
  const status =
    (await runIfOfflineCommand(argv, io)) ?? (await (await importRunCommand()).runCctlCommand(argv, io, machine));
  return isAbortedByCtrlC(io.signal) ? cctlExitCodes.interrupted : status;
}
