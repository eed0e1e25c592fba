import type { NodeAnswer } from "../../api/wire.ts";

export const shortenClusterId = (id: string): string => id.slice(0, 8);

/** Formats the cluster of these nodes, such as `shop (ID 3f2a9c1e)`. The caller escapes it. */
export function formatClusterLabel(name: string, nodes: readonly Pick<NodeAnswer, "clusterID">[]): string {
  const id = nodes.find(({ clusterID }) => clusterID !== undefined)?.clusterID;
  return id === undefined ? name : `${name} (ID ${shortenClusterId(id)})`;
}
