/** Commands that list, rename and forget the nodes in the local cctl store. They never change a node. */
import { describeHealth } from "../../api/messages/health.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import {
  LOCAL_NODE_NAME_RULE,
  NO_KNOWN_NODES_ERROR,
  type PinnedNode,
  listCurrentPinnedNodes,
  isValidLocalNodeName,
  formatNodeNameAndAddress,
  unknownNodeError,
} from "../store/pins.ts";
import { escapeControlChars, formatAlignedTable } from "../output/printable.ts";
import { LIST_DEADLINE, type NodeStatusResult, queryNodeStatuses } from "../nodes/query-nodes.ts";
import { formatBackupAge } from "../output/backup.ts";
import { summarizeImage } from "../output/image-age.ts";
import { identifyAndRememberSites, indexStatuses } from "../sites/identify.ts";
import type { SiteMember } from "../sites/model.ts";
import { findLastBackupMs, groupBySite, hasOnlyLocalBackups, rankNodeTrouble } from "../sites/select.ts";
import { withNodeListReadOnce } from "../store/store.ts";

export const knownNodeCommands: readonly CctlCommand[] = [
  {
    words: ["nodes"],
    operands: "",
    summary: "List the known nodes by cluster, with faults first",
    example: "cctl nodes --offline",
    flags: [{ name: "offline", help: "Show names, addresses and fingerprints without contacting the nodes" }],
    run: (context, args) =>
      args.flags.has("offline") ? listPins(context) : list({ ...context, store: withNodeListReadOnce(context.store) }),
  },
  {
    words: ["rename"],
    operands: "ADDR NAME",
    summary: "Change a node's local name (its host name is not changed)",
    example: "cctl rename 10.0.0.5 node1",
    flags: [],
    run: rename,
  },
  {
    words: ["forget"],
    operands: "ADDR",
    summary: "Remove a node from the local list (the node is not changed)",
    example: "cctl forget node1",
    flags: [],
    run: forget,
  },
];

async function listPins(context: CctlContext): Promise<Result<number, AppError>> {
  const known = await context.store.nodes();
  if (!known.ok) return known;
  const nodes = listCurrentPinnedNodes(known.value);
  const rows = nodes.map(({ name = "-", address, fingerprint }) => [name, address, fingerprint]);
  return printNodeTable(context, nodes, ["NAME", "ADDRESS", "FINGERPRINT"], rows);
}

async function list(context: CctlContext): Promise<Result<number, AppError>> {
  const results = await queryNodeStatuses(context, LIST_DEADLINE);
  if (!results.ok) return results;
  if (context.io.signal.aborted) return fail("interrupted", "interrupted");
  const sites = await identifyAndRememberSites(context, indexStatuses(results.value));
  const members = results.value.map((result) => ({
    ...result,
    site: sites.get(result.pinned?.address ?? ""),
    node: result.status.ok ? result.status.value.node : undefined,
  }));
  const nodes = members.map(({ pinned, site, status }) => ({
    ...pinned,
    ...(site && { cluster: site.name }),
    ...(status.ok ? { status: status.value.node } : { error: status.error }),
  }));
  const rows = groupBySite(members, rankNodeTrouble).flatMap((group) => {
    const backupAge = formatBackupAge(findLastBackupMs(group), context.clock.nowMs(), hasOnlyLocalBackups(group));
    return group.map((member) => rowOf(member, backupAge));
  });
  const headers = ["NAME", "ADDRESS", "ROLE", "CLUSTER", "PHASE", "RELEASE", "IMAGE", "CONFIG", "BACKUP", "HEALTH"];
  const shown = printNodeTable(context, nodes, headers, rows);
  for (const { status } of context.output === "text" ? results.value : []) {
    if (!status.ok) context.io.err(`cctl: ${escapeControlChars(status.error.message, "line-feeds")}\n`);
  }
  return shown;
}

/**
 * Labels for the HEALTH column of a node without a status, keyed by error code. The full message is printed after the
 * table.
 */
const HEALTH_LABEL_BY_ERROR: ReadonlyMap<string, string> = new Map([
  ["unreachable", "unreachable"],
  ["not-authorised", "not-authorised"],
  ["wrong-peer", "other-fingerprint"],
  ["locked", "locked"],
]);

function rowOf({ pinned, status, site, node }: NodeStatusResult & SiteMember, backupAge: string): readonly string[] {
  const health = status.ok ? describeHealth(status.value.node) : HEALTH_LABEL_BY_ERROR.get(status.error.code);
  const identity = [pinned?.name, pinned?.address, node?.role, site?.name];
  const release = [node?.os.booted.version, node && summarizeImage(node)];
  const state = [node?.phase, ...release, node?.config.state, backupAge, health ?? "unknown"];
  return [...identity, ...state].map((cell) => cell ?? "-");
}

function printNodeTable(
  context: CctlContext,
  nodes: readonly object[],
  headers: readonly string[],
  rows: readonly (readonly string[])[],
): Result<number, AppError> {
  if (context.output !== "text") printJsonOrYaml(context, { nodes });
  else if (rows.length > 0) context.io.out(formatAlignedTable(headers, rows));
  else context.io.err(`${NO_KNOWN_NODES_ERROR.message}; ${NO_KNOWN_NODES_ERROR.hint}\n`);
  return ok(cctlExitCodes.done);
}

async function findPinnedNode({ store }: CctlContext, text: string): Promise<Result<PinnedNode, AppError>> {
  const target = await store.resolve(text);
  if (!target.ok) return target;
  if (target.value.pinned !== undefined) return ok(target.value.pinned);
  const known = await store.nodes();
  return known.ok
    ? err(
        unknownNodeError(
          known.value,
          text,
          `'${text}' is not in the local node list`,
          "run `cctl nodes` to list the known nodes",
        ),
      )
    : known;
}

async function rename(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const [text = "", name = ""] = args.positionals;
  if (!isValidLocalNodeName(name)) {
    return fail("usage", `invalid node name '${name}': expected ${LOCAL_NODE_NAME_RULE}`);
  }
  const node = await findPinnedNode(context, text);
  if (!node.ok) return node;
  const { address, fingerprint } = node.value;
  const renamed = await context.store.rename(address, name, context.clock);
  if (!renamed.ok) return renamed;
  if (context.output !== "text") printJsonOrYaml(context, { address, fingerprint, name });
  else context.io.out(`renamed ${escapeControlChars(formatNodeNameAndAddress(node.value))} to ${name}\n`);
  return ok(cctlExitCodes.done);
}

async function forget(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const [text = ""] = args.positionals;
  const node = await findPinnedNode(context, text);
  if (!node.ok) return node;
  const forgotten = await context.store.forget(text, context.clock);
  if (!forgotten.ok) return forgotten;
  const { address, name, fingerprint } = node.value;
  if (context.output !== "text") {
    printJsonOrYaml(context, { address, fingerprint, name });
    return ok(cctlExitCodes.done);
  }
  const nameFlag = name !== undefined && isValidLocalNodeName(name) ? ` --name ${name}` : "";
  // The undo command includes the fingerprint, so the operator does not need the node's console again.
  const undoCommand = `cctl trust ${address} --fingerprint ${fingerprint}${nameFlag}`;
  context.io.out(
    `removed ${escapeControlChars(formatNodeNameAndAddress(node.value))} from the local node list\nTo undo: ${escapeControlChars(undoCommand)}\n`,
  );
  return ok(cctlExitCodes.done);
}
