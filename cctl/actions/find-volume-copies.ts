/** Looks up the copies of volumes whose machine cannot report them itself. Nothing is restored. */
import type { NodeAnswer } from "../../api/wire.ts";
import type { CctlContext } from "../cli/context.ts";
import type { StrandedVolume } from "../output/stranded-volumes.ts";
import type { NodeClient } from "../client/client.ts";
import { type VolumeDataOptions, sendWithPasswords } from "./volume-restore.ts";

export interface CopyLookup {
  /** The controllers that stay. The first one that backs up volumes searches its own backup destination. */
  readonly controllers: readonly { readonly client: NodeClient; readonly status: NodeAnswer }[];
  readonly readKey: VolumeDataOptions["readKey"];
}

/** A copy stays `unknown` if the lookup fails, because a backup destination that is down must not block a recovery. */
export async function findVolumeCopies(
  context: CctlContext,
  { controllers, readKey }: CopyLookup,
  volumes: readonly StrandedVolume[],
): Promise<readonly StrandedVolume[]> {
  const unknown = volumes.filter(({ copy }) => copy === "unknown");
  const paths = unknown.flatMap(({ path }) => path ?? []);
  const reader = controllers.find(({ status }) => status.volumeBackup?.schedule !== undefined);
  if (paths.length === 0 || reader?.status.cluster === undefined) return volumes;
  const { cluster, clusterID: clusterId } = reader.status;
  const nodes = [...new Set(unknown.map(({ node }) => node))];
  const scope = { cluster, clusterId, nodes, otherNodes: [], volumes: paths };
  const planned = await sendWithPasswords(context, { mode: "all", readKey }, (passwords) =>
    reader.client.post("/v1/volume-restore/plan", { scope, mode: "all", passwords }),
  );
  if (!planned.ok) return volumes;
  return volumes.map((volume): StrandedVolume => {
    const item = unknown.includes(volume)
      ? planned.value.json.items.find(({ path }) => path === volume.path)
      : undefined;
    if (item?.snapshot !== undefined) return { ...volume, copy: { at: item.snapshot.at } };
    return item?.action === "no-copy" || item?.action === "empty" ? { ...volume, copy: "not-found" } : volume;
  });
}
