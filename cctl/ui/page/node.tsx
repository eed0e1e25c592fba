/** The page of one node, with its faults and tabs. */
import type { OverviewNodeRow, NodeTabName } from "../model.ts";
import { ApplyTab } from "./apply.tsx";
import { FaultList, listFaults } from "./faults.tsx";
import { LogFeed } from "./feed.tsx";
import { useAutoFocus } from "./hooks.ts";
import { NODE_TAB_TITLES, nodeTabHref } from "./route.ts";
import { StatusIndicator } from "./text.tsx";
import { NodeViewSections } from "./view.tsx";

interface Props {
  node: OverviewNodeRow;
  tab: NodeTabName;
  /** The number of times that Refresh was pressed. */
  refreshes: number;
}

export function NodePage({ node, tab, refreshes }: Props) {
  const tabs = (Object.keys(NODE_TAB_TITLES) as NodeTabName[]).filter((each) => each !== "apply" || node.canChange);
  return (
    <>
      <div class="title">
        <a href="#/">All nodes</a>
        <h2 tabIndex={-1} ref={useAutoFocus<HTMLHeadingElement>()}>
          {node.label}
        </h2>
        <StatusIndicator standing={node.state} />
        <span class="quiet">{node.address}</span>
      </div>
      <FaultList faults={listFaults([node])} />
      <nav aria-label={node.name}>
        {tabs.map((each) => (
          <a key={each} href={nodeTabHref(node, each)} aria-current={each === tab && "page"}>
            {NODE_TAB_TITLES[each]}
          </a>
        ))}
      </nav>
      <TabContent key={tab} node={node} tab={tab} refreshes={refreshes} />
    </>
  );
}

function TabContent({ node, tab, refreshes }: Props) {
  if (tab === "apply") return <ApplyTab node={node} />;
  if (tab === "logs" || tab === "events") return <LogFeed node={node.address} of={tab} />;
  return (
    <>
      <NodeViewSections node={node.address} view={tab} cause={node.pollCount} />
      {/* Listing disks makes the node read every disk, so this view reloads only on Refresh. */}
      {tab === "storage" && <NodeViewSections node={node.address} view="disks" cause={refreshes} />}
    </>
  );
}
