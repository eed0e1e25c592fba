/** Lists each fault with a hint on how to fix it. */
import type { FaultWithHint, OverviewNodeRow } from "../model.ts";
import { nodeTabHref } from "./route.ts";
import { StyledText } from "./text.tsx";

export function FaultList({
  nodes,
  others = [],
}: {
  nodes: readonly OverviewNodeRow[];
  others?: readonly FaultWithHint[];
}) {
  const all = [
    ...others.map((fault) => ({ fault, node: undefined })),
    ...nodes.flatMap((node) => node.faults.map((fault) => ({ fault, node }))),
  ];
  if (all.length === 0) return null;
  return (
    <ul class="faults" aria-label="Faults">
      {all.map(({ fault, node }) => (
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
