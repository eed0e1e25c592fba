/** Implements `cctl apply` for several controllers, which gives all of them the same cluster-wide settings. */
import type { ApplyAnswer, ApplyBody } from "../../api/wire.ts";
import { extractClusterWideBlocks } from "../../config/edit/with-blocks.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import { type DocumentFile, readValidatedDocument } from "../cli/document-file.ts";
import { refuseIfChangePending } from "../actions/confirm.ts";
import { NO_BACKUP_FLAG } from "../cli/no-backup-flag.ts";
import type { SecretFileRef } from "../../config/secrets/secret-files.ts";
import { refuseChangedDocumentSecrets } from "../actions/document-secrets.ts";
import { prepareCopyStep } from "../applications/single-apply.ts";
import { type PruneRequest, explainPruneRefusal, readPruneRequest } from "../actions/prune.ts";
import { requireRecordedTogether } from "../nodes/same-cluster.ts";
import { formatLabels, restartsController } from "../engine/model.ts";
import { isLeaderHostname, orderLeaderLast } from "../engine/order.ts";
import type { NodeChange } from "../engine/rolling-change.ts";
import { createRun } from "../engine/run.ts";
import { type SharedChangePhase, executeSharedChange } from "../engine/shared-change.ts";
import { formatApplyPlan } from "../output/plan.ts";
import { escapeControlChars } from "../output/printable.ts";
import {
  type ControllerWithStatus,
  checkAllControllersListed,
  checkControllersOfOneCluster,
  findLeaderName,
} from "./controllers.ts";
import { nothingChangedError } from "./rollout.ts";
import { selectChartFilesToSend } from "../cli/chart-files.ts";
import { loadNodes } from "../engine/load.ts";
import { readLiveNode } from "../engine/snapshot.ts";
import { runPlan } from "../engine/run-plan.ts";
import { formatLines } from "../engine/progress.ts";

type PlannedController = NodeChange & ControllerWithStatus;

/** The file's other blocks belong to one node, and are not sent. */
const isInSharedBlock = ({ field }: SecretFileRef): boolean => /^(?:addons\[|manifests\[|backup\.)/.test(field);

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
  if (flags.has("tunnel")) return fail("usage", "--tunnel takes one node, because each node has its own tunnel");
  const request = readPruneRequest(args);
  if (!request.ok) return request;
  const document = await readValidatedDocument(context, file, "node in service");
  if (!document.ok) return document;
  const blocks = extractClusterWideBlocks(document.value.text);
  if (!blocks.ok) return blocks;
  const body: ApplyBody = {
    blocks: blocks.value,
    coordinated: true,
    prune: request.value.prune,
    ...(flags.has("own-patch") ? { acknowledge: true } : {}),
  };
  const planned = await dryRunOnControllers(context, positionals, { ...request.value, body }, document.value);
  if (!planned.ok) return planned;
  const nodes = planned.value;
  for (const node of nodes) {
    const current = await refuseChangedDocumentSecrets(context, node, document.value, isInSharedBlock);
    if (!current.ok) return current;
  }
  const changed = orderLeaderLast(
    nodes.filter((node) => node.plan.status !== "unchanged" || node.body.secrets !== undefined),
    findLeaderName(nodes),
  );
  if (changed.length === 0) {
    for (const { client } of nodes) {
      const noPendingChange = await refuseIfChangePending(client);
      if (!noPendingChange.ok) return noPendingChange;
    }
  }
  const copies = await prepareCopyStep(context, changed[0], {
    text: document.value.text,
    blocks: blocks.value,
    skipsBackup: flags.has(NO_BACKUP_FLAG.name),
  });
  if (!copies.ok) return copies;
  if (copies.value.error !== undefined) return err(copies.value.error);
  const answers = new Map<string, ApplyAnswer>();
  const phase: SharedChangePhase = {
    kind: "shared-change",
    steps: [],
    stops: changed.filter(restartsController),
    nodes: nodes.filter((node) => changed.includes(node)),
    onApplied: ({ label }, answer) => answers.set(label, answer),
  };
  const run = createRun(context, nodes, { leader: findLeaderName(nodes) });
  run.changes.include(nodes);
  const listAnswers = () => nodes.map(({ label, plan }) => ({ node: label, answer: answers.get(label) ?? plan }));
  return runPlan(run, args, {
    text: formatPlans(context, nodes, changed) + copies.value.text,
    data: listAnswers(),
    question: `Apply this to ${changed.map(({ hostname }) => hostname).join(", ")}`,
    phases: [phase],
    executors: {
      async "shared-change"() {
        const copied = await copies.value.execute();
        return copied.ok ? executeSharedChange(run, phase) : copied;
      },
    },
    finish: async () => ok({ text: formatLines([...answers].map(formatApplied)), data: listAnswers() }),
  });
}

/** Dry-runs the change on every controller, so that any refusal comes before the first node is changed. */
async function dryRunOnControllers(
  context: CctlContext,
  addresses: readonly string[],
  { body, ...request }: PruneRequest & { readonly body: ApplyBody },
  { cluster, chartFiles }: DocumentFile,
): Promise<Result<readonly PlannedController[], AppError>> {
  const loaded = await loadNodes(context, addresses, readLiveNode);
  if (!loaded.ok) return loaded;
  const found = loaded.value.nodes;
  const roles = checkControllersOfOneCluster(found, cluster);
  const together = roles.ok ? await requireRecordedTogether(context, found) : roles;
  if (!together.ok) return together;

  const nodes: PlannedController[] = [];
  const refusals: { readonly label: string; readonly error: AppError }[] = [];
  for (const node of found) {
    const { label, client, status } = node;
    const planned = await client.post("/v1/config?dryRun=true", body);
    if (planned.ok) {
      const plan = planned.value.json;
      const { controlPlane, etag = "*", missingSecrets = [] } = plan;
      const charts = selectChartFilesToSend(chartFiles, missingSecrets);
      if (!charts.ok) return charts;
      const sent = Object.keys(charts.value).length === 0 ? body : { ...body, secrets: charts.value };
      nodes.push({ ...node, hostname: status.hostname, body: sent, plan, etag, ...(controlPlane && { controlPlane }) });
    } else if (planned.error.code === "unreachable") {
      return nothingChangedError(label, "could not be queried", planned.error);
    } else refusals.push({ label, error: explainPruneRefusal(planned.error, request) });
  }
  if (refusals.length > 0) {
    return fail("refused", `refused by ${formatLabels(refusals)}; nothing was changed on any node`, {
      details: refusals.flatMap(({ error }) => formatError(error).split("\n")),
    });
  }
  const members = checkAllControllersListed(nodes);
  return members.ok ? ok(nodes) : members;
}

/** Formats the plans. Identical plans are shown once, with the names of all nodes that share them. */
function formatPlans(
  { paint }: CctlContext,
  nodes: readonly PlannedController[],
  changed: readonly PlannedController[],
): string {
  const groups = Map.groupBy(nodes, ({ plan: { status, fields, restarted, files, consequences, warnings } }) =>
    JSON.stringify([status, fields, restarted, files, consequences, warnings]),
  );
  const texts = [...groups.values()].map((group) =>
    group[0] === undefined ? "" : formatApplyPlan(group[0].plan, formatLabels(group), paint),
  );
  const leader = findLeaderName(nodes);
  const order = changed.map(
    ({ hostname }) => `${escapeControlChars(hostname)}${isLeaderHostname(hostname, leader) ? " (leader)" : ""}`,
  );
  const last =
    changed.length === 0
      ? []
      : [`the files are written on all nodes, then applied one node at a time: ${order.join(", ")}\n`];
  return [...texts, ...last].join("");
}

const formatApplied = ([label, { restarted }]: readonly [string, ApplyAnswer]): string =>
  `${label}: applied, ${restarted.length === 0 ? "nothing restarted" : `restarted ${restarted.join(", ")}`}`;
