/**
 * Commands that produce cluster credentials: a kubeconfig, a join token or a worker document. The credential goes to
 * standard output or a private file, and notices go to stderr.
 */
import { stringify } from "yaml";
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Finding, formatFinding, hasErrors } from "../../lib/core/finding.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { checkDocumentOffline } from "../../offline/check-document.ts";
import type { JoinTokenAnswer, JoinTokenBody } from "../../api/wire.ts";
import { ignoreKubeconfig } from "../actions/keep-out-of-git.ts";
import { printResponse } from "../shell/print-response.ts";
import type { ParsedArguments, FlagSpec } from "../../lib/core/arguments.ts";
import { type ApiResponse, type NodeClient, createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { printWarnings } from "../shell/print-warnings.ts";
import { parseGrantOptions, requestKubeconfig } from "./kubeconfig-request.ts";
import { kubeconfigGrantCommands } from "./revocation/kubeconfigs.ts";
import { buildWorkerDocument, listWorkerNotices, type WorkerSettings } from "./worker-document.ts";
import { readReportedSettings } from "../../config/old-defaults.ts";

const fileFlags: readonly FlagSpec[] = [
  {
    name: "output-file",
    value: "FILE",
    help: "Write to this file (mode 0600) instead of standard output",
  },
  { name: "to", value: "FILE", help: "Write to this file (same as --output-file)" },
  { name: "force", help: "Overwrite the file if it exists" },
];
const expiryFlag: FlagSpec = {
  name: "expiry",
  value: "TIME",
  help: "Set how long the token is valid, 1m to 24h (default: 1h)",
};

export const clusterCredentialCommands: readonly CctlCommand[] = [
  {
    words: ["kubeconfig"],
    operands: "ADDR",
    summary: "Issue a kubeconfig that can be revoked",
    example: "cctl kubeconfig node1 --output-file shop.kubeconfig",
    flags: [
      { name: "user", value: "NAME", help: "Issue it to this user (default: you)" },
      { name: "role", value: "admin|view", help: "Set the role (required for others; default for you: admin)" },
      { name: "lifetime", value: "DURATION", help: "Set how long it is valid, 1m to 365d (default: 365d)" },
      { name: "emergency", help: "Get the key that works without RBAC and cannot be revoked" },
      {
        name: "server",
        value: "HOST[:PORT]",
        help: "Set the API server (default: cluster endpoint, else the controller)",
      },
      ...fileFlags,
    ],
    run: kubeconfig,
  },
  ...kubeconfigGrantCommands,
  {
    words: ["join-token"],
    operands: "ADDR",
    summary: "Create a token on a controller for a node to join the cluster",
    example: "cctl join-token c1 --role worker --expiry 1h",
    flags: [
      { name: "role", value: "worker|controller", help: "Set the role of the joining node (default: worker)" },
      expiryFlag,
      ...fileFlags,
    ],
    run: joinToken,
  },
  {
    words: ["worker-config"],
    operands: "ADDR",
    summary: "Generate a document for a new worker to join a controller's cluster",
    example: "cctl worker-config c1 --name w1 --output-file w1.yaml",
    flags: [
      { name: "name", value: "NAME", help: "Set the worker's node.name" },
      { name: "label", value: "KEY=VALUE,…", help: "Set labels on the worker's Kubernetes Node object" },
      { name: "install-disk", value: "DISK", help: "Install to this disk: a /dev path or KEY=VALUE,… (type=nvme)" },
      expiryFlag,
      ...fileFlags,
    ],
    run: workerConfig,
  },
];

async function kubeconfig(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const grant = await parseGrantOptions(context, args);
  if (!grant.ok) return grant;
  const connected = await checkOutputFileAndConnect(context, args);
  if (!connected.ok) return connected;
  const file = outputFileOf(args);
  const ignored = file === undefined ? ok(undefined) : await ignoreKubeconfig(context, file);
  if (!ignored.ok) return ignored;
  const answer = await requestKubeconfig(context, connected.value, grant.value, args.flags.get("server"));
  if (!answer.ok) return answer;
  const { kubeconfig: text, warnings } = answer.value.json;
  printWarnings(context.io, warnings);
  return writeCredential(context, args, { text, answer: answer.value });
}

async function joinToken(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const role = args.flags.get("role") ?? "worker";
  if (role !== "worker" && role !== "controller") {
    return fail("usage", `invalid token role '${role}': expected worker or controller`);
  }
  const connected = await checkOutputFileAndConnect(context, args);
  if (!connected.ok) return connected;
  const answer = await createJoinToken(connected.value, args, role);
  if (!answer.ok) return answer;
  const { token, id, expiresAt } = answer.value.json;
  context.io.err(
    `token ${escapeControlChars(id)} lets a ${role} join the cluster until ${escapeControlChars(expiresAt)}\n`,
  );
  return writeCredential(context, args, { text: `${token}\n`, answer: answer.value });
}

async function workerConfig(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const settings = parseWorkerSettings(args);
  if (!settings.ok) return settings;
  const connected = await checkOutputFileAndConnect(context, args);
  if (!connected.ok) return connected;
  const client = connected.value;
  const config = await client.get("/v1/config");
  if (!config.ok) return config;
  const nowMs = context.clock.nowMs();
  const running = config.value.json.document;
  const inherited = readReportedSettings(config.value.json);
  const { document, written } = parseDocument(running, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT, inherited });
  if (document === undefined) return fail("document", `this client cannot parse the document of ${client.label}`);
  // An inherited kubelet directory is left out, because the worker gets it from the join token.
  const worker = { ...settings.value, kubeletDirectory: written?.cluster?.kubeletDirectory };
  // Validate a draft before creating the token. If the document were refused later, the unused token would only be a
  // security risk.
  const draft = validateWorkerDocument(
    stringify(buildWorkerDocument(document, worker, { tokenFrom: { file: "/token" } })),
    nowMs,
  );
  if (!draft.ok) return draft;
  const minted = await createJoinToken(client, args, "worker");
  if (!minted.ok) return minted;
  const { token, expiresAt } = minted.value.json;
  const header = `# A worker of cluster ${document.cluster.name}. Its token lets anybody in until ${escapeControlChars(expiresAt)}: keep it to yourself.\n`;
  const text = header + stringify(buildWorkerDocument(document, worker, { token }), { lineWidth: 0 });
  const checked = validateWorkerDocument(text, nowMs);
  if (!checked.ok) return checked;
  for (const warning of checked.value.warnings) context.io.err(`${formatFinding(warning)}\n`);
  for (const notice of listWorkerNotices(document, checked.value.document, settings.value))
    context.io.err(`${escapeControlChars(notice)}\n`);
  return writeCredential(context, args, { text });
}

/** Validates the worker's document. Returns it with its warnings, or an error with all findings. */
function validateWorkerDocument(
  text: string,
  nowMs: number,
): Result<{ readonly document: Document; readonly warnings: readonly Finding[] }, AppError> {
  const { document, findings } = checkDocumentOffline(text, { file: "the worker's document", nowMs });
  if (document !== undefined && !hasErrors(findings)) return ok({ document, warnings: findings });
  return fail("document", "the generated worker document is invalid and was not written", {
    details: findings.flatMap((finding) => formatFinding(finding).split("\n")),
  });
}

function parsePairs(text: string | undefined, what: string): Result<Readonly<Record<string, string>>, AppError> {
  const pairs: Record<string, string> = Object.create(null) as Record<string, string>;
  for (const pair of text === undefined ? [] : text.split(",")) {
    const [, key, value] = /^([^=]+)=(.*)$/.exec(pair) ?? [];
    if (key === undefined || value === undefined) return fail("usage", `invalid ${what} '${pair}': expected KEY=VALUE`);
    pairs[key] = value;
  }
  return ok({ ...pairs });
}

function parseWorkerSettings({ flags }: ParsedArguments): Result<WorkerSettings, AppError> {
  const labels = parsePairs(flags.get("label"), "label");
  if (!labels.ok) return labels;
  const [name, disk] = [flags.get("name"), flags.get("install-disk")];
  const settings = { labels: labels.value, ...(name === undefined ? {} : { name }) };
  if (disk === undefined) return ok(settings);
  const installDisk = disk.startsWith("/") ? ok(disk) : parsePairs(disk, "--install-disk selector");
  return installDisk.ok ? ok({ ...settings, installDisk: installDisk.value }) : installDisk;
}

async function createJoinToken(
  client: NodeClient,
  args: ParsedArguments,
  role: JoinTokenBody["role"],
): Promise<Result<ApiResponse<JoinTokenAnswer>, AppError>> {
  const requestedExpiry = args.flags.get("expiry");
  const body: JoinTokenBody = { role, ...(requestedExpiry === undefined ? {} : { expiry: requestedExpiry }) };
  return client.post("/v1/join-token", body);
}

const outputFileOf = ({ flags }: ParsedArguments): string | undefined => flags.get("output-file") ?? flags.get("to");

/** Checks the output file before any credential is created, then returns the node's client. */
async function checkOutputFileAndConnect(
  context: CctlContext,
  args: ParsedArguments,
): Promise<Result<NodeClient, AppError>> {
  const file = outputFileOf(args);
  const existing = file === undefined ? ok(null) : await context.files.stat(file);
  if (!existing.ok) return existing;
  if (existing.value !== null && !args.flags.has("force")) return fileExistsError(file ?? "");
  return createNodeClient(context, args.positionals[0] ?? "");
}

const fileExistsError = (file: string): Result<never, AppError> =>
  fail("file", `${file} already exists`, { hint: "pass --force to overwrite it" });

/**
 * Writes the credential to the output file or standard output. JSON and YAML output show `answer`; without it, `text`
 * is printed in every format.
 */
async function writeCredential(
  context: CctlContext,
  args: ParsedArguments,
  { text, answer }: { readonly text: string; readonly answer?: ApiResponse },
): Promise<Result<number, AppError>> {
  const file = outputFileOf(args);
  if (file === undefined) {
    if (answer === undefined) context.io.out(escapeControlChars(text, "line-feeds"));
    else printResponse(context, answer, () => escapeControlChars(text, "line-feeds"));
    return ok(cctlExitCodes.done);
  }
  const shouldOverwrite = args.flags.has("force");
  const written = await context.files.write(file, text, { mode: 0o600, ...(shouldOverwrite ? {} : { isNew: true }) });
  if (!written.ok) return written.error.code === "EEXIST" ? fileExistsError(file) : written;
  context.io.err(`written to ${file}\n`);
  return ok(cctlExitCodes.done);
}
