/**
 * Implements `cctl unfence`, which unfences a controller that was fenced by a restore elsewhere, so that it continues
 * with its own data.
 */
import type { CctlCommand } from "../cli/context.ts";
import { changeNode } from "../shell/change.ts";
import { describeResponse } from "../shell/outcome.ts";
import { ok } from "../../lib/core/result.ts";

const SUCCESS = "unfenced: k0s is starting; the cluster responds once a majority of its controllers are running\n";

export const unfenceCommand: CctlCommand = {
  words: ["unfence"],
  aliases: ["overrule"],
  operands: "ADDR",
  summary: "Unfence a controller and keep its pre-restore data",
  example: "cctl unfence c1",
  flags: [],
  run: changeNode((client) =>
    ok({
      text: "",
      question: `Unless the restored cluster is permanently off, two copies of the cluster will run. Start ${client.label} with its pre-restore data`,
      execute: async () => describeResponse(await client.post("/v1/restore/overrule", {}), () => SUCCESS),
    }),
  ),
};
