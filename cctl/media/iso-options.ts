/** Reads and validates everything that `cctl iso customize` was asked to add. */
import type { Document } from "../../config/document.ts";
import { describeNetworkArgProblems } from "../../config/kernel/network-args.ts";
import { secretFilePath } from "../../config/secrets/secret-files.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { type OperatorCa, parseOperatorCa } from "../../lib/pki/authority.ts";
import { checkDocumentOffline } from "../../offline/check-document.ts";
import type { CctlContext } from "../cli/context.ts";
import { readValidatedDocument } from "../cli/document-file.ts";
import { readSecretFlagsAndCharts } from "../actions/secrets.ts";
import { formatRecoveryKeyWarning, waitsForRecoveryKey } from "./iso-summary.ts";
import { findDocumentSourceArg, validateMediaKernelArgs } from "./kernel-args.ts";
import type { IsoAdditions, IsoDocument } from "./model.ts";
import { readStoreOperatorCa } from "./overlay.ts";
import { lacksRecipients } from "../../config/edit/with-recipients.ts";
import { completeRecipients } from "../actions/recipients.ts";

export async function readIsoAdditions(
  context: CctlContext,
  args: ParsedArguments,
): Promise<Result<IsoAdditions, AppError>> {
  const kernelArgs = (args.repeated?.get("kernel-arg") ?? []).flatMap((text) => text.match(/\S+/g) ?? []);
  const invalid = validateMediaKernelArgs(kernelArgs);
  if (invalid !== undefined) return err(invalid);
  for (const warning of describeNetworkArgProblems(kernelArgs.join(" "))) context.io.err(`cctl: warning: ${warning}\n`);
  const file = args.flags.get("config");
  if (file === undefined && (args.repeated?.get("secret") ?? []).length > 0)
    return fail("usage", "--secret needs --config, because a node reads secrets only from next to its document");
  if (file === undefined && kernelArgs.length === 0 && !args.flags.has("operator-ca"))
    return fail("usage", "nothing to add; pass --operator-ca, --config or --kernel-arg");
  const documentSource = findDocumentSourceArg(kernelArgs);
  if (file !== undefined && documentSource !== undefined)
    return fail("usage", "--config and the kernel argument corium.config both name a document; pass only one");
  const authority = args.flags.has("operator-ca") ? await readStoreOperatorCa(context) : ok(undefined);
  if (!authority.ok) return authority;
  const document = file === undefined ? ok(undefined) : await readIsoDocument(context, args, file);
  if (!document.ok) return document;
  const conflict = authority.value && document.value && findClaimConflict(document.value.parsed, authority.value);
  if (conflict !== undefined) {
    return fail("usage", `--operator-ca conflicts with ${conflict} in ${file}`, {
      hint: "remove that field from the document, or omit --operator-ca",
    });
  }
  return ok({ kernelArgs, documentSource, authority: authority.value, document: document.value });
}

async function readIsoDocument(
  context: CctlContext,
  args: ParsedArguments,
  file: string,
): Promise<Result<IsoDocument, AppError>> {
  const read = await readValidatedDocument(context, file, "new node");
  if (!read.ok) return read;
  const secrets = await readSecretFlagsAndCharts(context, args, read.value);
  if (!secrets.ok) return secrets;
  // An unattended node has nobody else to get a key from.
  const completed = lacksRecipients(read.value.text)
    ? await completeRecipients(context, read.value, {})
    : ok(read.value.text);
  if (!completed.ok) return completed;
  const [text, { secretFiles }] = [completed.value, read.value];
  for (const { name } of secretFiles.filter((each) => !Object.hasOwn(secrets.value, each.name))) {
    context.io.err(
      `cctl: warning: the document references ${secretFilePath(name)}, which will not be on the ISO\n  hint: pass --secret ${name}=FILE, or send the secret to each node with cctl apply\n`,
    );
  }
  const { document: parsed } = checkDocumentOffline(text, { file, nowMs: context.clock.nowMs() });
  if (parsed === undefined) return fail("document", `${file} is invalid`);
  if (waitsForRecoveryKey(parsed)) context.io.err(`cctl: ${formatRecoveryKeyWarning(parsed)}\n`);
  return ok({ file: file === "-" ? "standard input" : file, text, parsed, secrets: secrets.value });
}

/** Returns the field of the document that contradicts a claim for this CA. */
function findClaimConflict({ api }: Document, { fingerprint }: OperatorCa): string | undefined {
  if (api?.enabled === false) return "api.enabled: false";
  if (api?.insecure === true) return "api.insecure";
  if (api?.operatorCAFrom !== undefined) return "api.operatorCAFrom";
  const own = api?.operatorCA === undefined ? undefined : parseOperatorCa(api.operatorCA);
  return own?.ok === true && own.value.fingerprint !== fingerprint ? "a different CA as api.operatorCA" : undefined;
}
