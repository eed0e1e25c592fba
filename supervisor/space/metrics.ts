/** Lists the gauges about disk space and the kubelet's pressure conditions. */
import type { FilesystemSpace } from "../../api/space.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { PRESSURE_CONDITIONS } from "../../k0s/membership/parse.ts";
import type { Gauge, Sample } from "../../lib/core/prometheus.ts";

export function listSpaceGauges({ storage, kubernetes }: Pick<NodeAnswer, "storage" | "kubernetes">): readonly Gauge[] {
  const byMount = (pick: (space: FilesystemSpace) => number | undefined): readonly Sample[] =>
    (storage.space ?? []).flatMap((space): readonly Sample[] => {
      const value = pick(space);
      return value === undefined ? [] : [[{ mount: space.path }, value]];
    });
  const { nodeReady, nodePressure = [] } = kubernetes ?? {};
  const knownConditions = nodeReady === true ? PRESSURE_CONDITIONS : nodePressure;
  return [
    ["corium_mount_inodes", "Number of inodes of the filesystem.", byMount(({ inodes }) => inodes)],
    ["corium_mount_inodes_free", "Number of free inodes.", byMount(({ freeInodes }) => freeInodes)],
    [
      "corium_mount_low",
      "1 if the filesystem is low on space or inodes, or full.",
      byMount(({ state }) => Number(state !== "ok")),
    ],
    [
      "corium_mount_full",
      "1 if the filesystem is out of space or inodes.",
      byMount(({ state }) => Number(state === "full")),
    ],
    [
      "corium_mount_reserve_bytes",
      "Space held for the datastore; 0 while it is released.",
      byMount(({ reserve }) => reserve?.heldBytes),
    ],
    [
      "corium_node_pressure",
      "1 if the kubelet reports the pressure condition.",
      knownConditions.map((condition) => [{ condition }, Number(nodePressure.includes(condition))]),
    ],
  ];
}
