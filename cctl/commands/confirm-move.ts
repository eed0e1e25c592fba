/**
 * Implements `cctl nodes confirm-hardware`, which declares that a node held back on different hardware was moved there and is not a
 * clone.
 */
import type { CctlCommand } from "../cli/context.ts";
import { confirmAndPost } from "../shell/confirmed-action.ts";

export const confirmHardwareMoveCommand: CctlCommand = {
  words: ["nodes", "confirm-hardware"],
  aliases: ["confirm-move", "moved"],
  operands: "ADDR",
  summary: "Confirm that a node on new hardware is not a clone, and restart it",
  example: "cctl nodes confirm-hardware node1",
  flags: [],
  run: async (context, args) =>
    confirmAndPost(context, args, {
      path: "/v1/lifecycle/moved",
      question: (label) =>
        `No other machine may ever run a copy of this node's disk. Restart ${label} as the original node`,
      successMessage: "moved: the new machine is recorded; the node restarts with k0s and the overlay",
    }),
};
