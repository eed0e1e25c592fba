/** Lists the volumes of all nodes as Kubernetes knows them. Runs on a controller. */
import * as z from "zod";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { runK0sCommand } from "../call.ts";
import { describeK0sFailure } from "../service/control.ts";
import { type LocalVolume, parseVolumeDirectory } from "./model.ts";

export interface ClusterVolume extends LocalVolume {
  /** The nodes to which the volume is tied. The provisioner names exactly one. */
  readonly nodes: readonly string[];
}

const sourceSchema = z.object({ path: z.string() }).optional();
const termSchema = z.object({
  matchExpressions: z.array(z.object({ values: z.array(z.string()).default([]) })).default([]),
});
const listSchema = z.object({
  items: z.array(
    z.object({
      spec: z.object({
        local: sourceSchema,
        // A claim can ask for this type with an annotation.
        hostPath: sourceSchema,
        nodeAffinity: z.object({ required: z.object({ nodeSelectorTerms: z.array(termSchema) }) }).optional(),
      }),
    }),
  ),
});

/** Returns the PersistentVolumes in `directory`, whatever their class and whether or not they are still bound. */
export async function readClusterVolumes(
  host: Pick<Host, "exec">,
  directory: string,
): Promise<Result<readonly ClusterVolume[], AppError>> {
  const failure = "failed to list the cluster's volumes";
  const result = await runK0sCommand(host, ["kubectl", "get", "persistentvolumes", "-o", "json"]);
  if (result.exitCode !== 0) return fail("kubernetes", `${failure}: ${describeK0sFailure(result)}`);
  const parsed = listSchema.safeParse(parseJson(result.stdout));
  if (!parsed.success) return fail("kubernetes", `${failure}: unexpected output from kubectl`);
  return ok(
    parsed.data.items.flatMap(({ spec }) => {
      const volume = parseVolumeDirectory((spec.local ?? spec.hostPath)?.path ?? "");
      if (volume === undefined || !volume.path.startsWith(`${directory}/`)) return [];
      const expressions = spec.nodeAffinity?.required.nodeSelectorTerms.flatMap((term) => term.matchExpressions) ?? [];
      return { ...volume, nodes: expressions.flatMap(({ values }) => values) };
    }),
  );
}
