/**
 * Implements `cctl unfence`, which unfences a controller that was fenced by a restore elsewhere, so that it continues
 * with its own data.
 */
import type { CctlCommand } from "../cli/context.ts";
import { confirmAndPost } from "../shell/confirmed-action.ts";

export const unfenceCommand: CctlCommand = {
  words: ["unfence"],
  aliases: ["overrule"],
  operands: "ADDR",
  summary: "Unfence a controller and keep its pre-restore data",
  example: "cctl unfence c1",
  flags: [],
  run: async (context, args) =>
    confirmAndPost(context, args, {
      path: "/v1/restore/overrule",
      question: (label) =>
        `Unless the restored cluster is permanently off, two copies of the cluster will run. Start ${label} with its pre-restore data`,
      successMessage: "unfenced: k0s is starting; the cluster responds once a majority of its controllers are running",
    }),
};
