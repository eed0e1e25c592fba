/**
 * Implements `cctl unfence`, which unfences a controller that was fenced by a restore elsewhere, so that it continues
 * with its own data.
 */
import type { CctlCommand } from "../cli/context.ts";
import { changeNode } from "../shell/change.ts";
import type { OverruleAnswer } from "../../api/restore.ts";
import type { NodeClient } from "../client/client.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";

const SUCCESS = "unfenced: k0s is starting; the cluster responds once a majority of its controllers are running\n";

export const unfenceCommand: CctlCommand = {
  words: ["unfence"],
  operands: "ADDR",
  summary: "Unfence a controller and keep its pre-restore data",
  example: "cctl unfence c1",
  flags: [],
  run: changeNode((client) =>
    ok({
      text: "",
      question: `Unless the restored cluster is permanently off, two copies of the cluster will run. Start ${client.label} with its pre-restore data`,
      async execute() {
        const response = await client.post("/v1/restore/overrule", {});
        if (!response.ok) return response;
        const finish = async () => requireRecorded(client, response.value.json);
        return ok({ text: SUCCESS, response: response.value, finish });
      },
    }),
  ),
};

function requireRecorded({ name }: NodeClient, { notRecorded }: OverruleAnswer): Result<void, AppError> {
  if (notRecorded === undefined) return ok(undefined);
  return fail("backup", `${name} is unfenced, but failed to record that at the backup destination: ${notRecorded}`, {
    hint: `until then, a restore takes the volumes of the machine that you overruled; once the destination works, run \`cctl volume backup ${name}\``,
  });
}
