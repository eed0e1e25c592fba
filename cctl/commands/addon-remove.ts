/** Implements `cctl addon remove`, which uninstalls an add-on after showing what happens to its volumes. */
import { dryRunAndPlanIdFlags, confirmAndRunPlan } from "../shell/confirmed-plan.ts";
import type { CctlCommand } from "../cli/context.ts";

export const addonRemoveCommand: CctlCommand = {
  words: ["addon", "remove"],
  operands: "ADDR NAME",
  summary: "Uninstall an add-on through a controller, so the document can drop it",
  example: "cctl addon remove node1 metallb --dry-run",
  flags: dryRunAndPlanIdFlags,
  editsDocument: ({ addons, ...others }, { positionals }) => ({
    ...others,
    addons: Array.isArray(addons) ? addons.filter(({ name }) => name !== positionals[1]) : addons,
  }),
  async run(context, args) {
    const name = args.positionals[1] ?? "";
    const path = `/v1/addons/${encodeURIComponent(name)}/remove` as const;
    return confirmAndRunPlan(context, args, {
      requestPlan: (client) => client.post(`${path}?dryRun=true`, {}),
      execute: (client, confirmation) => client.post(path, { confirmation }),
      question: `Uninstall add-on ${name} through controller`,
      head: ({ volumes }) =>
        volumes.length === 0 ? ["no PersistentVolumeClaim carries the name of the add-on's Helm release"] : volumes,
    });
  },
};
