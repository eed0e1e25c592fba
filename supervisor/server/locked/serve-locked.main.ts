/** The entry point of `corium serve-locked`, which serves the API while the system partitions are locked. */
import { once } from "node:events";

import { formatError } from "../../../lib/core/app-error.ts";
import type { CliCommandHandler } from "../../../lib/core/command.ts";
import { createRealHost } from "../../../lib/host/real.ts";
import { findForbiddenEnvVariables, parseServeOptions } from "../serve-options.ts";
import { startLockedApi } from "./start.ts";

const EXIT_USAGE = 2;

export const serveLockedCommand: CliCommandHandler = async (argv, io) => {
  const emit = (text: string): void => io.err(`corium serve-locked: ${text}\n`);
  const options = parseServeOptions(argv);
  if (options === undefined) {
    io.err("usage: corium serve-locked [--run-dir DIR] [--address IP] [--port N]\n");
    return EXIT_USAGE;
  }
  const forbidden = findForbiddenEnvVariables(io.env);
  if (forbidden.length > 0) {
    emit(`refusing to start with ${forbidden.join(", ")} set in the environment\n  hint: unset it in the unit`);
    return 1;
  }
  const listener = await startLockedApi(createRealHost(), options, emit);
  if (!listener.ok) {
    emit(formatError(listener.error));
    return 1;
  }
  if (listener.value === undefined) {
    emit("the node is unclaimed or its API is disabled, so it can be unlocked only at its console; exiting");
    return 0;
  }
  emit(`listening on port ${listener.value.port}`);
  if (!io.signal.aborted) await once(io.signal, "abort");
  await listener.value.close();
  return 0;
};
