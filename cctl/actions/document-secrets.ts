/** Compares `secrets/` next to a node's own document with the node, for `cctl apply` and `cctl diff`. */
import type { ApplyAnswer } from "../../api/config.ts";
import { type SecretFileRef, listFieldsOfSecretFile } from "../../config/secrets/secret-files.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Finding, formatFinding } from "../../lib/core/finding.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import { isPasswordFieldChanged } from "../../render/outbound/passwords.ts";
import type { CctlContext } from "../cli/context.ts";
import type { DocumentFile } from "../cli/document-file.ts";
import type { NodeClient } from "../client/client.ts";
import { findChangedSecrets, listComparedSecretFiles, refuseChangedSecret } from "./changed-secrets.ts";
import { openSuppliedSecrets } from "./secrets.ts";

interface PlannedNode {
  readonly client: NodeClient;
  /** The node's response to the dry run of the document. */
  readonly plan: ApplyAnswer;
}

/** Returns a finding for each file that differs. Only the files that `isCompared` selects count. */
export async function lintDocumentSecrets(
  context: CctlContext,
  { client, plan }: PlannedNode,
  { document, directory }: DocumentFile,
  isCompared = (_file: SecretFileRef) => true,
): Promise<Result<readonly Finding[], AppError>> {
  if (plan.firstBoot !== undefined) return ok([]);
  const files = listComparedSecretFiles(document).filter(
    (file) => isCompared(file) && !plan.missingSecrets?.includes(file.name),
  );
  const compared = await findChangedSecrets(client, files, openSuppliedSecrets(context, { explicit: {}, directory }));
  if (!compared.ok) return compared;
  for (const warning of compared.value.warnings) context.io.err(`${client.label}: ${formatFinding(warning)}\n`);
  // The node's own plan covers a value that it has stored and does not use yet.
  const changed = compared.value.changed.filter(({ comparison }) => comparison !== "stored");
  return ok(
    changed.map((secret): Finding => {
      const { name, field, path = "", comparison } = secret;
      const fields = listFieldsOfSecretFile(document, name).filter((one) => !isPasswordFieldChanged(plan.fields, one));
      const use = { fields, node: client.name, listUsers: () => "NODE…" };
      return (
        // The hint below serves a file of unknown age too.
        refuseChangedSecret({ ...secret, comparison: comparison === "former" ? "former" : "new" }, use) ?? {
          severity: "error",
          code: "secret-changed",
          path: field,
          message: `${path} differs from the node's secret`,
          hint: `if the file is newer, first run \`cctl apply ${client.name} --secret ${name}=${shellQuote(path)}\`; otherwise put the current value in the file`,
        }
      );
    }),
  );
}

export async function refuseChangedDocumentSecrets(
  ...args: Parameters<typeof lintDocumentSecrets>
): Promise<Result<void, AppError>> {
  const findings = await lintDocumentSecrets(...args);
  if (!findings.ok) return findings;
  if (findings.value.length === 0) return ok(undefined);
  const details = findings.value.flatMap((finding) => formatFinding(finding).split("\n"));
  return fail("secret", `secrets/ differs from the secrets of ${args[1].client.label}; nothing was changed`, {
    details,
  });
}
