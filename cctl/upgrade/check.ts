/** Runs every check on which a node could refuse an upgrade, before any slot is written. */
import type { BasePathOf, BodyOf } from "../../api/requests.ts";
import { totalChunkBytes } from "../../lib/bundle/chunks.ts";
import type { UpgradeAnswer, UpgradePlan } from "../../api/upgrade.ts";
import { formatSize } from "../../lib/core/size.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { NodeClient } from "../client/client.ts";
import type { CctlContext } from "../cli/context.ts";
import { type CheckedUpgradeNode, type UpgradeNode, TRIAL_BOOT_ROUTES, type UpgradeCommandOptions } from "./model.ts";
import type { BundleSelector } from "./select-bundle.ts";
import { uploadUpgradeBundle } from "./upload.ts";
import {
  upgradeUnreachableTimeoutMs,
  startAndFollowUpgradeOperation,
  followUpgradeOperation,
  type UpgradeStep,
} from "./watch.ts";
import { readLiveNode } from "../engine/snapshot.ts";
import { printProgress } from "../engine/progress.ts";

export const printNodeMessage = (context: CctlContext, { label }: Pick<NodeClient, "label">, text: string): void =>
  printProgress(context, `${label}: ${text}`);

export async function readUpgradeNode(client: NodeClient): Promise<Result<UpgradeNode, AppError>> {
  const releases = await fetchUpgradeStatus(client);
  if (!releases.ok) return releases;
  const node = await readLiveNode(client);
  if (!node.ok) return node;
  return ok({ ...node.value, name: node.value.status.hostname.toLowerCase(), releases: releases.value });
}

export async function fetchUpgradeStatus(client: NodeClient): Promise<Result<UpgradeAnswer, AppError>> {
  const response = await client.get("/v1/upgrade");
  return response.ok ? ok(response.value.json) : response;
}

export async function fetchUpgradePlan(
  client: NodeClient,
  route: BasePathOf<UpgradeStep>,
  body: BodyOf<UpgradeStep>,
): Promise<Result<UpgradePlan, AppError>> {
  const response = await client.post(`${route}?dryRun=true`, body);
  if (!response.ok) return response;
  const { plan } = response.value.json;
  return plan === undefined ? fail("protocol", `the response from ${client.label} contains no upgrade plan`) : ok(plan);
}

/** Waits for an operation that an interrupted command left running, and returns the node's state afterwards. */
export async function waitForRunningUpgrade(
  context: CctlContext,
  inspected: UpgradeNode,
  options: UpgradeCommandOptions,
): Promise<Result<UpgradeNode, AppError>> {
  const {
    client,
    releases: { operation },
  } = inspected;
  // A rollback does not wait and is refused instead, because its target depends on how the trial boot ends.
  if (operation === undefined || options.isDryRun || options.way === "rollback") return ok(inspected);
  printNodeMessage(
    context,
    client,
    `operation ${operation.id} (${operation.kind}) is in progress; waiting for it to finish`,
  );
  const finished = await followUpgradeOperation(context, client, operation.id, upgradeUnreachableTimeoutMs(options));
  return finished.ok ? readUpgradeNode(client) : finished;
}

/** The images of one release have a different digest for each architecture. */
const runsTargetOf = (status: UpgradeAnswer, other: UpgradeAnswer): boolean =>
  status.architecture === other.architecture
    ? status.running.digest === other.target?.digest
    : status.running.version === other.target?.version;

/**
 * Gets an upgrade plan from every node, and fails if any refuses. `initial` is the status of each node at the start;
 * without a bundle, a node is done if it runs a release that one of them had staged or on trial.
 */
export async function planUpgradeOnEachNode(
  context: CctlContext,
  nodes: readonly UpgradeNode[],
  {
    options,
    selectBundle,
    initial,
    consequence = "no node was changed",
  }: {
    readonly options: UpgradeCommandOptions;
    readonly selectBundle: BundleSelector | undefined;
    readonly initial: readonly UpgradeAnswer[];
    /** What a refusal means for the nodes. */
    readonly consequence?: string;
  },
): Promise<Result<readonly CheckedUpgradeNode[], AppError>> {
  const isDone = (status: UpgradeAnswer): boolean =>
    options.way === "apply" &&
    options.bundle === undefined &&
    status.target === undefined &&
    initial.some((other) => runsTargetOf(status, other));
  const checked: CheckedUpgradeNode[] = [];
  const refusals: (readonly [string, AppError])[] = [];
  for (const inspected of nodes) {
    const { client } = inspected;
    if (isDone(inspected.releases)) {
      checked.push(inspected);
      continue;
    }
    const plan = await (selectBundle === undefined
      ? fetchUpgradePlan(client, TRIAL_BOOT_ROUTES[options.way], {})
      : deliverBundle(context, inspected, options, selectBundle));
    if (plan.ok) checked.push({ ...inspected, plan: plan.value });
    else if (plan.error.code === "already-running") checked.push(inspected);
    else if (nodes.length === 1 || context.io.signal.aborted) return plan;
    else refusals.push([client.label, plan.error]);
  }
  const [first] = refusals;
  if (first === undefined) return ok(checked);
  const subject = options.way === "kernelArgs" ? "the change of kernel arguments" : "the release";
  return fail(
    first[1].code,
    `${refusals.map(([label]) => label).join(", ")} did not accept ${subject}; ${consequence}`,
    {
      details: refusals.flatMap(([, error]) => formatError(error).split("\n")),
    },
  );
}

/**
 * Uploads the bundle to the node's data partition, or has the node download it there, and returns the node's plan after
 * it checks the bundle.
 */
async function deliverBundle(
  context: CctlContext,
  node: UpgradeNode,
  { consent }: UpgradeCommandOptions,
  selectBundle: BundleSelector,
): Promise<Result<UpgradePlan, AppError>> {
  const { client } = node;
  const selected = await selectBundle(node);
  if (!selected.ok) return selected;
  const source = selected.value;
  if ("url" in source) {
    printNodeMessage(context, client, "downloading the bundle");
    const body = { ...consent, url: source.url };
    const fetched = await startAndFollowUpgradeOperation(context, client, {
      kind: "stage",
      path: "/v1/upgrade/stage?dryRun=true",
      body,
    });
    if (!fetched.ok) return fetched.error.code === "operation" ? classifyStageFailure(client, fetched.error) : fetched;
    return fetchUpgradePlan(client, "/v1/upgrade/stage", consent);
  }
  const sendAndCheck = async (): Promise<Result<UpgradePlan, AppError>> => {
    const sent = await uploadUpgradeBundle(context, client, source);
    if (!sent.ok) return sent;
    const size = totalChunkBytes(source.pieces);
    const share = `${formatSize(sent.value)}, ${Math.round((100 * sent.value) / size)} %`;
    printNodeMessage(context, client, `sent ${sent.value} of ${size} bytes (${share})`);
    return fetchUpgradePlan(client, "/v1/upgrade/stage", consent);
  };
  const plan = await sendAndCheck();
  // Retry once, because the damage may be in the node's own slot. The node reuses its chunks unchecked the first time,
  // and hashes them the second time.
  return !plan.ok && plan.error.code === "damaged" ? sendAndCheck() : plan;
}

/**
 * Determines whether staging failed because the release is already running. An operation gives its failure only as
 * text, so that text is compared with the dry run's. The dry run alone is not enough, because after a failed download
 * it refers to an earlier bundle.
 */
async function classifyStageFailure(client: NodeClient, failure: AppError): Promise<Result<never, AppError>> {
  const dryRun = await fetchUpgradePlan(client, "/v1/upgrade/stage", {});
  if (dryRun.ok || dryRun.error.code !== "already-running") return err(failure);
  return failure.message.endsWith(dryRun.error.message.replace(/^.*?: /, "")) ? dryRun : err(failure);
}
