/** The page of one node, with its faults and tabs. */
import type { NodeRow, Tab } from "../model.ts";
import { Apply } from "./apply.tsx";
import { Faults } from "./faults.tsx";
import { Feed } from "./feed.tsx";
import { useFocus } from "./hooks.ts";
import { TABS, linkTo } from "./route.ts";
import { State } from "./text.tsx";
import { ViewOf } from "./view.tsx";

interface Props {
  node: NodeRow;
  tab: Tab;
  /** The number of times that Refresh was pressed. */
  refreshes: number;
}

export function NodePage({ node, tab, refreshes }: Props) {
  const tabs = (Object.keys(TABS) as Tab[]).filter((each) => each !== "apply" || node.canChange);
  return (
    <>
      <div class="title">
        <a href="#/">All nodes</a>
        <h2 tabIndex={-1} ref={useFocus<HTMLHeadingElement>()}>
          {node.name}
        </h2>
        <State standing={node.state} />
        <span class="quiet">{node.address}</span>
      </div>
      <Faults nodes={[node]} />
      <nav aria-label={node.name}>
        {tabs.map((each) => (
          <a key={each} href={linkTo(node, each)} aria-current={each === tab && "page"}>
            {TABS[each]}
          </a>
        ))}
      </nav>
      <TabContent key={tab} node={node} tab={tab} refreshes={refreshes} />
    </>
  );
}

function TabContent({ node, tab, refreshes }: Props) {
  if (tab === "apply") return <Apply node={node} />;
  if (tab === "logs" || tab === "events") return <Feed node={node.address} of={tab} />;
  return (
    <>
      <ViewOf node={node.address} view={tab} cause={node.looks} />
      {/* Listing disks makes the node read every disk, so this view reloads only on Refresh. */}
      {tab === "storage" && <ViewOf node={node.address} view="disks" cause={refreshes} />}
    </>
  );
}
