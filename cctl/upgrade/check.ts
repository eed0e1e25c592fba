/** Everything that a node can refuse is refused here, before any slot is written. */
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

/** A line about one node, for whoever reads text. */
export function say(context: Context, client: Client, text: string): void {
  if (context.output === "text") context.io.out(`${printable(`${client.label}: ${text}`)}\n`);
}

export async function reachAll(
  context: Context,
  addresses: readonly string[],
): Promise<Result<readonly Named[], AppError>> {
  const nodes: Named[] = [];
  for (const address of addresses) {
    // Refusals are no part of the one answer that the command prints, so the client prints none.
    const client = await clientFor({ ...context, output: "text" }, address, { isUpgrading: true });
    if (!client.ok) return client;
    const { label } = client.value;
    if (nodes.some((one) => one.client.label === label)) return fail("usage", `${label} is named twice`);
    const named = await lookAt(client.value);
    if (!named.ok) return named;
    nodes.push(named.value);
  }
  return ok(nodes);
}

async function lookAt(client: Client): Promise<Result<Named, AppError>> {
  const status = await readUpgrade(client);
  if (!status.ok) return status;
  const node = await client.get("/v1/node");
  return node.ok ? ok({ client, node: node.value.json as NodeAnswer, status: status.value }) : node;
}

export async function readUpgrade(client: Client): Promise<Result<UpgradeAnswer, AppError>> {
  const answer = await client.get("/v1/upgrade");
  if (answer.ok) return ok(answer.value.json as UpgradeAnswer);
  if (answer.error.code !== "http-404") return answer;
  return fail("too-old", `${client.label} runs a release that can't upgrade itself`, {
    hint: "renew it once from the ISO of the new release, which keeps its claim, state and data: docs/renew.md",
  });
}

export async function readPlan(client: Client, route: string, body: object): Promise<Result<UpgradePlan, AppError>> {
  const answer = await client.post(`${route}?dryRun=true`, body);
  if (!answer.ok) return answer;
  const { plan } = answer.value.json as UpgradeBegun;
  return plan === undefined ? fail("protocol", `${client.label} answers without a plan`) : ok(plan);
}

/** Joins what a command that was cut has left running, and gives the node as it is then. */
export async function awaitRunning(context: Context, named: Named, wish: Wish): Promise<Result<Named, AppError>> {
  const {
    client,
    status: { operation },
  } = named;
  // A rollback is refused meanwhile: where it leads depends on how the trial ends.
  if (operation === undefined || wish.isDryRun || wish.way === "rollback") return ok(named);
  say(context, client, `operation ${operation.id} (${operation.kind}) is under way; waiting for its end`);
  const ended = await watchOperation(context, client, operation.id, patienceMs(wish));
  return ended.ok ? lookAt(client) : ended;
}

/** `targets`: the digests that the nodes had staged or on trial at first. Without a bundle, who runs one of them is done. */
export async function checkAll(
  context: Context,
  nodes: readonly Named[],
  {
    wish,
    file,
    targets,
  }: { readonly wish: Wish; readonly file: BundleFile | undefined; readonly targets: readonly string[] },
): Promise<Result<readonly Checked[], AppError>> {
  const isDone = ({ running, target }: UpgradeAnswer): boolean =>
    wish.way === "apply" && wish.bundle === undefined && target === undefined && targets.includes(running.digest);
  const checked: Checked[] = [];
  const refusals: (readonly [string, AppError])[] = [];
  for (const named of nodes) {
    const { client } = named;
    if (isDone(named.status)) {
      checked.push(named);
      continue;
    }
    const plan = await (wish.bundle === undefined
      ? readPlan(client, TRIAL_ROUTES[wish.way], {})
      : bring(context, client, wish, file));
    if (plan.ok) checked.push({ ...named, plan: plan.value });
    else if (plan.error.code === "already-running") checked.push(named);
    else if (nodes.length === 1 || context.io.signal.aborted) return plan;
    else refusals.push([client.label, plan.error]);
  }
  const [first] = refusals;
  if (first === undefined) return ok(checked);
  return fail(first[1].code, `${refusals.map(([label]) => label).join(", ")} can't take it; no node was changed`, {
    details: refusals.flatMap(([, error]) => formatError(error).split("\n")),
  });
}

/** The bundle comes to the node's data partition, where the node checks it. */
async function bring(
  context: Context,
  client: Client,
  { bundle, consent }: Wish,
  file: BundleFile | undefined,
): Promise<Result<UpgradePlan, AppError>> {
  if (file === undefined) {
    say(context, client, "downloads the bundle");
    const body = { ...consent, url: bundle };
    const fetched = await runOperation(context, client, { kind: "stage", path: "/v1/upgrade/stage?dryRun=true", body });
    if (!fetched.ok) return fetched.error.code === "operation" ? refusalOf(client, fetched.error) : fetched;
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
  // The fault may lie in the node's own slot, whose pieces it takes unseen the first time and hashes the second.
  return !plan.ok && plan.error.code === "damaged" ? sendAndCheck() : plan;
}

/**
 * An operation says only in words why it failed. Where they are those that the node has for a release that runs already, that is
 * the reason. The answer alone would not do: after a download that failed it is about an earlier bundle.
 */
async function refusalOf(client: Client, failure: AppError): Promise<Result<never, AppError>> {
  const again = await readPlan(client, "/v1/upgrade/stage", {});
  if (again.ok || again.error.code !== "already-running") return err(failure);
  return failure.message.endsWith(again.error.message.replace(/^.*?: /, "")) ? again : err(failure);
}
