/** Lists each fault with a hint on how to fix it. */
import type { FaultWithHint, OverviewNodeRow, OverviewSite } from "../model.ts";
import { nodeTabHref } from "./route.ts";
import { StatusIndicator, StyledText } from "./text.tsx";

interface ListedFault {
  readonly fault: FaultWithHint;
  readonly node?: OverviewNodeRow;
}

export const listFaults = (nodes: readonly OverviewNodeRow[]): readonly ListedFault[] =>
  nodes.flatMap((node) => node.faults.map((fault) => ({ fault, node })));

/** Shows a site's first fault and folds the others, so that one site cannot push the next off the screen. */
export function SiteFaults({ site, nodes }: { site: OverviewSite; nodes: readonly OverviewNodeRow[] }) {
  const [first, ...more] = listFaults(nodes);
  if (first === undefined) return null;
  return (
    <section class={`site-faults is-${site.state.tone}`} aria-label={`Faults of ${site.name}`}>
      <div class="title">
        <h2>{site.name}</h2>
        <StatusIndicator standing={site.state} />
      </div>
      <FaultList faults={[first]} />
      {more.length > 0 && (
        <details>
          <summary>{more.length === 1 ? "1 more fault" : `${more.length} more faults`}</summary>
          <FaultList faults={more} />
        </details>
      )}
    </section>
  );
}

export function FaultList({ faults }: { faults: readonly ListedFault[] }) {
  if (faults.length === 0) return null;
  return (
    <ul class="faults" aria-label="Faults">
      {faults.map(({ fault, node }) => (
        <li key={`${node?.address} ${fault.subject}`}>
          <p class="strong">
            {node === undefined ? (
              fault.subject
            ) : (
              <a href={nodeTabHref(node, fault.tab)}>{`${node.name}: ${fault.subject}`}</a>
            )}
          </p>
          <p>
            <StyledText line={fault.what} />
          </p>
          <p class="cure">
            <StyledText line={fault.hint} />
          </p>
        </li>
      ))}
    </ul>
  );
}
