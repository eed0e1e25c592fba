/** Entry point of `corium open-system`, which the initramfs runs with its output going to the kernel log. */
import type { CliCommandHandler } from "../../lib/core/command.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { openSystemAtBoot } from "./open-system.ts";

export const openSystemCommand: CliCommandHandler = async ([state, data, ...rest], io) => {
  if (state === undefined || data === undefined || rest.length > 0) {
    io.err("usage: corium open-system STATE_DEVICE DATA_DEVICE\n");
    return 2;
  }
  // Level 3 reaches every console, even with `quiet`.
  const isOpen = await openSystemAtBoot(createRealHost(), { state, data }, (line) => io.out(`<3>corium: ${line}\n`));
  return isOpen ? 0 : 1;
};
