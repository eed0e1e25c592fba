/** Turns a cluster file into a list of nodes, for the commands that accept one in place of the other. */
import type { ClusterFile, ClusterHub, ClusterMachine } from "../../config/cluster/model.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import type { ClusterRecord } from "../store/cluster-record.ts";
import type { PinnedNode } from "../store/pins.ts";
import { type IdentityStatus, findWrongMachines } from "./identity.ts";
import { IDENTITY_TIMEOUT_MS, type NodeStatusResult, queryNodeStatuses } from "./query-nodes.ts";

/** Fails if one of these nodes is not the machine that the cluster file means. Call it before acting on any of them. */
export type IdentityCheck = (
  nodes: readonly { readonly address: string; readonly node: IdentityStatus }[],
) => Result<void, AppError>;

export const listRespondingNodes = (results: readonly NodeStatusResult[]): Parameters<IdentityCheck>[0] =>
  results.flatMap(({ pinned, status }) =>
    pinned && status.ok ? { address: pinned.address, node: status.value.node } : [],
  );

export interface ClusterFileNodes {
  readonly path: string;
  readonly cluster: ClusterFile;
  readonly clusterName: string;
  readonly hub: ClusterHub | undefined;
  readonly record: ClusterRecord;
  /** The machines in the file's order. `pinned` is undefined if the machine is not in the local node list. */
  readonly machines: readonly { readonly machine: ClusterMachine; readonly pinned: PinnedNode | undefined }[];
  readonly checkIdentities: IdentityCheck;
}

interface SelectionOptions {
  /** Also selects known nodes at addresses that are new in the file. Reach them through `withUnsavedPins`. */
  readonly followsFileAddresses?: boolean;
}

export async function readClusterFileNodes(
  context: CctlContext,
  path: string,
  { followsFileAddresses = false }: SelectionOptions = {},
): Promise<Result<ClusterFileNodes, AppError>> {
  // The parser is imported on demand, because loading it takes longer than a `cctl status` without a file.
  const { readClusterFile } = await import("./cluster-file.ts");
  const cluster = await readClusterFile(context, path, "nodes in service");
  if (!cluster.ok) return cluster;
  const { findClusterPins } = await import("./cluster-pins.ts");
  const found = await findClusterPins(context, cluster.value);
  if (!found.ok) return found;
  const { record } = found.value;
  const { name, hub } = cluster.value;
  const { fallBackToLanPins, followFileAddresses } = await import("./moved-machines.ts");
  let { machines } = found.value;
  if (hub !== undefined) machines = await fallBackToLanPins(context, found.value);
  else if (followsFileAddresses) machines = await followFileAddresses(context, found.value);
  const expected = { name, hubNetwork: hub?.network, otherRecords: record.listOthers() };
  return ok({
    path,
    cluster: cluster.value,
    clusterName: name,
    hub,
    record: record.get(),
    machines: machines.map(({ machine, pin }) => ({ machine, pinned: pin })),
    checkIdentities(nodes) {
      const statuses = new Map(nodes.map(({ address, node }) => [address, node]));
      const responding = machines.flatMap(({ machine, pin }) => {
        const status = pin && statuses.get(pin.address);
        return pin && status ? { machine, pin, status } : [];
      });
      const [first, ...others] = findWrongMachines(expected, responding).values();
      return first === undefined ? ok(undefined) : err({ ...first, details: others.map(({ message }) => message) });
    },
  });
}

export const notEnrolledError = (names: readonly string[], path: string): AppError =>
  appError("not-enrolled", `${names.join(", ")} ${names.length === 1 ? "is" : "are"} not enrolled yet`, {
    hint: `cctl cluster apply -f ${path}`,
  });

export interface SelectedNodes {
  /** The operands, or the addresses of the cluster file's enrolled machines. */
  readonly nodes: readonly string[];
  readonly file?: ClusterFileNodes;
  /** The pins of those machines. Absent without a cluster file. */
  readonly pins?: readonly PinnedNode[];
  /** Absent without a cluster file. */
  readonly checkIdentities?: IdentityCheck;
  /** The cluster file's other machines. Absent if there are none. */
  readonly notEnrolled?: { readonly names: readonly string[]; readonly path: string };
}

/** Returns the nodes that `--file` or the operands select. A single operand may also be a cluster file. */
export async function selectNodes(
  context: CctlContext,
  { positionals, flags }: Pick<ParsedArguments, "positionals" | "flags">,
  options: SelectionOptions = {},
): Promise<Result<SelectedNodes, AppError>> {
  const path = flags.get("file") ?? (await findClusterFileOperand(context, positionals));
  if (path === undefined) return ok({ nodes: positionals });
  if (positionals.length > (flags.has("file") ? 0 : 1))
    return fail("usage", `give either the cluster file ${path} or a list of nodes, not both`);
  const read = await readClusterFileNodes(context, path, options);
  if (!read.ok) return read;
  const { machines, checkIdentities } = read.value;
  const names = machines.flatMap(({ machine, pinned }) => (pinned === undefined ? machine.name : []));
  return ok({
    nodes: machines.flatMap(({ pinned }) => pinned?.address ?? []),
    file: read.value,
    pins: machines.flatMap(({ pinned }) => pinned ?? []),
    checkIdentities,
    ...(names.length > 0 && { notEnrolled: { names, path } }),
  });
}

/** Queries a cluster file's machines and checks those that respond, for a command that does not start with a status. */
export async function requireRightMachines(
  context: CctlContext,
  { nodes, checkIdentities }: SelectedNodes,
): Promise<Result<void, AppError>> {
  if (checkIdentities === undefined || nodes.length === 0) return ok(undefined);
  const results = await queryNodeStatuses(context, { names: nodes, withinMs: IDENTITY_TIMEOUT_MS });
  return results.ok ? checkIdentities(listRespondingNodes(results.value)) : results;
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
