/** `corium locked-console TTY` asks for the recovery key of a node whose TPM did not unlock the system partitions. */
import type { CliCommandHandler } from "../../lib/core/command.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { tryReadBootFacts } from "../node/machine.ts";
import { runLockedConsole } from "./locked-console.ts";
import { createLineBufferedTerminal } from "./terminal.ts";
import { runWithTty } from "./tty.ts";

export const lockedConsoleCommand: CliCommandHandler = async (argv, io) => {
  const [name] = argv;
  if (name === undefined || argv.length > 1 || name.startsWith("-")) {
    io.err("usage: corium locked-console TTY\n");
    return 2;
  }
  const host = createRealHost();
  const devices = (await tryReadBootFacts(host, nodePaths()))?.encryption?.devices;
  if (devices === undefined) {
    io.err("corium: this node's system partitions are not encrypted\n");
    return 1;
  }
  return runWithTty(name, io, (tty) =>
    runLockedConsole(host, devices, createLineBufferedTerminal(tty, host, io.signal), io.signal),
  );
};
