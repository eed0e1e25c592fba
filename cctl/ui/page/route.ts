/** Routes the page by URL fragment: `#/ADDRESS/TAB` shows a node, and anything else shows the overview. */
import type { NodeRow, Tab } from "../model.ts";

export const TABS: Readonly<Record<Tab, string>> = {
  status: "Status",
  storage: "Storage",
  network: "Network",
  configuration: "Configuration",
  operations: "Operations",
  logs: "Logs",
  events: "Events",
  apply: "Apply",
};

export const linkTo = ({ address }: NodeRow, tab: Tab = "status"): string => `#/${encodeURIComponent(address)}/${tab}`;

export function placeOf(hash: string, nodes: readonly NodeRow[]): { node: NodeRow; tab: Tab } | undefined {
  const tabs = Object.keys(TABS) as Tab[];
  return nodes.flatMap((node) => tabs.filter((tab) => linkTo(node, tab) === hash).map((tab) => ({ node, tab })))[0];
}
