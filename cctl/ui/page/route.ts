/** Routes the page by URL fragment: `#/ADDRESS/TAB` shows a node, and anything else shows the overview. */
import type { OverviewNodeRow, NodeTabName } from "../model.ts";

export const NODE_TAB_TITLES: Readonly<Record<NodeTabName, string>> = {
  status: "Status",
  storage: "Storage",
  volumes: "Volumes",
  network: "Network",
  configuration: "Configuration",
  operations: "Operations",
  logs: "Logs",
  events: "Events",
  apply: "Apply",
};

export const nodeTabHref = ({ address }: OverviewNodeRow, tab: NodeTabName = "status"): string =>
  `#/${encodeURIComponent(address)}/${tab}`;

export function parseUiNodeTabHash(
  hash: string,
  nodes: readonly OverviewNodeRow[],
): { node: OverviewNodeRow; tab: NodeTabName } | undefined {
  const tabs = Object.keys(NODE_TAB_TITLES) as NodeTabName[];
  return nodes.flatMap((node) =>
    tabs.filter((tab) => nodeTabHref(node, tab) === hash).map((tab) => ({ node, tab })),
  )[0];
}
