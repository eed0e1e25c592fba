/**
 * Compares the operator's secret files with those of a node in service, and decides which to send. The node compares
 * them in a dry run, which needs the admin role, so no fingerprint leaves it.
 */
import type { SecretComparison } from "../../api/config.ts";
import type { Document } from "../../config/document.ts";
import { isSecretContentField } from "../../config/secrets/secret-content.ts";
import { type SecretFileRef, listReferencedSecretFiles } from "../../config/secrets/secret-files.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Finding } from "../../lib/core/finding.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import type { NodeClient } from "../client/client.ts";
import { type SuppliedSecrets, readSecrets } from "./secrets.ts";

export interface ChangedSecret extends SecretFileRef {
  readonly text: string;
  readonly comparison: Exclude<SecretComparison, "same" | "missing">;
  /** The file in `secrets/`. Absent if the secret was passed with `--secret`. */
  readonly path: string | undefined;
}

export interface ComparedSecrets {
  readonly changed: readonly ChangedSecret[];
  /** Says which secrets were not compared, because the node's release cannot do that. */
  readonly warnings: readonly Finding[];
}

/** Lists the files to compare. A join token has no use once the node has joined. */
export const listComparedSecretFiles = (document: Document, isWanted = (_field: string) => true) =>
  listReferencedSecretFiles(document, (field) => !field.startsWith("join.") && isWanted(field));

export async function findChangedSecrets(
  client: NodeClient,
  files: readonly SecretFileRef[],
  supplied: SuppliedSecrets,
): Promise<Result<ComparedSecrets, AppError>> {
  const secrets = await readSecrets(files, supplied.read);
  if (!secrets.ok) return secrets;
  const names = Object.keys(secrets.value);
  if (names.length === 0) return ok({ changed: [], warnings: [] });
  const response = await client.post("/v1/config?dryRun=true", { secrets: secrets.value });
  if (!response.ok) return response;
  const { comparedSecrets } = response.value.json;
  if (comparedSecrets === undefined) return ok({ changed: [], warnings: [notCompared(client, names)] });
  const changed = files.flatMap((file) => {
    const [text, comparison] = [secrets.value[file.name], comparedSecrets[file.name] ?? "different"];
    if (text === undefined || comparison === "same" || comparison === "missing") return [];
    return { ...file, text, comparison, path: supplied.pathOf(file.name) };
  });
  return ok({ changed, warnings: [] });
}

const notCompared = ({ name }: NodeClient, names: readonly string[]): Finding => ({
  severity: "warning",
  code: "secret-not-compared",
  path: "",
  message: `its release cannot compare secrets, so it keeps those that it has: ${names.join(", ")}`,
  hint: `upgrade it, or send a changed one with \`cctl apply ${name} --secret NAME=FILE\``,
});

export const describeSecretSource = ({ name, path }: ChangedSecret): string => path ?? `--secret ${name}`;

export interface SecretUse {
  /** The fields that read the secret in the node's running document. */
  readonly fields: readonly string[];
  /** The name by which cctl knows the node. */
  readonly node: string;
  /** Returns the names of the nodes that use the field, as operands of a command. */
  readonly listUsers: (field: string) => string;
}

/** Returns why a changed secret must not simply be sent, or undefined if it may be. */
export function refuseChangedSecret(secret: ChangedSecret, use: SecretUse): Finding | undefined {
  // Manifests and values go back to earlier versions on purpose, and a secret that nothing reads has no rotation to undo.
  const fields = use.fields.filter((field) => !isSecretContentField(field));
  if (fields[0] === undefined) return undefined;
  const [source, file] = [describeSecretSource(secret), secret.path === undefined ? "FILE" : shellQuote(secret.path)];
  const refuse = (message: string, hint: string): Finding => ({
    severity: "error",
    code: "secret-changed",
    path: fields[0] ?? "",
    message: `${source} ${message}`,
    hint,
  });
  const flag = `--secret ${secret.name}=${file}`;
  const [rotation] = fields.flatMap((field) => explainRotation(field, use, { file, flag }) ?? []);
  const update = "put the current value in the file";
  if (secret.comparison === "former") {
    const command = rotation ?? `run \`cctl apply ${use.node} ${flag}\``;
    return refuse("has a value that has since been replaced", `${update}; to go back to the old one, ${command}`);
  }
  if (rotation !== undefined)
    return refuse("differs from the value in use", `${update}; to change the value, ${rotation}`);
  if (secret.comparison !== "different" || secret.path === undefined) return undefined;
  return refuse(
    "differs from the value in use, and the node cannot tell which is newer",
    `if the file is newer, add ${flag}; otherwise ${update}`,
  );
}

/** Names the command for a secret that must be tested first, or must change in several places at once. */
function explainRotation(
  field: string,
  { node, listUsers }: SecretUse,
  { file, flag }: { readonly file: string; readonly flag: string },
): string | undefined {
  if (field.startsWith("ha.")) return `run \`cctl cluster vrrp-password ${listUsers(field)} --file ${file}\``;
  if (field.startsWith("api.")) return "run `cctl pki rotate-ca --to DIR`";
  if (field.startsWith("luks[")) return "create a new volume, because a volume keeps its passphrase";
  const registry = /^registries\[(.+)\]/.exec(field)?.[1];
  if (registry !== undefined)
    return `run \`cctl cluster registry-password ${listUsers(field)} --registry ${shellQuote(registry)} --file ${file}\``;
  if (!field.startsWith("wireguard[")) return undefined;
  const command = field.includes(".peers[")
    ? `cctl peer preshared-key ${node} PEER`
    : `cctl peer private-key ${node} PEER…`;
  return `run \`${command} --file ${file}\`, or for a peer that is not a Corium node \`cctl apply ${node} --file DOCUMENT ${flag} --confirm-within 2m\``;
}
