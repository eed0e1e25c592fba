/** Validates and stores the secrets that are sent with a claim, with a document or on their own. */
import { z } from "zod";

import type { ApplyOutcome } from "../../apply/service/model.ts";
import type { Document } from "../../config/document.ts";
import {
  MAX_SECRET_FILES,
  NODE_SECRETS_DIRECTORY,
  listReferencedSecretFiles,
  secretFilePath,
  validateSecretFile,
} from "../../config/secrets/secret-files.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { appError } from "../../lib/core/app-error.ts";
import {
  findMissingSecrets,
  restoreSecrets,
  snapshotSecrets,
  storeSecrets,
} from "../../provision/machine/store-secrets.ts";
import type { ApplyAnswer } from "../../api/wire.ts";
import { isProvisioning } from "./accept-document.ts";
import { isSecretContentField } from "../../config/secrets/secret-content.ts";
import { problem, type ErrorResponse, formatErrorForResponse } from "./problem.ts";
import type { ApiServices } from "./services.ts";
import { overlayKeyPathsByField } from "../../wireguard/render.ts";
import { isPasswordFieldChanged, isOutboundPasswordField } from "../../render/outbound/passwords.ts";
import { isChartFileName, listChartFiles } from "../../config/kubernetes/chart-files.ts";
import { pruneChartFiles } from "../../apply/chart-files.ts";
import { bodyErrorResponse } from "./body.ts";
import { MAX_DOCUMENT_BODY_BYTES } from "./route.ts";
import { compareSecrets } from "../../apply/compare-secrets.ts";
import { ensureFingerprintKey } from "../../apply/fingerprint-key.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import { type Result, ok } from "../../lib/core/result.ts";

export const requestSecretsSchema = z.record(z.string(), z.string()).meta({
  description: `Secrets by name. Each is stored as a file under ${NODE_SECRETS_DIRECTORY} for the document to refer to, and is never returned by the API, except for the VRRP password. An add-on's chart file is sent in base64 as chart-HASH.tgz, where HASH is the first 32 digits of its SHA-256.`,
});

const OPERATOR_CA = "api.operatorCA";

type Secrets = Readonly<Record<string, string>>;

/** Only chart files may take a request beyond the limit for a document. */
export function refuseOversizedBody({
  secrets = {},
  ...rest
}: {
  readonly secrets?: Secrets | undefined;
}): ErrorResponse | undefined {
  const others = Object.entries(secrets).flatMap(([name, text]) => (isChartFileName(name) ? [] : text));
  const isTooLarge = Buffer.byteLength(JSON.stringify(rest) + others.join("")) > MAX_DOCUMENT_BODY_BYTES;
  return isTooLarge ? bodyErrorResponse("too-large", MAX_DOCUMENT_BODY_BYTES) : undefined;
}

/** The chart files of this many recent documents are kept, for rollbacks and `cctl apply --previous`. */
const DOCUMENTS_WITH_CHART_FILES = 3;

/**
 * Prunes chart files after an apply of `text` that changed the add-ons. Other applies must not prune, because
 * `cluster apply` stores new chart files several steps before the document that names them.
 */
export async function pruneChartFilesAfterApply(
  { host, state }: Pick<ApiServices, "host" | "state">,
  text: string,
  { fields }: Pick<ApplyAnswer, "fields">,
): Promise<void> {
  if (!fields.some(({ path }) => path.startsWith("addons["))) return;
  const recent = state.documents
    .list()
    .slice(0, DOCUMENTS_WITH_CHART_FILES)
    .map((document) => document.text);
  await pruneChartFiles(host, [text, state.baseline.get()?.document.text ?? "", ...recent]);
}

/** Returns an error response if any secret is invalid, and undefined otherwise. */
export function refuseInvalidSecrets(secrets: Secrets = {}): ErrorResponse | undefined {
  const entries = Object.entries(secrets);
  const errors = entries.flatMap(([name, text]) => validateSecretFile(name, text) ?? []);
  if (entries.length > MAX_SECRET_FILES)
    errors.push(appError("secret-count", `a request may contain at most ${MAX_SECRET_FILES} secrets`));
  const [first] = errors;
  if (first === undefined) return undefined;
  return problem(400, `nothing was changed: ${errors.map(formatErrorForResponse).join("; ")}`, { reason: first.code });
}

/** Stores the secrets and, if the first boot has not finished, restarts bootstrap so that it finds them. */
export async function storeSecretsWithoutDocument(
  services: ApiServices,
  secrets: Secrets,
  isDryRun: boolean,
): Promise<ErrorResponse | ApplyAnswer> {
  const { host, state, bootstrap } = services;
  const names = Object.keys(secrets);
  const answer = { fields: [], restarted: [], files: [], consequences: [], warnings: [], secrets: names };
  if (isDryRun) {
    const compared = await compareWithSecretsInUse(services, secrets);
    return compared.ok ? { ...answer, ...compared.value, status: "planned" } : storeFailed(compared.error);
  }
  // The installer may already have copied the secrets to the disk.
  if (services.install !== undefined && (await isProvisioning(services))) {
    const error = "the installation is running; send the secrets after the node has rebooted from its disk";
    return problem(409, error, { reason: "busy" });
  }
  const stored = await storeSecrets(host, secrets);
  if (!stored.ok) return storeFailed(stored.error);
  if (state.baseline.get() !== undefined) return { ...answer, status: "reconciled" };
  const started = await bootstrap.startUnlessRunning();
  if (started.ok) return { ...answer, status: "applied" };
  return problem(
    503,
    `the secrets were stored, but bootstrap failed to start: ${formatErrorForResponse(started.error)}`,
    {
      reason: "bootstrap",
    },
  );
}

async function compareWithSecretsInUse(
  { host, state, config }: ApiServices,
  secrets: Secrets,
): Promise<Result<Pick<ApplyAnswer, "comparedSecrets">, AppError>> {
  const baseline = state.baseline.get();
  if (baseline === undefined) return ok({});
  const node = {
    baseline,
    running: config.parse(baseline.document.text, NOW_MS_FOR_APPLIED_DOCUMENT).document,
    fingerprintKey: ensureFingerprintKey(state.meta, host.random),
    operatorCA: state.claim.get()?.operatorCA,
  };
  const compared = await compareSecrets(host, node, secrets);
  return compared.ok ? ok({ comparedSecrets: compared.value }) : compared;
}

/** Stores the secrets before the apply reads them, and restores the previous ones if the apply is refused. */
export async function storeSecretsAndApply(
  { host, state }: Pick<ApiServices, "host" | "state">,
  secrets: Secrets,
  apply: { readonly plan: () => Promise<ApplyOutcome>; readonly run: () => Promise<ApplyOutcome> },
): Promise<ApplyOutcome | ErrorResponse> {
  if (Object.keys(secrets).length === 0) return apply.run();
  const planned = await apply.plan();
  if (planned.kind === "refused") return planned;
  // The apply writes the files in its plan itself, and rolls them back with the others.
  const written = new Set(planned.answer.files.map(({ path }) => path));
  const others = Object.fromEntries(Object.entries(secrets).filter(([name]) => !written.has(secretFilePath(name))));
  const before = await snapshotSecrets(host, Object.keys(others));
  if (!before.ok) return storeFailed(before.error);
  const created = await host.files.mkdir(NODE_SECRETS_DIRECTORY, { mode: 0o700 });
  const stored = created.ok ? await storeSecrets(host, others) : created;
  if (!stored.ok) return storeFailed(stored.error);
  const documentId = state.baseline.get()?.document.id;
  const outcome = await apply.run();
  if (outcome.kind === "answer") return { ...outcome, answer: { ...outcome.answer, secrets: Object.keys(secrets) } };
  // A failure after the document was recorded, such as Helm's, leaves the node running with these secrets.
  if (state.baseline.get()?.document.id !== documentId) return outcome;
  const restored = await restoreSecrets(host, before.value);
  return restored.ok ? outcome : storeFailed(restored.error);
}

/**
 * Lists the secrets that the node lacks and that `cctl` may find beside the document. The caller has already claimed
 * the node, so the operator CA is needed only if the apply changes it. An apply also needs only the keys whose files it
 * writes, and passwords whose source changed.
 */
export async function findMissingSecretsForApply(
  { host }: Pick<ApiServices, "host">,
  document: Document,
  plan?: Pick<ApplyAnswer, "fields" | "files">,
): Promise<Pick<ApplyAnswer, "missingSecrets">> {
  const changes = (prefix: string): boolean | undefined => plan?.fields.some(({ path }) => path.startsWith(prefix));
  const fileOf = overlayKeyPathsByField(document);
  const needed = listReferencedSecretFiles(document, (field) => {
    if (field.startsWith(OPERATOR_CA)) return changes(OPERATOR_CA) === true;
    if (isSecretContentField(field)) return true;
    if (field.startsWith("ha.")) return changes("ha.authPassFrom.") ?? true;
    if (field.startsWith("backup.")) return changes("backup.s3.") ?? true;
    if (isOutboundPasswordField(field)) return plan === undefined || isPasswordFieldChanged(plan.fields, field);
    return plan?.files.some(({ path }) => path === fileOf.get(field)) ?? true;
  });
  const missing = await findMissingSecrets(host, [
    ...new Set([...needed, ...listChartFiles(document)].map(({ name }) => name)),
  ]);
  return missing.length === 0 ? {} : { missingSecrets: missing };
}

const storeFailed = (error: AppError): ErrorResponse =>
  problem(503, formatErrorForResponse(error), { reason: "not-written" });
