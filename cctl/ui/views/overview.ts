/** Builds the overview: one row per node, and one summary sentence for all of them. */
import type { NodeAnswer } from "../../../api/wire.ts";
import { type AppError, appError } from "../../../lib/core/app-error.ts";
import type { OperatorRole } from "../../../lib/core/operator-role.ts";
import { version } from "../../../lib/core/version.ts";
import { formatShortDuration, escapeControlChars } from "../../output/printable.ts";
import { findVersionSkewError } from "../../client/skew.ts";
import { describeControllerMismatches, isHealthyAndInSync } from "../../output/status.ts";
import type { FaultWithHint, OverviewNodeRow, UiOverview, StatusBadge } from "../model.ts";
import { faultFromFailedOperation, uiFaultFromError, listNodeFaults } from "./faults.ts";
import { uiStyledLine } from "./lines.ts";
import { type CachedNodeStatus, isFailedOrRolledBack } from "./snapshot.ts";
import { buildRunningOperationInfo } from "./running.ts";
import { type EvaluatedNode, buildOverviewSites } from "./sites.ts";

const LOADING_BADGE: StatusBadge = { word: "loading…", tone: "quiet" };

/** Builds the page's overview. `warning` is in the form that cctl prints, with its hint on a second line. */
export function buildUiOverview(
  all: readonly CachedNodeStatus[],
  role: OperatorRole | undefined,
  nowMs: number,
  warning?: string,
): UiOverview {
  const evaluated = all.map((seen) => ({ ...evaluateNode(seen, role === "admin"), site: seen.site }));
  const differing = describeControllerMismatches(evaluated.flatMap(({ node }) => node ?? []));
  const faults = differing.map((text) => splitIntoFault("cluster", text, /; (?=cctl )/));
  if (warning !== undefined)
    faults.push(splitIntoFault("certificate", warning.replace("cctl: warning: ", ""), /\n\s*hint: /));
  const nodes = evaluated.map(({ row }) => row);
  return {
    verdict: verdictOf(evaluated, differing.length > 0),
    sites: buildOverviewSites(evaluated, nowMs),
    nodes,
    faults,
    role: role ?? "no certificate",
    version,
  };
}

function splitIntoFault(subject: string, text: string, at: RegExp): FaultWithHint {
  const [what, hint] = text.trim().split(at);
  return { subject, what: uiStyledLine(what), hint: uiStyledLine(hint) };
}

function evaluateNode(seen: CachedNodeStatus, isAdmin: boolean): EvaluatedNode {
  const { address, name, selector, site, pollCount, lastPoll } = seen;
  const label = selector === name ? name : escapeControlChars(`${site?.name ?? address}/${name}`);
  const baseRow = { address, name, label, pollCount, canChange: false, faults: [] };
  const withoutStatus = (error: AppError): EvaluatedNode => {
    const state: StatusBadge = { word: STATE_BY_ERROR.get(error.code) ?? "no status", tone: "bad" };
    return { row: { ...baseRow, state, faults: [uiFaultFromError("no status", error)] } };
  };
  if (lastPoll === undefined) return { row: { ...baseRow, state: LOADING_BADGE } };
  try {
    if (!lastPoll.status.ok) {
      const running = buildRunningOperationInfo(seen, false);
      return { row: { ...withoutStatus(lastPoll.status.error).row, ...(running && { running }) } };
    }
    const node = lastPoll.status.value;
    const skew = findVersionSkewError(version, node.os.booted.version);
    const canChange = isAdmin && skew === undefined;
    const running = buildRunningOperationInfo(seen, canChange);
    const faults = [...listNodeFaults(node, selector)];
    if (skew !== undefined) faults.push(uiFaultFromError("version", skew));
    const last = lastPoll.watched?.operation;
    if (last !== undefined && isFailedOrRolledBack(last)) faults.push(faultFromFailedOperation(last, selector));
    const state = seen.isStale ? LOADING_BADGE : stateOf(node);
    return { node, row: { ...baseRow, state, canChange, faults, facts: factsOf(node), ...(running && { running }) } };
  } catch {
    // A malformed response from one node must not break the rows of the others.
    return withoutStatus(
      appError("protocol", "failed to parse the node's status", {
        hint: "check whether the node runs a much newer version than this client",
      }),
    );
  }
}

const STATE_BY_ERROR = new Map([
  ["unreachable", "unreachable"],
  ["wrong-peer", "identity mismatch"],
  ["locked", "locked"],
  ["not-authorised", "not authorized"],
]);

function stateOf({ phase, health: { verdict } }: NodeAnswer): StatusBadge {
  if (verdict !== "healthy")
    return { word: escapeControlChars(verdict), tone: verdict === "degraded" ? "warn" : "bad" };
  return phase === "in-service" ? { word: verdict, tone: "good" } : { word: escapeControlChars(phase), tone: "warn" };
}

function factsOf(node: NodeAnswer): NonNullable<OverviewNodeRow["facts"]> {
  const { config, kubernetes, ha, automatic } = node;
  return {
    role: escapeControlChars(node.role ?? ""),
    config: { word: escapeControlChars(config.state), tone: config.state === "in-sync" ? "good" : "warn" },
    release: escapeControlChars(node.os.booted.version),
    ...(automatic?.available && { update: escapeControlChars(automatic.available.version) }),
    kubernetes: escapeControlChars(`${kubernetes?.version ?? ""}${kubernetes?.standIn === true ? " (simulator)" : ""}`),
    load: loadOf(node),
    sharedAddress: ha?.holder === true ? escapeControlChars(`holds ${ha.vip}`) : "",
    up: formatShortDuration(node.health.uptimeSeconds),
  };
}

/** Summarizes CPU, memory and temperature. Only the hottest sensor is shown. */
function loadOf({ usage }: NodeAnswer): string {
  const { processor, memory, temperatures = [] } = usage ?? {};
  const parts = [
    processor?.busyPercent !== undefined && `cpu ${Math.round(processor.busyPercent)}\u00a0%`,
    memory !== undefined && `memory ${Math.round(100 - (100 * memory.availableBytes) / memory.totalBytes)}\u00a0%`,
    temperatures.length > 0 && `${Math.round(Math.max(...temperatures.map(({ celsius }) => celsius)))}\u00a0°C`,
  ];
  return parts.filter((part) => part !== false).join(", ");
}

/**
 * Builds the summary sentence. It reports all well only if every node has a fresh status that passes `cctl status
 * --check`.
 */
function verdictOf(all: readonly EvaluatedNode[], doClustersDiffer: boolean): StatusBadge {
  const loading = all.filter(({ row }) => row.state === LOADING_BADGE);
  const known = all.filter((each) => !loading.includes(each));
  const silent = known.filter(({ node }) => node === undefined);
  const waiting = known.filter(({ node, row }) => node !== undefined && row.running?.leftMs !== undefined);
  const notHealthy = known.filter(({ node }) => node !== undefined && !isHealthyAndInSync(node));
  const needingAttention = notHealthy.filter(({ row }) => row.faults.length > 0 || row.running === undefined);
  const busy = notHealthy.filter((each) => !needingAttention.includes(each) && !waiting.includes(each));
  const clauses = [
    clause(silent, "is not reporting a status", "are not reporting a status"),
    clause(needingAttention, "needs attention", "need attention"),
    clause(waiting, "has a change awaiting confirmation", "have changes awaiting confirmation"),
    clause(busy, "is running an operation", "are running operations"),
    doClustersDiffer ? "the controllers of a cluster have different settings" : undefined,
  ].filter((text) => text !== undefined);
  const loadingClause = clause(loading, "has not responded yet", "have not responded yet");
  if (clauses.length > 0) {
    const tone = known.some(({ row }) => row.state.tone === "bad") ? "bad" : "warn";
    return {
      word: `Warning: ${[...clauses, ...(loadingClause === undefined ? [] : [loadingClause])].join(", ")}.`,
      tone,
    };
  }
  if (loadingClause !== undefined) return { word: `Loading: ${loadingClause}.`, tone: "quiet" };
  if (all.length === 0) return { word: "There are no nodes left in the local node list.", tone: "quiet" };
  return { word: `OK: ${clause(all, "is", "are")} healthy and in sync.`, tone: "good" };
}

function clause(nodes: readonly EvaluatedNode[], one: string, several: string): string | undefined {
  if (nodes.length === 0) return undefined;
  const who = nodes.length > 2 ? `${nodes.length} nodes` : nodes.map(({ row }) => row.label).join(" and ");
  return `${who} ${nodes.length === 1 ? one : several}`;
}
