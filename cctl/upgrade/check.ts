/** Everything that a node can refuse is refused here, before any slot is written. */
import { sizeOfPieces } from "../../bundle/pieces.ts";
import type { UpgradeAnswer, UpgradeBegun, UpgradePlan } from "../../contract/upgrade.ts";
import type { NodeAnswer } from "../../contract/wire.ts";
import { formatSize } from "../../disks/describe.ts";
import { type AppError, fail } from "../../kit/app-error.ts";
import { type Result, ok } from "../../kit/result.ts";
import { type Client, clientFor } from "../client.ts";
import type { Context } from "../context.ts";
import { printable } from "../printable.ts";
import type { Checked, Named, Wish } from "./model.ts";
import { type BundleFile, upload } from "./upload.ts";
import { patienceMs, runOperation, watchOperation } from "./watch.ts";

export const isUrl = (bundle: string): boolean => /^[a-z][a-z0-9+.-]*:\/\//i.test(bundle);

/** A line about one node, for whoever reads text. */
export function say(context: Context, client: Client, text: string): void {
  if (context.output === "text") context.io.out(`${printable(`${client.label}: ${text}`)}\n`);
}

/** Refusals are part of the one answer that the command prints, so the client prints none. */
export async function reach(context: Context, address: string): Promise<Result<Named, AppError>> {
  const client = await clientFor({ ...context, output: "text" }, address, { isUpgrading: true });
  if (!client.ok) return client;
  const answer = await client.value.get("/v1/node");
  return answer.ok ? ok({ address, client: client.value, node: answer.value.json as NodeAnswer }) : answer;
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
  const answer = await client.post(`/v1/upgrade/${route}?dryRun=true`, body);
  if (!answer.ok) return answer;
  const { plan } = answer.value.json as UpgradeBegun;
  return plan === undefined ? fail("protocol", `${client.label} answers without a plan`) : ok(plan);
}

export async function checkNode(
  context: Context,
  named: Named,
  wish: Wish,
  file: BundleFile | undefined,
): Promise<Result<Checked, AppError>> {
  const { client } = named;
  const status = await readUpgrade(client);
  if (!status.ok) return status;
  const { operation } = status.value;
  if (operation !== undefined && !wish.isDryRun && (wish.way === "apply" || operation.kind === "upgrade")) {
    say(context, client, `operation ${operation.id} (${operation.kind}) is under way; waiting for its end`);
    const ended = await watchOperation(context, client, operation.id, patienceMs(wish));
    if (!ended.ok) return ended;
    // A second rollback would lead to the release that the first one has left.
    if (wish.bundle === undefined && operation.kind === "upgrade") return ok(named);
  }
  const plan =
    wish.bundle === undefined ? await readPlan(client, wish.way, wish.trial) : await bring(context, client, wish, file);
  if (plan.ok) return ok({ ...named, plan: plan.value });
  return plan.error.code === "already-running" ? ok(named) : plan;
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
    if (!fetched.ok) return fetched;
  } else {
    const sent = await upload(context, client, file);
    if (!sent.ok) return sent;
    const size = sizeOfPieces(file.pieces);
    const share = `${formatSize(sent.value)}, ${Math.round((100 * sent.value) / size)} %`;
    say(context, client, `sent ${sent.value} of ${size} bytes (${share})`);
  }
  return readPlan(client, "stage", consent);
}
