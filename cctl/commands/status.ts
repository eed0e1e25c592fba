/** Implements `cctl status` for one, several or all known nodes, either once or repeatedly with `--watch`. */
import type { NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { printRefusalUnlessText, printResponse } from "../shell/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes, clusterFileFlag } from "../cli/context.ts";
import { NO_KNOWN_NODES_ERROR } from "../store/pins.ts";
import { withUnsavedPins } from "../store/store.ts";
import { escapeControlChars } from "../output/printable.ts";
import { type SelectedNodes, listRespondingNodes, notEnrolledError, selectNodes } from "../nodes/cluster-nodes.ts";
import { type NodeStatusResult, type StatusQueryOptions, queryNodeStatuses } from "../nodes/query-nodes.ts";
import {
  formatStatusUnavailable,
  describeControllerMismatches,
  isHealthyAndInSync,
  formatNodeStatus,
} from "../output/status.ts";
import { formatClusterStatus } from "../output/cluster-status.ts";
import { warnIfRecoveryKeyNotStored } from "./encryption/check-stored-key.ts";
import { showHardwareReport } from "./hardware.ts";
import { showNetworkReport } from "./network.ts";

const watchIntervalMs = 2_000;
const ONE_NODE_VIEWS = ["hardware", "network", "document"] as const;

export const statusCommand: CctlCommand = {
  words: ["status"],
  operands: "[ADDR…]",
  summary: "Show the role, health and activity of nodes (default: all)",
  example: "cctl status node1 --watch",
  flags: [
    clusterFileFlag,
    { name: "check", help: "Exit 5 unless all nodes are healthy, in-sync, consistent and as in the file" },
    { name: "watch", short: "w", help: "Refresh every 2 seconds" },
    { name: "hardware", help: "Show one node's hardware, and missing drivers and firmware" },
    { name: "network", help: "Show one node's interfaces, and check its gateway, DNS, time and endpoint" },
    { name: "document", help: "Print one node's running document, with its secrets hidden" },
  ],
  async run(given, args) {
    const view = ONE_NODE_VIEWS.find((name) => args.flags.has(name));
    if (view !== undefined) return showOneNodeView(given, args, view);
    const selected = await selectNodes(given, args, { followsFileAddresses: true });
    if (!selected.ok) return selected;
    const context = { ...given, store: withUnsavedPins(given.store, selected.value.pins ?? []) };
    return args.flags.has("watch") ? watch(context, selected.value) : showOnce(context, selected.value, args);
  },
};

async function showOneNodeView(
  context: CctlContext,
  args: ParsedArguments,
  view: (typeof ONE_NODE_VIEWS)[number],
): Promise<Result<number, AppError>> {
  const hint = {
    hardware: "run `cctl status NODE --hardware`",
    network: "run `cctl status NODE --network`",
    document: "run `cctl status NODE --document`",
  }[view];
  const conflict = ["file", "check", "watch", ...ONE_NODE_VIEWS].find((name) => name !== view && args.flags.has(name));
  if (conflict !== undefined) return fail("usage", `--${view} cannot be combined with --${conflict}`, { hint });
  if (args.positionals.length !== 1) return fail("usage", `--${view} needs exactly one node`, { hint });
  if (view === "hardware") return showHardwareReport(context, args);
  if (view === "network") return showNetworkReport(context, args);
  // The document parser is imported on demand, because loading it takes longer than a plain status.
  return (await import("./running-document.ts")).showRunningDocument(context, args);
}

/** Queries the selected nodes, and adds a failed result for each machine of a cluster file that is not enrolled. */
async function querySelectedNodes(
  context: CctlContext,
  { nodes, notEnrolled, checkIdentities }: SelectedNodes,
  options: Omit<StatusQueryOptions, "names">,
): ReturnType<typeof queryNodeStatuses> {
  if (checkIdentities === undefined) return queryNodeStatuses(context, { ...options, names: nodes });
  const missing =
    notEnrolled?.names.map((name) => ({ name, status: err(notEnrolledError([name], notEnrolled.path)) })) ?? [];
  const onSighting = (nodeResult: NodeStatusResult, at: number): void => {
    // The status of a wrong machine is not shown as if it were the right one.
    const own = checkIdentities(listRespondingNodes([nodeResult]));
    options.onSighting?.(own.ok ? nodeResult : { ...nodeResult, status: own }, at, nodes.length + missing.length);
  };
  // An empty list of names would select every known node.
  const results =
    nodes.length === 0 ? ok([]) : await queryNodeStatuses(context, { ...options, names: nodes, onSighting });
  if (!results.ok) return results;
  for (const [at, nodeResult] of missing.entries()) onSighting(nodeResult, nodes.length + at);
  const checked = checkIdentities(listRespondingNodes(results.value));
  return checked.ok ? ok([...results.value, ...missing]) : checked;
}

async function showOnce(
  context: CctlContext,
  selected: SelectedNodes,
  args: ParsedArguments,
): Promise<Result<number, AppError>> {
  const results = await querySelectedNodes(context, selected, { onSighting: createStatusPrinter(context, selected) });
  if (!results.ok) return results;
  if (context.io.signal.aborted) return fail("interrupted", "interrupted");
  if (results.value.length === 0) return err(NO_KNOWN_NODES_ERROR);
  const differences = showDifferences(context, results.value);
  const matchesFile =
    selected.file === undefined ||
    (await (await import("../documents/report.ts")).showFileDifferences(context, selected.file, results.value));
  for (const nodeResult of results.value) await warnIfRecoveryKeyNotStored(context, nodeResult);
  const failure = summarizeFailures(context, results.value);
  if (failure !== undefined) return err(failure);
  const isGood =
    !args.flags.has("check") ||
    (matchesFile && differences.length === 0 && reachableNodes(results.value).every(isHealthyAndInSync));
  return ok(isGood ? cctlExitCodes.done : cctlExitCodes.notWished);
}

/** Repeats the status for as long as any node responds or may become reachable again. */
async function watch(context: CctlContext, selected: SelectedNodes): Promise<Result<number, AppError>> {
  const { io, clock } = context;
  for (let round = 0; !io.signal.aborted; round += 1) {
    const results = await querySelectedNodes(context, selected, {});
    if (!results.ok) return results;
    if (io.signal.aborted) break;
    if (results.value.length === 0) return err(NO_KNOWN_NODES_ERROR);
    if (io.isTerminal) io.out("\u001b[H\u001b[2J");
    else if (round > 0 && (context.output === "text" || results.value[0]?.status.ok === true)) printSeparator(context);
    const print = createStatusPrinter(context, selected);
    for (const [at, nodeResult] of results.value.entries()) print(nodeResult, at, results.value.length);
    showDifferences(context, results.value);
    // On a terminal, each round clears the previous warnings.
    if (round === 0 || io.isTerminal)
      for (const nodeResult of results.value) await warnIfRecoveryKeyNotStored(context, nodeResult);
    const failure = summarizeFailures(context, results.value);
    if (failure !== undefined) {
      if (results.value.every(({ status }) => !status.ok && status.error.code !== "unreachable")) return err(failure);
      (context.output === "text" ? io.out : io.err)(`${escapeControlChars(failure.message)}\n`);
    }
    await clock.sleep(watchIntervalMs, io.signal);
  }
  return ok(cctlExitCodes.done);
}

/** A cluster file's text waits for the last machine, because any of them may be the holder of the virtual IP. */
function createStatusPrinter(
  context: CctlContext,
  { pins }: SelectedNodes,
): Required<StatusQueryOptions>["onSighting"] {
  const { io, output, paint } = context;
  const results: NodeStatusResult[] = [];
  return (nodeResult, at, count) => {
    results.push(nodeResult);
    // With a cluster file, the shell would print its own object in place of the only node's response.
    if (pins !== undefined && count === 1 && !nodeResult.status.ok)
      printRefusalUnlessText(context, nodeResult.status.error);
    else if (pins === undefined || output !== "text") printNodeStatus(context, nodeResult, at, count);
    else if (results.length === count && !io.signal.aborted) io.out(formatClusterStatus(results, paint));
  };
}

/**
 * Prints one node's status. If only one node was queried, its failure becomes the command's error and is not printed
 * here.
 */
function printNodeStatus(context: CctlContext, { name, status }: NodeStatusResult, at: number, count: number): void {
  const { io, output, paint } = context;
  if (io.signal.aborted) return;
  if (at > 0 && (status.ok || output === "text")) printSeparator(context);
  if (status.ok) {
    printResponse(context, status.value.answer, (node) => formatNodeStatus(node, paint, name, count > 1));
  } else if (output === "text" && count > 1) io.out(formatStatusUnavailable(name, status.error, paint));
  else if (count > 1) printRefusalUnlessText(context, status.error);
}

const printSeparator = ({ io, output }: CctlContext): void => io.out({ text: "\n", yaml: "---\n", json: "" }[output]);

const reachableNodes = (results: readonly NodeStatusResult[]): readonly NodeAnswer[] =>
  results.flatMap(({ status }) => (status.ok ? [status.value.node] : []));

/** Prints and returns the differences that appear only when the nodes are compared with each other. */
function showDifferences(context: CctlContext, results: readonly NodeStatusResult[]): readonly string[] {
  const differences = describeControllerMismatches(reachableNodes(results));
  if (context.output === "text") for (const line of differences) context.io.out(`\n${line}\n`);
  return differences;
}

/** Returns an error if any node gave no status. The first such node determines the exit status. */
function summarizeFailures({ output }: CctlContext, results: readonly NodeStatusResult[]): AppError | undefined {
  const failed = results.flatMap(({ name, status }) => (status.ok ? [] : [{ name, error: status.error }]));
  const [first] = failed;
  if (first === undefined || results.length === 1) return first?.error;
  return {
    code: first.error.code,
    message: `failed to get the status of ${failed.map(({ name }) => name).join(", ")} (${failed.length} of ${results.length} nodes)`,
    details: output === "text" ? [] : failed.flatMap(({ error }) => formatError(error).split("\n")),
  };
}
