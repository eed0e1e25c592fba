/** Implements `cctl addon remove`, which uninstalls an add-on after showing what happens to its volumes. */
import { dryRunAndPlanIdFlags, describePlanWithId } from "../shell/plan-with-id.ts";
import type { CctlCommand } from "../cli/context.ts";
import { changeNode } from "../shell/change.ts";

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
  run: changeNode(async (client, args) => {
    const name = args.positionals[1] ?? "";
    const path = `/v1/addons/${encodeURIComponent(name)}/remove` as const;
    return describePlanWithId(client, args, {
      planned: await client.post(`${path}?dryRun=true`, {}),
      start: (confirmation) => client.post(path, { confirmation }),
      question: `Uninstall add-on ${name} through controller ${client.label}`,
      head: ({ volumes }) =>
        volumes.length === 0 ? ["no PersistentVolumeClaim carries the name of the add-on's Helm release"] : volumes,
    });
  }),
};
