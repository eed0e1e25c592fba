/** Implements `cctl addon remove`, which uninstalls an add-on after showing what happens to its volumes. */
import type { ErasedVolume } from "../../api/volume-backup.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { ok } from "../../lib/core/result.ts";
import { findMachine } from "../applications/single-apply.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { NO_BACKUP_FLAG } from "../cli/no-backup-flag.ts";
import type { NodeClient } from "../client/client.ts";
import type { Known } from "../engine/model.ts";
import { readLiveNode } from "../engine/snapshot.ts";
import { makeSafetyCopies } from "../erasure/copy.ts";
import {
  type VolumeAtRisk,
  describeErasure,
  formatErasurePlan,
  listVolumesErasedWithAddon,
  planErasure,
} from "../erasure/plan.ts";
import { type Change, changeNode } from "../shell/change.ts";
import { dryRunAndPlanIdFlags, describePlanWithId } from "../shell/plan-with-id.ts";

export const addonRemoveCommand: CctlCommand = {
  words: ["addon", "remove"],
  operands: "ADDR NAME",
  summary: "Uninstall an add-on through a controller, so the document can drop it",
  example: "cctl addon remove node1 metallb --dry-run",
  flags: [...dryRunAndPlanIdFlags, NO_BACKUP_FLAG],
  editsDocument: ({ addons, ...others }, { positionals }) => ({
    ...others,
    addons: Array.isArray(addons) ? addons.filter(({ name }) => name !== positionals[1]) : addons,
  }),
  run: changeNode(planRemoval),
};

async function findHolders(
  context: CctlContext,
  client: NodeClient,
  volumes: readonly ErasedVolume[],
): Promise<Known<readonly VolumeAtRisk[]>> {
  if (volumes.length === 0) return ok([]);
  const controller = await readLiveNode(client);
  if (!controller.ok) return controller;
  const located: VolumeAtRisk[] = [];
  for (const [node, own] of Map.groupBy(volumes, (volume) => volume.node)) {
    const machine = node === undefined ? undefined : await findMachine(context, controller.value, node);
    const holder = machine && {
      label: machine.client.name,
      client: machine.client,
      backup: machine.status.volumeBackup,
    };
    located.push(...own.map((volume) => ({ ...volume, holder })));
  }
  return ok(located);
}

async function planRemoval(client: NodeClient, args: ParsedArguments, context: CctlContext): Promise<Known<Change>> {
  const name = args.positionals[1] ?? "";
  const path = `/v1/addons/${encodeURIComponent(name)}/remove` as const;
  const planned = await client.post(`${path}?dryRun=true`, {});
  if (!planned.ok) return planned;
  const erased = await findHolders(context, client, listVolumesErasedWithAddon(planned.value.json));
  if (!erased.ok) return erased;
  const erasure = planErasure(erased.value, args.flags.has(NO_BACKUP_FLAG.name));
  return describePlanWithId(client, args, {
    planned,
    error: erasure.error,
    async start(confirmation) {
      const copied = await makeSafetyCopies(context, erasure);
      return copied.ok ? client.post(path, { confirmation }) : copied;
    },
    question: [`Uninstall add-on ${name} through controller ${client.label}`, ...describeErasure(erasure)].join(
      ", and ",
    ),
    head: ({ volumes }) =>
      volumes.length === 0
        ? ["no PersistentVolumeClaim carries the name of the add-on's Helm release"]
        : [...volumes, ...formatErasurePlan(erasure)],
  });
}
