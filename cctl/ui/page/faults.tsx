/** Lists each fault with a hint on how to fix it. */
import type { Fault, NodeRow } from "../model.ts";
import { linkTo } from "./route.ts";
import { Text } from "./text.tsx";

export function Faults({ nodes, others = [] }: { nodes: readonly NodeRow[]; others?: readonly Fault[] }) {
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
              <a href={linkTo(node, fault.tab)}>{`${node.name}: ${fault.subject}`}</a>
            )}
          </p>
          <p>
            <Text line={fault.what} />
          </p>
          <p class="cure">
            <Text line={fault.cure} />
          </p>
        </li>
      ))}
    </ul>
  );
}
