/** Runs every check on which a node could refuse an upgrade, before any slot is written. */
import { sizeOfPieces } from "../../lib/bundle/pieces.ts";
import type { UpgradeAnswer, UpgradeBegun, UpgradePlan } from "../../api/upgrade.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { formatSize } from "../../disks/describe.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { type Client, clientFor } from "../client/client.ts";
import type { Context } from "../cli/context.ts";
import { printable } from "../output/printable.ts";
import { type Checked, type Named, TRIAL_ROUTES, type Wish } from "./model.ts";
import { type BundleFile, upload } from "./upload.ts";
import { patienceMs, runOperation, watchOperation } from "./watch.ts";

export const isUrl = (bundle: string): boolean => /^[a-z][a-z0-9+.-]*:\/\//i.test(bundle);

/** Prints a line about one node, in text output only. */
export function say(context: Context, client: Client, text: string): void {
  if (context.output === "text") context.io.out(`${printable(`${client.label}: ${text}`)}\n`);
}

export async function reachAll(
  context: Context,
  addresses: readonly string[],
): Promise<Result<readonly Named[], AppError>> {
  const nodes: Named[] = [];
  for (const address of addresses) {
    // Text output keeps the client from printing refusals, which must not be mixed into the command's single JSON or
    // YAML result.
    const client = await clientFor({ ...context, output: "text" }, address, { isUpgrading: true });
    if (!client.ok) return client;
    const { label } = client.value;
    if (nodes.some((one) => one.client.label === label)) return fail("usage", `${label} is named twice`);
    const inspected = await inspectNode(client.value);
    if (!inspected.ok) return inspected;
    nodes.push(inspected.value);
  }
  return ok(nodes);
}

async function inspectNode(client: Client): Promise<Result<Named, AppError>> {
  const status = await readUpgrade(client);
  if (!status.ok) return status;
  const node = await client.get("/v1/node");
  return node.ok ? ok({ client, node: node.value.json as NodeAnswer, status: status.value }) : node;
}

export async function readUpgrade(client: Client): Promise<Result<UpgradeAnswer, AppError>> {
  const response = await client.get("/v1/upgrade");
  if (response.ok) return ok(response.value.json as UpgradeAnswer);
  if (response.error.code !== "http-404") return response;
  return fail("too-old", `${client.label} runs a release that can't upgrade itself`, {
    hint: "renew it once from the ISO of the new release, which keeps its claim, state and data: docs/renew.md",
  });
}

export async function readPlan(client: Client, route: string, body: object): Promise<Result<UpgradePlan, AppError>> {
  const response = await client.post(`${route}?dryRun=true`, body);
  if (!response.ok) return response;
  const { plan } = response.value.json as UpgradeBegun;
  return plan === undefined ? fail("protocol", `${client.label} answers without a plan`) : ok(plan);
}

/** Waits for an operation that an interrupted command left running, and returns the node's state afterwards. */
export async function awaitRunning(
  context: Context,
  inspected: Named,
  options: Wish,
): Promise<Result<Named, AppError>> {
  const {
    client,
    status: { operation },
  } = inspected;
  // A rollback does not wait and is refused instead, because its target depends on how the trial boot ends.
  if (operation === undefined || options.isDryRun || options.way === "rollback") return ok(inspected);
  say(context, client, `operation ${operation.id} (${operation.kind}) is under way; waiting for its end`);
  const finished = await watchOperation(context, client, operation.id, patienceMs(options));
  return finished.ok ? inspectNode(client) : finished;
}

/**
 * Gets an upgrade plan from every node, and fails if any refuses. `targets` are the digests that the nodes had staged
 * or on trial at the start; without a bundle, a node that runs one of them is done.
 */
export async function checkAll(
  context: Context,
  nodes: readonly Named[],
  {
    wish: options,
    file,
    targets,
  }: { readonly wish: Wish; readonly file: BundleFile | undefined; readonly targets: readonly string[] },
): Promise<Result<readonly Checked[], AppError>> {
  const isDone = ({ running, target }: UpgradeAnswer): boolean =>
    options.way === "apply" && options.bundle === undefined && target === undefined && targets.includes(running.digest);
  const checked: Checked[] = [];
  const refusals: (readonly [string, AppError])[] = [];
  for (const inspected of nodes) {
    const { client } = inspected;
    if (isDone(inspected.status)) {
      checked.push(inspected);
      continue;
    }
    const plan = await (options.bundle === undefined
      ? readPlan(client, TRIAL_ROUTES[options.way], {})
      : deliverBundle(context, client, options, file));
    if (plan.ok) checked.push({ ...inspected, plan: plan.value });
    else if (plan.error.code === "already-running") checked.push(inspected);
    else if (nodes.length === 1 || context.io.signal.aborted) return plan;
    else refusals.push([client.label, plan.error]);
  }
  const [first] = refusals;
  if (first === undefined) return ok(checked);
  return fail(first[1].code, `${refusals.map(([label]) => label).join(", ")} can't take it; no node was changed`, {
    details: refusals.flatMap(([, error]) => formatError(error).split("\n")),
  });
}

/**
 * Uploads the bundle to the node's data partition, or has the node download it there, and returns the node's plan after
 * it checks the bundle.
 */
async function deliverBundle(
  context: Context,
  client: Client,
  { bundle, consent }: Wish,
  file: BundleFile | undefined,
): Promise<Result<UpgradePlan, AppError>> {
  if (file === undefined) {
    say(context, client, "downloads the bundle");
    const body = { ...consent, url: bundle };
    const fetched = await runOperation(context, client, { kind: "stage", path: "/v1/upgrade/stage?dryRun=true", body });
    if (!fetched.ok) return fetched.error.code === "operation" ? classifyStageFailure(client, fetched.error) : fetched;
    return readPlan(client, "/v1/upgrade/stage", consent);
  }
  const sendAndCheck = async (): Promise<Result<UpgradePlan, AppError>> => {
    const sent = await upload(context, client, file);
    if (!sent.ok) return sent;
    const size = sizeOfPieces(file.pieces);
    const share = `${formatSize(sent.value)}, ${Math.round((100 * sent.value) / size)} %`;
    say(context, client, `sent ${sent.value} of ${size} bytes (${share})`);
    return readPlan(client, "/v1/upgrade/stage", consent);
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
async function classifyStageFailure(client: Client, failure: AppError): Promise<Result<never, AppError>> {
  const dryRun = await readPlan(client, "/v1/upgrade/stage", {});
  if (dryRun.ok || dryRun.error.code !== "already-running") return err(failure);
  return failure.message.endsWith(dryRun.error.message.replace(/^.*?: /, "")) ? dryRun : err(failure);
}
