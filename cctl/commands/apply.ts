/**
 * Implements `cctl apply` and `cctl diff`, which plan a change to a running node, confirm it, apply it and follow it to
 * the end.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { ApplyAnswer, ApplyBody } from "../../api/wire.ts";
import { printJsonOrYaml, printResponse } from "../shell/print-response.ts";
import type { FlagSpec, ParsedArguments } from "../../lib/core/arguments.ts";
import { type ApiResponse, type NodeClient, createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { readValidatedDocument } from "../cli/document-file.ts";
import {
  pendingChangeFromOutcome,
  promptToKeepChange,
  refuseIfChangePending,
  waitForApplyPendingOrDone,
} from "../actions/confirm.ts";
import { lintDocumentSecrets, refuseChangedDocumentSecrets } from "../actions/document-secrets.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { sendFirstDocument } from "../actions/first-document.ts";
import { type NodeApiWriteOutcome, followOperation, sendWriteWithProgress } from "../shell/follow.ts";
import { PRUNE_FLAG, explainPruneRefusal, formatApplyCommand, readPruneRequest } from "../actions/prune.ts";
import { completeRecipientsForNode, keepNodeRecipients } from "../actions/recipients.ts";
import { KEY_ELSEWHERE_FLAG, readRecipientFlags } from "../cli/recipient-flags.ts";
import { sendRecoveryKeyIfNeeded } from "../actions/recovery-key.ts";
import {
  type SecretsByName,
  collectSecretsNextToDocument,
  readSecretFlags,
  secretFlagSpec,
} from "../actions/secrets.ts";
import { addVolumeRecoveryKeys } from "../actions/volume-recovery-keys.ts";
import { failIfRolledBack, formatNewTunnelKeys } from "./apply-tunnel.ts";
import { rollOutDocumentToControllers } from "../cluster/apply.ts";
import { formatOperationDetails } from "../output/lists.ts";
import {
  findChangedSecretWarnings,
  formatApplyPlan,
  formatApplyResult,
  formatConfigStatus,
  listLockoutRiskFields,
} from "../output/plan.ts";
import { NO_BACKUP_FLAG } from "../cli/no-backup-flag.ts";
import { prepareCopyStep } from "../applications/single-apply.ts";
import { controllerFlag, prepareTaintsStep } from "./apply-taints.ts";
import { selectChartFilesToSend } from "../cli/chart-files.ts";
import { confirmPlan, runChange } from "../shell/change.ts";
import { diffClusterFile } from "../documents/report.ts";
import { JOIN_KUBERNETES_FLAG, readK0sConsent, toK0sConsentHeader } from "../cli/k0s-consent.ts";
import { refuseOldFounder } from "../actions/old-release.ts";

const ownPatchFlag: FlagSpec = {
  name: "own-patch",
  help: "Allow a k0s patch that overrides settings managed by Corium",
};

const tunnelFlag: FlagSpec = {
  name: "tunnel",
  help: "Allow adding, removing or changing a tunnel that Kubernetes does not run over",
};

/** Returns the request fields for the flags that allow what a plain apply refuses. */
const toPermissionFields = ({ flags }: ParsedArguments): Pick<ApplyBody, "acknowledge" | "tunnel"> => ({
  ...(flags.has("own-patch") ? { acknowledge: true } : {}),
  ...(flags.has("tunnel") ? { tunnel: true } : {}),
});

export const applyCommands: readonly CctlCommand[] = [
  {
    words: ["apply"],
    operands: "ADDR…",
    summary: "Apply a document to a node, or its cluster settings to several controllers",
    example: "cctl apply node1 -f node.yaml --dry-run",
    editsDocument: true,
    flags: [
      { name: "file", short: "f", value: "FILE", help: "Read the document from FILE (- for standard input)" },
      { name: "previous", short: "p", help: "Apply the node's previous document instead of a file" },
      { name: "dry-run", help: "Show the plan without applying it" },
      { name: "if-match", value: "ETAG", help: "Apply only if the node's ETag still matches (default: the plan's)" },
      {
        name: "confirm-within",
        value: "DURATION",
        help: "Roll back unless confirmed within this time (5s to 1h)",
      },
      controllerFlag,
      secretFlagSpec,
      PRUNE_FLAG,
      NO_BACKUP_FLAG,
      KEY_ELSEWHERE_FLAG,
      ownPatchFlag,
      tunnelFlag,
      JOIN_KUBERNETES_FLAG,
    ],
    run: (context, args) =>
      args.positionals.length > 1 ? rollOutDocumentToControllers(context, args) : apply(context, args),
  },
  {
    words: ["diff"],
    operands: "[ADDR]",
    summary: "Show what an apply would change or, without --file, any drift",
    example: "cctl diff node1 -f node.yaml",
    flags: [
      {
        name: "file",
        short: "f",
        value: "FILE",
        help: "Compare with this document or, without ADDR, cluster file (- for stdin)",
      },
      ownPatchFlag,
      tunnelFlag,
    ],
    run: diff,
  },
];

async function apply(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const file = args.flags.get("file");
  const isPrevious = args.flags.has("previous");
  if (file === undefined && !isPrevious && args.flags.has("secret")) return applySecrets(context, args);
  if ((file === undefined) !== isPrevious)
    return fail("usage", "apply requires exactly one of --file FILE and --previous");
  const request = readPruneRequest(args);
  if (!request.ok) return request;
  const localDocument = file === undefined ? undefined : await readValidatedDocument(context, file, "node in service");
  if (localDocument !== undefined && !localDocument.ok) return localDocument;
  const explicit = await readSecretFlags(context, args, localDocument?.value);
  if (!explicit.ok) return explicit;
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const text =
    localDocument === undefined
      ? await fetchPreviousDocument(client.value)
      : await completeRecipientsForNode(context, client.value, localDocument.value.text, readRecipientFlags(args));
  if (!text.ok) return text;
  const confirmWithin = args.flags.get("confirm-within");
  const body: ApplyBody = {
    document: text.value,
    ...(confirmWithin === undefined ? {} : { confirmWithin }),
    ...toPermissionFields(args),
    prune: request.value.prune,
  };
  const { label } = client.value;
  // In a dry run the node plans as if it had the secrets, but does not store them.
  const withSecrets = (secrets: SecretsByName): ApplyBody =>
    Object.keys(secrets).length === 0 ? body : { ...body, secrets };
  const isDryRun = args.flags.has("dry-run");
  const ifMatch = quoteEtag(args.flags.get("if-match"));
  const consent = toK0sConsentHeader(readK0sConsent(args));
  const planWith = (secrets: SecretsByName) =>
    client.value.post(
      "/v1/config?dryRun=true",
      withSecrets(secrets),
      isDryRun && ifMatch ? { ...consent, "If-Match": ifMatch } : consent,
    );
  const firstPlan = await planWith(explicit.value);
  if (!firstPlan.ok) return err(explainPruneRefusal(firstPlan.error, request.value));
  const { status, firstBoot, missingSecrets = [] } = firstPlan.value.json;
  const isCurrent = firstBoot && refuseOldFounder(firstPlan.value.headers, text.value);
  if (isCurrent?.ok === false) return isCurrent;
  if (!isDryRun && status === "unchanged") {
    const noPendingChange = await refuseIfChangePending(client.value);
    if (!noPendingChange.ok) return noPendingChange;
  }
  const node = { client: client.value, plan: firstPlan.value.json };
  const isImplicit = ({ name }: { readonly name: string }): boolean => !Object.hasOwn(explicit.value, name);
  const current = localDocument && (await refuseChangedDocumentSecrets(context, node, localDocument.value, isImplicit));
  if (current?.ok === false) return current;
  const charts = selectChartFilesToSend(localDocument?.value.chartFiles ?? [], missingSecrets);
  if (!charts.ok) return charts;
  // Only secrets that the local document references are sent, so a node cannot request any other file.
  const missing = (localDocument?.value.secretFiles ?? [])
    .map(({ name }) => name)
    .filter((name) => missingSecrets.includes(name) && !Object.hasOwn(explicit.value, name));
  const adjacentSecrets =
    localDocument === undefined || isDryRun
      ? ok({})
      : await collectSecretsNextToDocument(context, localDocument.value, missing);
  if (!adjacentSecrets.ok) return adjacentSecrets;
  const secrets: SecretsByName = { ...explicit.value, ...adjacentSecrets.value, ...charts.value };
  const names = Object.keys(secrets);
  const planned = Object.keys(adjacentSecrets.value).length === 0 ? firstPlan : await planWith(secrets);
  if (!planned.ok) return planned;
  const plan = planned.value.json;
  const taints = await prepareTaintsStep(context, args, { worker: client.value, text: text.value, plan });
  if (!taints.ok) return taints;
  const skipsBackup = args.flags.has(NO_BACKUP_FLAG.name);
  const copies = await prepareCopyStep(context, { client: client.value, plan }, { text: text.value, skipsBackup });
  if (!copies.ok) return copies;
  const formatPlan = (): string => formatApplyPlan(plan, label, context.paint) + copies.value.text;
  const isUnchanged = plan.status === "unchanged" && names.length === 0;
  const addRecoveryKeys = async (): Promise<unknown> =>
    localDocument && !plan.firstBoot && addVolumeRecoveryKeys(context, client.value, localDocument.value.document);
  if (isDryRun || (isUnchanged && taints.value === undefined)) {
    if (!isDryRun) await addRecoveryKeys();
    printResponse(context, planned.value, formatPlan);
    if (copies.value.error !== undefined) return err(copies.value.error);
    const allowed = isDryRun ? await predictRefusal(client.value, plan, confirmWithin) : ok(undefined);
    return allowed.ok ? ok(cctlExitCodes.done) : allowed;
  }
  const limited = requireTimeLimit(plan, confirmWithin);
  if (!limited.ok) return limited;
  const secretsNote = names.length === 0 ? "" : `, with the secrets ${names.join(", ")},`;
  const agreed = await confirmPlan(context, {
    text: formatPlan(),
    error: copies.value.error,
    question: `Apply this plan${secretsNote} to ${label}`,
  });
  if (!agreed.ok) return agreed;
  await addRecoveryKeys();
  if (isUnchanged && taints.value !== undefined) {
    if (context.output !== "text") printJsonOrYaml(context, plan);
    return taints.value();
  }
  const copied = await copies.value.execute();
  if (!copied.ok) return copied;
  const keySent = plan.firstBoot && (await sendRecoveryKeyIfNeeded(context, client.value, text.value));
  if (keySent?.ok === false) return keySent;
  const etag = ifMatch ?? planned.value.headers.get("etag") ?? plan.etag;
  const headers: Readonly<Record<string, string>> = etag === undefined ? consent : { ...consent, "If-Match": etag };
  const write = () =>
    plan.firstBoot !== undefined
      ? sendFirstDocument(client.value, withSecrets(secrets), plan, headers)
      : client.value.post("/v1/config", withSecrets(secrets), headers);
  const follow = confirmWithin === undefined ? followOperation : waitForApplyPendingOrDone;
  const result = await sendWriteWithProgress(context, client.value, { kind: "apply", write, follow });
  if (!result.ok) return result;
  const finished = await finishApply(context, args, { client: client.value, plan, outcome: result.value });
  return finished.ok && taints.value !== undefined ? taints.value() : finished;
}

function requireTimeLimit(plan: ApplyAnswer, confirmWithin: string | undefined): Result<void, AppError> {
  const guarded = listLockoutRiskFields(plan);
  if (guarded.length > 0 && confirmWithin === undefined) {
    const hint =
      "pass --confirm-within 2m: the node then rolls back unless you confirm in that time over a new connection";
    return fail("needs-confirmation", `changing ${guarded.join(", ")} could lock you out; nothing was changed`, {
      hint,
    });
  }
  return ok(undefined);
}

/** A node plans a dry run even if it would refuse the apply itself. */
async function predictRefusal(
  client: NodeClient,
  plan: ApplyAnswer,
  confirmWithin: string | undefined,
): Promise<Result<void, AppError>> {
  const { firstBoot } = plan;
  if (firstBoot === undefined) {
    const limited = requireTimeLimit(plan, confirmWithin);
    return limited.ok ? refuseIfChangePending(client) : limited;
  }
  if (firstBoot.isProvisioning === true)
    return fail("busy", `${client.label} is being set up, and accepts no document`);
  if (firstBoot.problems.length > 0) return fail("refused", `${client.label} would refuse this document`);
  return confirmWithin === undefined
    ? ok(undefined)
    : fail("refused", "--confirm-within needs a node in service, because a first boot cannot roll back");
}

/** Prints the outcome of an apply, or asks whether to keep a change that awaits confirmation. */
async function finishApply(
  context: CctlContext,
  args: ParsedArguments,
  {
    client,
    plan,
    outcome,
  }: { readonly client: NodeClient; readonly plan: ApplyAnswer; readonly outcome: NodeApiWriteOutcome<ApplyAnswer> },
): Promise<Result<number, AppError>> {
  const confirmWithin = args.flags.get("confirm-within");
  const pending = pendingChangeFromOutcome(outcome, plan);
  if (pending !== undefined && confirmWithin !== undefined) {
    const kept = plan.tunnels && (await failIfRolledBack(context, client, pending.id));
    if (kept?.ok === false) return kept;
    if (context.output !== "text") printJsonOrYaml(context, pending.answer);
    else context.io.out(formatNewTunnelKeys(pending.answer, client.name));
    return promptToKeepChange(context, {
      client,
      node: args.positionals[0] ?? "",
      within: confirmWithin,
      ...pending,
    });
  }
  if (outcome.kind === "answer") return followAndPrintResult(context, client, outcome.answer);
  const { operation } = outcome;
  context.io.err("cctl: the response was lost, but the operation succeeded\n");
  if (context.output === "text") context.io.out(formatOperationDetails(operation));
  else printJsonOrYaml(context, operation);
  return ok(cctlExitCodes.done);
}

/** Restores the double quotes around an ETag, which a shell strips. */
const quoteEtag = (etag: string | undefined): string | undefined =>
  etag === undefined || etag === "*" || etag.includes('"') ? etag : `"${etag}"`;

/** Sends secrets without a document, for the document that the node already has. */
async function applySecrets(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const other = ["if-match", "confirm-within", "controller", "own-patch", "tunnel", "kubernetes", "prune"].find(
    (flag) => args.flags.has(flag),
  );
  if (other !== undefined) return fail("usage", `--${other} applies only to a document; also pass --file FILE`);
  const secrets = await readSecretFlags(context, args);
  if (!secrets.ok) return secrets;
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const { label } = client.value;
  const names = Object.keys(secrets.value).join(", ");
  return runChange(context, args, {
    text: `${args.flags.has("dry-run") ? "would" : "will"} send these secrets to ${label}: ${names}\n`,
    data: { status: "planned", secrets: Object.keys(secrets.value) },
    question: `Send the secrets ${names} to ${label}`,
    async execute() {
      const sent = await client.value.post("/v1/config", { secrets: secrets.value });
      if (!sent.ok) return sent;
      const next =
        sent.value.json.status === "applied"
          ? "the node now continues with them"
          : "to replace a secret that is in use, apply the document again";
      return ok({ text: `secrets stored: ${names}; ${next}\n`, response: sent.value });
    },
  });
}

async function fetchPreviousDocument(client: NodeClient): Promise<Result<string, AppError>> {
  const answer = await client.get("/v1/config/previous");
  return answer.ok ? keepNodeRecipients(client, answer.value.json.document) : answer;
}

async function followAndPrintResult(
  context: CctlContext,
  client: NodeClient,
  result: ApiResponse<ApplyAnswer>,
): Promise<Result<number, AppError>> {
  const { operation } = result.json;
  const outcome = operation === undefined ? undefined : await followOperation(context, client, operation);
  if (outcome !== undefined && !outcome.ok) return outcome;
  printResponse(context, result, formatApplyResult);
  return ok(cctlExitCodes.done);
}

async function diff(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const file = args.flags.get("file");
  if (args.positionals.length === 0)
    return file === undefined
      ? fail("usage", "diff requires ADDR, or --file with a cluster file")
      : diffClusterFile(context, file);
  const document = file === undefined ? undefined : await readValidatedDocument(context, file, "node in service");
  if (document !== undefined && !document.ok) return document;
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  if (document === undefined) {
    const status = await client.value.get("/v1/config/status");
    if (!status.ok) return status;
    printResponse(context, status.value, (answer) => formatConfigStatus(answer, context.paint));
    const isInSync = status.value.json.state === "in-sync";
    return ok(isInSync ? cctlExitCodes.done : cctlExitCodes.notWished);
  }
  const text = await keepNodeRecipients(client.value, document.value.text);
  if (!text.ok) return text;
  const body: ApplyBody = { document: text.value, ...toPermissionFields(args) };
  const planned = await client.value.post("/v1/config?dryRun=true", body);
  if (!planned.ok) return err(explainPruneRefusal(planned.error, { command: formatApplyCommand(args), prune: [] }));
  const plan = planned.value.json;
  const secrets = await lintDocumentSecrets(context, { client: client.value, plan }, document.value);
  if (!secrets.ok) return secrets;
  printResponse(context, planned.value, (answer) => formatApplyPlan(answer, client.value.label, context.paint));
  for (const finding of secrets.value) context.io.err(`${formatFinding({ ...finding, severity: "warning" })}\n`);
  const isSame =
    plan.status === "unchanged" && plan.kubernetesNode === undefined && findChangedSecretWarnings(plan).length === 0;
  return ok(isSame && secrets.value.length === 0 ? cctlExitCodes.done : cctlExitCodes.notWished);
}
