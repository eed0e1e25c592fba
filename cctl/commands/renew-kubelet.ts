/** Implements `cctl pki renew-kubelet`, which brings back nodes whose kubelet certificate expired while they were off. */
import type { NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes, clusterFileFlag } from "../cli/context.ts";
import { createNodeClient, type NodeClient } from "../client/client.ts";
import { listRespondingNodes, notEnrolledError, selectNodes } from "../nodes/cluster-nodes.ts";
import { followOperation } from "../shell/follow.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";
import { IDENTITY_TIMEOUT_MS, type NodeStatusResult, queryNodeStatuses } from "../nodes/query-nodes.ts";
import { isUnknownRoute } from "../client/too-old.ts";
import { createJoinToken } from "../cluster/join-tokens.ts";
import { escapeControlChars } from "../output/printable.ts";
import { reissueExpiredCertificate } from "./pki.ts";

export const renewKubeletCommand: CctlCommand = {
  words: ["pki", "renew-kubelet"],
  operands: "[ADDR…]",
  summary: "Renew expired kubelet certificates, and restart k0s on those nodes",
  example: "cctl pki renew-kubelet -f cluster.yaml",
  flags: [clusterFileFlag],
  run,
};

const PATH = "/v1/kubelet/certificate";
const OUTCOMES = { renewed: "renewed the kubelet certificate", unchanged: "no renewal needed", failed: "failed" };

type ListNodes = () => ReturnType<typeof queryNodeStatuses>;

const isWorker = ({ status }: NodeStatusResult): boolean => status.ok && status.value.node.role === "worker";

async function run(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const selected = await selectNodes(context, args);
  if (!selected.ok) return selected;
  const { nodes: names, notEnrolled, checkIdentities } = selected.value;
  if (names.length === 0) {
    if (notEnrolled !== undefined) return err(notEnrolledError(notEnrolled.names, notEnrolled.path));
    return fail("usage", "give a list of nodes, or a cluster file with -f");
  }
  const reissued = await reissueExpiredCertificate(context);
  if (!reissued.ok) return reissued;
  const results = await queryNodeStatuses(context, { names, withinMs: IDENTITY_TIMEOUT_MS });
  if (!results.ok) return results;
  const identities = checkIdentities?.(listRespondingNodes(results.value));
  if (identities?.ok === false) return identities;

  let known: ReturnType<ListNodes> | undefined = checkIdentities && Promise.resolve(results);
  const listNodes: ListNodes = () => (known ??= queryNodeStatuses(context, { withinMs: IDENTITY_TIMEOUT_MS }));
  // The requests and operations of single nodes stay out of the report.
  const quiet: CctlContext = { ...context, output: "text", io: { ...context.io, out: () => undefined } };
  const nodes: { readonly name: string; readonly status: keyof typeof OUTCOMES }[] = [];
  const failures: AppError[] = [];
  // Controllers come first, because they sign the workers' certificates.
  for (const { name, status } of results.value.toSorted((a, b) => Number(isWorker(a)) - Number(isWorker(b)))) {
    if (context.io.signal.aborted) return fail("interrupted", "interrupted");
    const result = status.ok ? await renewNode(quiet, name, listNodes) : status;
    const outcome = result.ok ? result.value : "failed";
    nodes.push({ name, status: outcome });
    if (!result.ok) failures.push(result.error);
    if (context.output === "text") context.io.out(`${escapeControlChars(name)}: ${OUTCOMES[outcome]}\n`);
  }
  if (context.output !== "text") printJsonOrYaml(context, { nodes });
  const [first, ...others] = failures;
  if (first === undefined) return ok(cctlExitCodes.done);
  return err({
    ...first,
    details: [...(first.details ?? []), ...others.flatMap((each) => formatError(each).split("\n"))],
  });
}

async function renewNode(
  context: CctlContext,
  name: string,
  listNodes: ListNodes,
): Promise<Result<"renewed" | "unchanged", AppError>> {
  const client = await createNodeClient(context, name);
  if (!client.ok) return client;
  const status = await client.value.get("/v1/node");
  if (!status.ok) return status;
  const node = status.value.json;
  // A controller that has just been switched on may be renewing its certificates by itself.
  if (node.operation?.kind === "certificate-renew") {
    const followed = await followOperation(context, client.value, node.operation.id);
    if (!followed.ok) return followed;
  }
  const plan = await client.value.post(`${PATH}?dryRun=true`, {});
  if (!plan.ok && isUnknownRoute(plan.error)) {
    const hasExpired = node.certificates?.some((each) => each.name === "kubelet client" && each.daysLeft < 0);
    if (hasExpired === false) return ok("unchanged");
    return fail("too-old", `${name} runs a release that cannot renew its kubelet certificate`, {
      hint: `run \`cctl reset ${name}\`, which keeps only the data disks, and join the node again`,
    });
  }
  if (!plan.ok) return plan;
  if (plan.value.json.status === "unchanged") return ok("unchanged");
  const token = node.role === "worker" ? await createTokenFor(context, name, node, listNodes) : undefined;
  if (token?.ok === false) return token;
  const started = await client.value.post(PATH, token === undefined ? {} : { token: token.value });
  if (!started.ok) return started;
  const { operation } = started.value.json;
  if (operation === undefined) return ok("unchanged");
  const ended = await followOperation(context, client.value, operation);
  return ended.ok ? ok("renewed") : ended;
}

/** Finds the worker's controllers by the cluster's CA, because several clusters may have the same name. */
async function createTokenFor(
  context: CctlContext,
  name: string,
  { clusterID }: NodeAnswer,
  listNodes: ListNodes,
): Promise<Result<string, AppError>> {
  const known = await listNodes();
  if (!known.ok) return known;
  const issuers: NodeClient[] = [];
  for (const { address, node } of listRespondingNodes(known.value.filter((each) => !isWorker(each)))) {
    if (clusterID === undefined || node.clusterID !== clusterID) continue;
    const client = await createNodeClient(context, address);
    if (!client.ok) return client;
    issuers.push(client.value);
  }
  if (issuers.length > 0) return createJoinToken(context, issuers, "worker");
  return fail("not-in-service", `no controller of the cluster that ${name} joined responds`, {
    hint: `switch the controllers on, and check that \`cctl nodes\` lists them; if the cluster was recreated, run \`cctl reset ${name}\``,
  });
}
