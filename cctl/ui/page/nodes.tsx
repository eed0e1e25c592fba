/** The table of a site, with one row per node. */
import type { OverviewNodeRow } from "../model.ts";
import { nodeTabHref } from "./route.ts";
import { StatusIndicator, StyledText } from "./text.tsx";

const COLUMNS = [
  ["role", "role"],
  ["release", "release"],
  ["kubernetes", "k0s"],
  ["load", "load"],
  ["sharedAddress", "virtual IP"],
  ["up", "uptime"],
] as const;

export function NodeTable({ nodes, label }: { nodes: readonly OverviewNodeRow[]; label: string }) {
  const columns = COLUMNS.filter(([key]) => nodes.some(({ facts }) => facts?.[key]));
  return (
    <table class="nodes" aria-label={label}>
      <thead>
        <tr>
          {["node", "state", "configuration", ...columns.map(([, title]) => title)].map((title) => (
            <th scope="col">{title}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {nodes.map((node) => (
          <Row key={node.address} node={node} columns={columns} />
        ))}
      </tbody>
    </table>
  );
}

function Row({ node, columns }: { node: OverviewNodeRow; columns: readonly (typeof COLUMNS)[number][] }) {
  const { facts } = node;
  return (
    <tr>
      <th scope="row">
        <a href={nodeTabHref(node)}>{node.name}</a>
        {node.name !== node.address && <small>{node.address}</small>}
      </th>
      <td>
        <StatusIndicator standing={node.state} />
      </td>
      {facts === undefined ? (
        <td class="reason" colSpan={columns.length + 1}>
          <StyledText line={node.faults[0]?.what ?? []} />
        </td>
      ) : (
        <>
          <td data-title="configuration">
            <StatusIndicator standing={facts.config} />
          </td>
          {columns.map(([key, title]) => (
            <td data-title={title}>
              {facts[key] || null}
              {key === "release" && facts.update !== undefined && <small>{facts.update} is available</small>}
            </td>
          ))}
        </>
      )}
    </tr>
  );
}
