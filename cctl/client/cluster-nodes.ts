/** Turns a cluster file into a list of nodes, for the commands that accept one in place of the other. */
import type { ClusterMachine } from "../../config/cluster/model.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import type { PinnedNode } from "../store/pins.ts";

export interface ClusterFileNodes {
  readonly clusterName: string;
  /** The machines in the file's order. `pinned` is undefined if the machine is not in the local node list. */
  readonly machines: readonly { readonly machine: ClusterMachine; readonly pinned: PinnedNode | undefined }[];
}

export async function readClusterFileNodes(
  context: CctlContext,
  path: string,
): Promise<Result<ClusterFileNodes, AppError>> {
  // The parser is imported on demand, because loading it takes longer than a `cctl status` without a file.
  const { findPinnedMachine, readClusterFile } = await import("./cluster-file.ts");
  const cluster = await readClusterFile(context, path, "nodes in service");
  if (!cluster.ok) return cluster;
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  const machines = cluster.value.machines.map((machine) => ({
    machine,
    pinned: findPinnedMachine(pins.value, machine),
  }));
  return ok({ clusterName: cluster.value.name, machines });
}

export const notEnrolledError = (names: readonly string[], path: string): AppError =>
  appError("not-enrolled", `${names.join(", ")} ${names.length === 1 ? "is" : "are"} not enrolled yet`, {
    hint: `cctl cluster apply -f ${path}`,
  });

export interface SelectedNodes {
  /** The operands, or the addresses of the cluster file's enrolled machines. */
  readonly nodes: readonly string[];
  /** The cluster file's other machines. Absent if there are none. */
  readonly notEnrolled?: { readonly names: readonly string[]; readonly path: string };
}

/** Returns the nodes that `--file` or the operands select. A single operand may also be a cluster file. */
export async function selectNodes(
  context: CctlContext,
  { positionals, flags }: Pick<ParsedArguments, "positionals" | "flags">,
): Promise<Result<SelectedNodes, AppError>> {
  const path = flags.get("file") ?? (await findClusterFileOperand(context, positionals));
  if (path === undefined) return ok({ nodes: positionals });
  if (positionals.length > (flags.has("file") ? 0 : 1))
    return fail("usage", `give either the cluster file ${path} or a list of nodes, not both`);
  const read = await readClusterFileNodes(context, path);
  if (!read.ok) return read;
  const { machines } = read.value;
  const names = machines.flatMap(({ machine, pinned }) => (pinned === undefined ? machine.name : []));
  return ok({
    nodes: machines.flatMap(({ pinned }) => pinned?.address ?? []),
    ...(names.length > 0 && { notEnrolled: { names, path } }),
  });
}

export const hasYamlExtension = (operand: string): boolean => /\.ya?ml$/.test(operand);

/** A known node whose name happens to end in `.yaml` remains a node. */
async function findClusterFileOperand(context: CctlContext, operands: readonly string[]): Promise<string | undefined> {
  for (const operand of operands.filter(hasYamlExtension)) {
    const node = await context.store.resolve(operand);
    if (!node.ok || node.value.pinned === undefined) return operand;
  }
  return undefined;
}
