/** The overview: the faults of each site, and then one line per site that opens to show its nodes. */
import type { OverviewNodeRow, OverviewSite, UiOverview } from "../model.ts";
import { FaultList, SiteFaults } from "./faults.tsx";
import { NodeTable } from "./nodes.tsx";
import { StatusIndicator, StyledText } from "./text.tsx";

/** With more sites than this, all start closed. */
const MAX_OPEN_SITES = 3;

export function SiteOverview({ overview: { sites, nodes, faults } }: { overview: UiOverview }) {
  const byAddress = new Map(nodes.map((node) => [node.address, node]));
  const nodesOf = ({ addresses }: OverviewSite): readonly OverviewNodeRow[] =>
    addresses.flatMap((address) => byAddress.get(address) ?? []);
  return (
    <>
      {sites.map((site) => (
        <SiteFaults key={site.key} site={site} nodes={nodesOf(site)} />
      ))}
      <FaultList faults={faults.map((fault) => ({ fault }))} />
      <section class="sites" aria-label="Clusters">
        {sites.map((site) => (
          <details key={site.key} open={sites.length <= MAX_OPEN_SITES}>
            <SiteSummary site={site} />
            <NodeTable nodes={nodesOf(site)} label={`Nodes of ${site.name}`} />
          </details>
        ))}
      </section>
    </>
  );
}

const SiteSummary = ({ site: { name, state, addresses, releases, backupAge } }: { site: OverviewSite }) => (
  <summary>
    <span class="strong">{name}</span>
    <StatusIndicator standing={state} />
    <span class="quiet">
      {addresses.length === 1 ? "1 node" : `${addresses.length} nodes`}
      {releases && `, v${releases}`}
    </span>
    <span>
      <span class="quiet">last backup </span>
      <StyledText line={backupAge} />
    </span>
  </summary>
);
