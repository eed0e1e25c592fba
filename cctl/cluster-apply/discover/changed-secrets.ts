/** Finds the secrets that differ on a machine in service, and the phase in which it gets each. */
import { isSecretContentField } from "../../../config/secrets/secret-content.ts";
import { listFieldsOfSecretFile, secretFilePath } from "../../../config/secrets/secret-files.ts";
import { listSecretFields } from "../../../config/secrets/secrets.ts";
import { isRepositoryPasswordField } from "../../../k0s/repository-passwords.ts";
import { hasErrorCode } from "../../../lib/core/app-error.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { ok } from "../../../lib/core/result.ts";
import { isOutboundPasswordField } from "../../../render/outbound/passwords.ts";
import { findChangedSecrets, listComparedSecretFiles, refuseChangedSecret } from "../../actions/changed-secrets.ts";
import type { SecretsByName, SuppliedSecrets } from "../../actions/secrets.ts";
import type { Known } from "../../engine/model.ts";
import { type ApplyRequest, type PlannedMachine, type RenderedMachine, problemFromError } from "../model.ts";

export interface SecretChanges {
  /** The secrets that the node reads at each use or does not use yet, which only have to be stored. */
  readonly stored: SecretsByName;
  /** The passwords of chart repositories, which all controllers change together. */
  readonly shared: SecretsByName;
  /** The passwords that change with the document and roll back with it, by field. */
  readonly rotate: SecretsByName;
  readonly findings: readonly Finding[];
}

const NO_SECRET_CHANGES: SecretChanges = { stored: {}, shared: {}, rotate: {}, findings: [] };

/** A secret that differs must not stop a repair, which then leaves the machines in service with their value. */
const isRepair = ({ replace, remove, restore }: ApplyRequest): boolean =>
  replace.size + remove.size > 0 || restore !== undefined;

const toWarning = (finding: Finding): Finding => ({ ...finding, severity: "warning", code: "secret-changed" });

export async function findSecretChanges(
  { client, document, current, status }: RenderedMachine,
  machines: readonly RenderedMachine[],
  supplied: SuppliedSecrets,
  request: ApplyRequest,
): Promise<Known<SecretChanges>> {
  if (!status.bootstrapped) return ok(NO_SECRET_CHANGES);
  // The dry run of the document compares secret content.
  const files = listComparedSecretFiles(document, (field) => !isSecretContentField(field));
  const compared = await findChangedSecrets(client, files, supplied);
  if (!compared.ok) {
    if (!isRepair(request) || hasErrorCode(compared.error, "unreachable", "interrupted")) return compared;
    return ok({ ...NO_SECRET_CHANGES, findings: [toWarning(problemFromError(compared.error))] });
  }
  const listUsers = (field: string): string =>
    machines
      .filter((one) => one.current && listSecretFields(one.current.document).some(({ path }) => path === field))
      .map((one) => one.client.name)
      .join(" ");
  const changes: Record<"stored" | "shared" | "rotate", Record<string, string>> = {
    stored: {},
    shared: {},
    rotate: {},
  };
  const findings = [...compared.value.warnings];
  for (const secret of compared.value.changed) {
    const { name, text } = secret;
    const fields = listFieldsOfSecretFile(current?.document ?? document, name);
    const refusal = refuseChangedSecret(secret, { fields, node: client.name, listUsers });
    const kept = listSecretFields(document).flatMap(({ path, source }) =>
      source?.file === secretFilePath(name) && fields.includes(path) && isOutboundPasswordField(path) ? path : [],
    );
    if (refusal !== undefined) findings.push(isRepair(request) ? toWarning(refusal) : refusal);
    else if (kept.length === 0) changes.stored[name] = text;
    else if (kept.every(isRepositoryPasswordField)) changes.shared[name] = text;
    else for (const field of kept) changes.rotate[field.replace(/From$/, "")] = text;
  }
  return ok({ ...changes, findings });
}

export function withSecretChanges(one: PlannedMachine, { rotate, findings }: SecretChanges): PlannedMachine {
  const { error = [], warning = [] } = Object.groupBy(findings, ({ severity }) => severity);
  const answer = one.answer && { ...one.answer, warnings: [...one.answer.warnings, ...warning] };
  return { ...one, rotate, problems: [...one.problems, ...error], ...(answer && { answer }) };
}
