/**
 * Prints what to change in the cluster file after a command has edited nodes that the file manages. It compares their
 * documents before and after the command, so the lines are also right if the command changed only some of the nodes.
 */
import { stringify } from "yaml";
import { type ClusterFileEdits, planClusterFileEdits } from "../../config/cluster/edits.ts";
import { readTree, toPlainValue } from "../../config/cluster/tree.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { CctlCommand, CctlContext, DocumentData } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { type ManagedNode, findManagedNodes } from "../store/managed-nodes.ts";
import { listCurrentPinnedNodes } from "../store/pins.ts";
import { mapConcurrently } from "../nodes/many-nodes.ts";
import { getWithDeadline } from "./power-off.ts";

export const withClusterFileReminder = (command: CctlCommand): CctlCommand => ({
  ...command,
  async run(context, args) {
    const nodes = args.flags.has("dry-run") ? [] : await findManagedOperands(context, command, args);
    const before = await readDocuments(context, nodes);
    const result = await command.run(context, args);
    const after = await readDocuments(context, [...before.keys()]);
    for (const [record, own] of Map.groupBy(after, ([node]) => node.record)) {
      const changes = own.map(([node, document]) => ({
        name: node.name,
        before: before.get(node) ?? document,
        after:
          result.ok && typeof command.editsDocument === "function" ? command.editsDocument(document, args) : document,
      }));
      const machines = new Map(Object.entries(record.machines).map(([name, { meshAddress }]) => [name, meshAddress]));
      const text = formatEdits(planClusterFileEdits(changes, machines));
      if (text !== "") (context.output === "text" ? context.io.out : context.io.err)(text);
    }
    return result;
  },
});

/** The command itself reports an operand that is not a known node. */
async function findManagedOperands(
  context: CctlContext,
  { operands }: CctlCommand,
  { positionals }: ParsedArguments,
): Promise<readonly ManagedNode[]> {
  const known = await context.store.nodes();
  if (!known.ok) return [];
  const names = /ADDR…|PEER/.test(operands) ? positionals : positionals.slice(0, 1);
  const resolved = await Promise.all(names.map((name) => context.store.resolve(name)));
  const named = resolved.flatMap((node) => (node.ok ? (node.value.pinned ?? []) : []));
  const managed = await findManagedNodes(context, names.length === 0 ? listCurrentPinnedNodes(known.value) : named);
  if (managed.ok) return managed.value;
  const reason = escapeControlChars(formatError(managed.error), "line-feeds");
  context.io.err(`cctl: warning: failed to check whether a cluster file manages these nodes: ${reason}\n`);
  return [];
}

/** Leaves out the nodes that do not respond or have no document. */
async function readDocuments(
  context: CctlContext,
  nodes: readonly ManagedNode[],
): Promise<ReadonlyMap<ManagedNode, DocumentData>> {
  const documents = await mapConcurrently(nodes, async (node) => {
    const response = await getWithDeadline(context, node.pin.address, "/v1/config");
    const tree = response.ok ? readTree(response.value.json.document) : undefined;
    return tree?.kind === "map" ? [[node, toPlainValue(tree) as DocumentData] as const] : [];
  });
  return new Map(documents.flat());
}

function formatEdits({ blocks, removals }: ClusterFileEdits): string {
  if (blocks.length + removals.length === 0) return "";
  const toLine = (value: unknown): string =>
    stringify(value, { collectionStyle: "flow", lineWidth: 0, version: "1.1" }).trim();
  const lines = blocks.flatMap((block) => Object.entries(block).map(([key, value]) => `  ${key}: ${toLine(value)}`));
  return [
    "A cluster file manages this cluster. Edit it too, or the next `cctl cluster apply` undoes or refuses this change.",
    ...(lines.length === 0 ? [] : ["Merge this into the file, in place of any value that it has for these fields:"]),
    ...lines,
    ...(lines.some((line) => line.includes("<secret:")) ? ["Replace each <secret:…> with the real value."] : []),
    ...removals.map(({ field, machines }) => `Remove ${field} from the file for ${machines.join(", ")}.`),
  ]
    .map((line) => `${escapeControlChars(line)}\n`)
    .join("");
}
