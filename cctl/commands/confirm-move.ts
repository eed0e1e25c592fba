/**
 * Implements `cctl nodes confirm-hardware`, which declares that a node held back on different hardware was moved there and is not a
 * clone.
 */
import type { CctlCommand } from "../cli/context.ts";
import { changeNode } from "../shell/change.ts";
import { describeResponse } from "../shell/outcome.ts";
import { ok } from "../../lib/core/result.ts";

const SUCCESS = "moved: the new machine is recorded; the node restarts with k0s and the overlay\n";

export const confirmHardwareMoveCommand: CctlCommand = {
  words: ["nodes", "confirm-hardware"],
  operands: "ADDR",
  summary: "Confirm that a node on new hardware is not a clone, and restart it",
  example: "cctl nodes confirm-hardware node1",
  flags: [],
  run: changeNode((client) =>
    ok({
      text: "",
      question: `No other machine may ever run a copy of this node's disk. Restart ${client.label} as the original node`,
      execute: async () => describeResponse(await client.post("/v1/lifecycle/moved", {}), () => SUCCESS),
    }),
  ),
};
