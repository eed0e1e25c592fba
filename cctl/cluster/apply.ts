/**
 * Applies cluster-wide settings to all controllers. It dry-runs on each, shows one plan and prompts once. It then
 * writes the files everywhere, and only after that restarts k0s one node at a time, the leader last. A failure midway
 * reports the state of each node.
 */
import { extractClusterWideBlocks } from "../../config/with-blocks.ts";
import { type AppError, appError, fail, formatError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { ApplyAnswer, ApplyBody, NodeAnswer } from "../../api/wire.ts";
import { requireUserConfirmation } from "../client/confirmation-prompt.ts";
import { printJsonOrYaml } from "../client/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import { type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { readValidatedDocument } from "../cli/document-file.ts";
import { refuseIfChangePending } from "../client/confirm.ts";
import { sendConfirmWithProgress } from "../client/follow.ts";
import { stripNodeNameFromError } from "../store/pins.ts";
import { escapeControlChars } from "../output/printable.ts";
import { formatApplyPlan } from "../output/plan.ts";
import {
  type ControllerWithStatus,
  checkAllControllersListed,
  checkControllersOfOneCluster,
  isLeaderHostname,
  orderLeaderLast,
  findLeaderName,
} from "./controllers.ts";

export interface PlannedController extends ControllerWithStatus {
  readonly client: NodeClient;
  readonly body: ApplyBody;
  readonly plan: ApplyAnswer;
}

export async function rollOutDocumentToControllers(
  context: CctlContext,
  args: ParsedArguments,
): Promise<Result<number, AppError>> {
  const { flags, positionals } = args;
  const file = flags.get("file");
  if (file === undefined || ["previous", "if-match", "confirm-within", "secret"].some((flag) => flags.has(flag))) {
    const excludedFlags = "--previous, --if-match, --confirm-within or --secret";
    return fail("usage", `applying to several controllers requires --file FILE and does not accept ${excludedFlags}`);
  }
  const document = await readValidatedDocument(context, file, "node in service");
  if (!document.ok) return document;
  const blocks = extractClusterWideBlocks(document.value.text);
  if (!blocks.ok) return blocks;
  const body: ApplyBody = {
    blocks: blocks.value,
    coordinated: true,
    ...(flags.has("own-patch") ? { acknowledge: true } : {}),
  };
  const planned = await planControllerRollout(context, {
    addresses: positionals,
    bodyFor: () => body,
    cluster: document.value.cluster,
  });
  if (!planned.ok) return planned;
  const nodes = planned.value;
  const changed = listChangedLeaderLast(nodes);
  if (!flags.has("dry-run") && changed.length === 0) {
    for (const { client } of nodes) {
      const noPendingChange = await refuseIfChangePending(client);
      if (!noPendingChange.ok) return noPendingChange;
    }
  }
  if (flags.has("dry-run") || changed.length === 0) {
    printPlans(context, nodes);
    return ok(cctlExitCodes.done);
  }
  if (context.output === "text") context.io.out(formatPlans(context, nodes));
  else if (context.io.ask !== undefined && !context.hasYesFlag) context.io.err(formatPlans(context, nodes));
  const names = changed.map(({ hostname }) => escapeControlChars(hostname)).join(", ");
  const agreed = await requireUserConfirmation(context, `Apply this to ${names}`);
  if (!agreed.ok) return agreed;
  return executeControllerRollout(context, nodes);
}

const listChangedLeaderLast = (nodes: readonly PlannedController[]): readonly PlannedController[] =>
  orderLeaderLast(
    nodes.filter(({ plan }) => plan.status !== "unchanged"),
    findLeaderName(nodes),
  );

/** Writes the change on all controllers, and then restarts k0s on one at a time. */
export async function executeControllerRollout(
  context: CctlContext,
  nodes: readonly PlannedController[],
): Promise<Result<number, AppError>> {
  const written = await writeAll(listChangedLeaderLast(nodes));
  return written.ok ? restartAll(context, nodes, written.value) : written;
}

/** Dry-runs the change on every controller, so that any refusal comes before the first node is changed. */
export async function planControllerRollout(
  context: CctlContext,
  {
    addresses,
    bodyFor,
    cluster,
  }: {
    readonly addresses: readonly string[];
    readonly bodyFor: (address: string) => ApplyBody;
    readonly cluster: string | undefined;
  },
): Promise<Result<readonly PlannedController[], AppError>> {
  const clients: NodeClient[] = [];
  for (const address of addresses) {
    const client = await createNodeClient(context, address);
    if (!client.ok) return client;
    if (clients.some(({ label }) => label === client.value.label)) {
      return fail("usage", `node ${client.value.label} is listed twice`);
    }
    clients.push(client.value);
  }
  const found: { readonly label: string; readonly client: NodeClient; readonly node: NodeAnswer }[] = [];
  for (const client of clients) {
    const answer = await client.get("/v1/node");
    if (!answer.ok) return queryFailedError(client, answer.error);
    found.push({ label: client.label, client, node: answer.value.json });
  }
  const roles = checkControllersOfOneCluster(found, cluster);
  if (!roles.ok) return roles;

  const nodes: PlannedController[] = [];
  const refusals: string[] = [];
  for (const [at, { label, client, node }] of found.entries()) {
    const body = bodyFor(addresses[at] ?? "");
    const planned = await client.post("/v1/config?dryRun=true", body);
    if (!planned.ok) {
      if (planned.error.code === "unreachable") return queryFailedError(client, planned.error);
      refusals.push(...formatError(planned.error).split("\n"));
      continue;
    }
    const plan = planned.value.json;
    const { controlPlane } = plan;
    nodes.push({
      label,
      client,
      hostname: node.hostname,
      body,
      plan,
      ...(controlPlane === undefined ? {} : { controlPlane }),
    });
  }
  if (refusals.length > 0) {
    const refusingNodes = found
      .filter(({ client }) => !nodes.some((node) => node.client === client))
      .map(({ label }) => label);
    return fail("refused", `refused by ${refusingNodes.join(", ")}; nothing was changed on any node`, {
      details: refusals,
    });
  }
  const members = checkAllControllersListed(nodes);
  return members.ok ? ok(nodes) : members;
}

const queryFailedError = (client: NodeClient, cause: AppError): Result<never, AppError> =>
  fail(cause.code, `failed to query ${client.label}; nothing was changed on any node`, {
    cause: stripNodeNameFromError(client.label, cause),
  });

/** Formats the plans. Identical plans are shown once, with the names of all nodes that share them. */
function formatPlans(context: CctlContext, nodes: readonly PlannedController[]): string {
  const groups = new Map<string, PlannedController[]>();
  for (const node of nodes) {
    const { status, fields, restarted, files, consequences, warnings } = node.plan;
    const key = JSON.stringify([status, fields, restarted, files, consequences, warnings]);
    groups.set(key, [...(groups.get(key) ?? []), node]);
  }
  const texts = [...groups.values()].map((group) => {
    const [first] = group;
    const names = group.map(({ label }) => label).join(", ");
    return first === undefined ? "" : formatApplyPlan(first.plan, names, context.paint);
  });
  const changed = nodes.filter(({ plan }) => plan.status !== "unchanged");
  const leader = findLeaderName(nodes);
  const order = orderLeaderLast(changed, leader).map(
    ({ hostname }) => `${escapeControlChars(hostname)}${isLeaderHostname(hostname, leader) ? " (leader)" : ""}`,
  );
  const last =
    changed.length === 0
      ? []
      : [`the files are written on all nodes, then applied one node at a time: ${order.join(", ")}\n`];
  return [...texts, ...last].join("");
}

function printPlans(context: CctlContext, nodes: readonly PlannedController[]): void {
  if (context.output === "text") context.io.out(formatPlans(context, nodes));
  else
    printJsonOrYaml(
      context,
      nodes.map(({ label, plan }) => ({ node: label, answer: plan })),
    );
}

/** A change whose files are written on a node, but which k0s has not read yet. */
interface StagedChange {
  readonly node: PlannedController;
  readonly operation: string;
}

/**
 * Writes the files in restart order (the leader last), because an add-on's manifests take effect as soon as the leader
 * has them.
 */
async function writeAll(nodes: readonly PlannedController[]): Promise<Result<readonly StagedChange[], AppError>> {
  const written: StagedChange[] = [];
  for (const node of nodes) {
    const { etag } = node.plan;
    const answer = await node.client.post("/v1/config", node.body, etag === undefined ? {} : { "If-Match": etag });
    const { status, operation } = answer.ok ? answer.value.json : {};
    if (answer.ok && status === "unchanged") continue;
    if (answer.ok && operation !== undefined) {
      written.push({ node, operation });
      continue;
    }
    const cause = answer.ok
      ? appError("protocol", `the node responded with the unexpected status ${status}`)
      : answer.error;
    const isUnknown = cause.code === "unreachable";
    const states = [
      ...(await rollBackStaged(written)),
      isUnknown
        ? `${node.label}: unknown; if the change was written, it rolls back within an hour, or run cctl cancel`
        : `${node.label}: unchanged`,
      ...nodes.slice(nodes.indexOf(node) + 1).map(({ label }) => `${label}: unchanged`),
    ];
    return fail(cause.code, `failed to write the change on ${node.label}, so k0s was not restarted on any node`, {
      cause,
      details: states,
      hint: "run the same command again for all controllers",
    });
  }
  return ok(written);
}

/** Cancels the staged changes, and returns one line per node that describes its resulting state. */
async function rollBackStaged(written: readonly StagedChange[]): Promise<readonly string[]> {
  const lines: string[] = [];
  for (const { node, operation } of written) {
    const answer = await node.client.post(`/v1/operations/${encodeURIComponent(operation)}/cancel`, {});
    lines.push(
      answer.ok
        ? `${node.label}: rolled back; k0s was not restarted`
        : `${node.label}: has the new files, but k0s has not read them; they roll back within an hour (${stripNodeNameFromError(node.label, answer.error).message})`,
    );
  }
  return lines;
}

/** Messages for failures that leave the document applied, keyed by reason code. */
const APPLIED_BUT_FAILED_MESSAGES: Readonly<Record<string, string>> = {
  "manifests-refused": "some of its manifests were not applied to the cluster",
  "chart-failed": "Helm failed to install or upgrade an add-on",
};

async function restartAll(
  context: CctlContext,
  nodes: readonly PlannedController[],
  written: readonly StagedChange[],
): Promise<Result<number, AppError>> {
  const done: { readonly node: PlannedController; readonly answer: ApplyAnswer }[] = [];
  /**
   * Set if the cluster rejects a manifest or chart. The leader then has the same document as the others, so this is no
   * reason to roll back.
   */
  let refused: AppError | undefined;
  let remaining = written;
  let leader = findLeaderName(nodes);
  for (;;) {
    // The order is recomputed after each restart, because a new leader may have been elected.
    const [next] = orderLeaderLast(
      remaining.map((one) => ({ ...one, hostname: one.node.hostname })),
      leader,
    );
    if (next === undefined) break;
    const { node, operation } = next;
    remaining = remaining.filter((one) => one.operation !== operation || one.node !== node);
    if (context.output === "text") context.io.err(`${escapeControlChars(node.label)}: restarting k0s\n`);
    const path =
      `/v1/operations/${encodeURIComponent(operation)}/confirm${remaining.length === 0 ? "?last=true" : ""}` as const;
    const answer = await sendConfirmWithProgress(context, node.client, operation, () => node.client.post(path, {}));
    if (!answer.ok && Object.hasOwn(APPLIED_BUT_FAILED_MESSAGES, answer.error.code)) {
      refused = answer.error;
      done.push({ node, answer: { ...node.plan, status: "reconciled", operation } });
      continue;
    }
    if (!answer.ok) return rollBackRestAndFail({ nodes, done, failed: { node, error: answer.error }, left: remaining });
    const { value } = answer;
    done.push({ node, answer: value ?? { ...node.plan, status: "reconciled", operation } });
    leader = value?.controlPlane?.leader ?? leader;
  }
  if (refused !== undefined) {
    return fail(
      refused.code,
      `the document was applied on all controllers, but ${APPLIED_BUT_FAILED_MESSAGES[refused.code]}`,
      {
        cause: refused,
      },
    );
  }
  if (context.output !== "text") {
    printJsonOrYaml(
      context,
      nodes.map((node) => ({ node: node.label, answer: done.find((one) => one.node === node)?.answer ?? node.plan })),
    );
    return ok(cctlExitCodes.done);
  }
  for (const { node, answer } of done) {
    const restarted =
      answer.restarted.length === 0
        ? "nothing restarted"
        : `restarted ${escapeControlChars(answer.restarted.join(", "))}`;
    context.io.out(`${escapeControlChars(node.label)}: applied, ${escapeControlChars(restarted)}\n`);
  }
  return ok(cctlExitCodes.done);
}

const NODE_STATE_BY_ERROR: Readonly<Record<string, string>> = {
  "rolled-back": "failed and was rolled back",
  stuck: "failed, and so did the rollback; the node retries at its next start",
  "not-waiting": "rolled back before k0s could restart",
};

async function rollBackRestAndFail({
  nodes,
  done,
  failed,
  left,
}: {
  readonly nodes: readonly PlannedController[];
  readonly done: readonly { readonly node: PlannedController }[];
  readonly failed: { readonly node: PlannedController; readonly error: AppError };
  readonly left: readonly StagedChange[];
}): Promise<Result<number, AppError>> {
  const { node, error } = failed;
  const failedState =
    NODE_STATE_BY_ERROR[error.code] ?? "not responding, so its state is unknown; check later with cctl operations";
  const states = [
    ...nodes.filter(({ plan }) => plan.status === "unchanged").map(({ label }) => `${label}: already had the change`),
    ...done.map((one) => `${one.node.label}: applied`),
    `${node.label}: ${failedState}`,
    ...(await rollBackStaged(left)),
  ];
  const isSplit = done.length > 0 || nodes.some(({ plan }) => plan.status === "unchanged");
  return fail(
    error.code,
    `${node.label} did not come back up with the change; the remaining controllers were not restarted`,
    {
      cause: stripNodeNameFromError(node.label, error),
      details: states,
      hint: isSplit
        ? "the controllers now differ, so the cluster's settings depend on which one is the leader; fix the file and apply it to all controllers again, or apply the previous settings to all of them"
        : "fix the file and apply it to all controllers again",
    },
  );
}
