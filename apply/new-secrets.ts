/**
 * Finds the secrets that change on a bootstrapped node: the VRRP password, WireGuard keys, and proxy and registry
 * passwords. Comparing documents does not reveal them all, because a referenced file may have new content and a
 * rotation request carries the new secret itself.
 */
import type { Document } from "../config/document.ts";
import { secretNameFromPath, NODE_SECRETS_DIRECTORY } from "../config/secrets/secret-files.ts";
import { checkResolvedSecret, type SecretField, listSecretFields } from "../config/secrets/secrets.ts";
import { readControlPlaneMembers } from "../k0s/cluster/query.ts";
import { buildClusterConfig } from "../k0s/cluster-config.ts";
import { K0S_CONFIG_PATH } from "../k0s/paths.ts";
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { Finding } from "../lib/core/finding.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { Secret } from "../lib/core/secret.ts";
import { resolveSecrets } from "../provision/first-boot/read-inputs.ts";
import { passwordFileForField, isOutboundPasswordField } from "../render/outbound/passwords.ts";
import { readOutboundPassword } from "../provision/outbound/read.ts";
import { wireguardPrivateKeyFromBytes } from "../wireguard/key.ts";
import { overlayKeyPathsByField, renderOverlayKeyFile, overlayPrivateKeyPath } from "../wireguard/render.ts";
import { withStoredVrrpPassword } from "./vrrp-password.ts";
import { isSameJson } from "../lib/core/canonical-json.ts";
import { canHaveMultipleControllers } from "../diff/cluster-content.ts";
import { hostnameAndEtcdAddressOf } from "./cluster-content.ts";
import { fingerprintSecret } from "../diff/fingerprint.ts";
import type { SecretUpdate } from "./plan.ts";
import type { ParsedApply } from "./service/model.ts";
import { isRepositoryPasswordField } from "../k0s/repository-passwords.ts";

interface SecretComparison extends ParsedApply {
  readonly fingerprintKey: string;
}

export type RecordedSecrets = Pick<SecretComparison, "baseline" | "fingerprintKey">;

interface UsedSecret extends SecretField {
  /** The file from which k0s, containerd or networkd reads the secret. */
  readonly usedIn: string;
}

export interface SecretChanges {
  readonly taken: readonly SecretUpdate[];
  /**
   * Warnings about changed secret files that this apply cannot use. They remain a pending difference and do not block
   * other changes.
   */
  readonly warnings: readonly Finding[];
}

/**
 * Returns the name by which a rotation request refers to a secret. It is the same for an inline secret and for a
 * `…From` source.
 */
const rotationNameOf = (path: string): string => path.replace(/From$/, "");

const isVrrpPassword = ({ path }: SecretField): boolean => path.startsWith("ha.");

/** Identifies a secret across two documents. Only k0s.yaml holds several. */
const identityOf = ({ path, usedIn }: UsedSecret): string =>
  usedIn === K0S_CONFIG_PATH ? rotationNameOf(path) : usedIn;

function usedSecrets(document: Document): readonly UsedSecret[] {
  const keyFiles = overlayKeyPathsByField(document);
  // A k0s patch may replace keepalived's VRRP instances, and with them the password.
  const isRendered = (path: string): boolean =>
    path.startsWith("ha.") && JSON.stringify(buildClusterConfig(document, {})).includes(`<secret:${path}>`);
  return listSecretFields(document).flatMap((field) => {
    if (isOutboundPasswordField(field.path)) return [{ ...field, usedIn: passwordFileForField(field.path) }];
    const usedIn = isRendered(field.path) ? K0S_CONFIG_PATH : keyFiles.get(field.path);
    return usedIn === undefined ? [] : [{ ...field, usedIn }];
  });
}

/** Finds the secrets that an apply would change, without changing anything. */
export async function findSecretChanges(host: Host, input: SecretComparison): Promise<Result<SecretChanges, AppError>> {
  const { proposal, rotate = {}, fingerprintKey } = input;
  const [before, after] = [usedSecrets(input.running), usedSecrets(proposal)];
  const taken: SecretUpdate[] = [];
  const warnings: Finding[] = [];
  for (const [name, newValue] of Object.entries(rotate)) {
    const overlay = proposal.wireguard.find((one) => one.generateKey && name === `wireguard[${one.name}].privateKey`);
    if (newValue === null && overlay !== undefined) taken.push(generateOverlayKey(host, overlay.name));
    else if (newValue === null || !after.some(({ path }) => rotationNameOf(path) === name)) {
      const what = newValue === null ? "not a key that the node generates" : "not a supplied secret that the node uses";
      return fail("not-rotated", `cannot rotate ${JSON.stringify(name.slice(0, 80))}: it is ${what}`);
    }
  }
  for (const field of after) {
    const previous = before.find((old) => identityOf(old) === identityOf(field));
    if (previous === undefined) {
      const isFirstVrrpPassword = input.mode?.kind === "grow" && isVrrpPassword(field);
      const first = isFirstVrrpPassword ? await readFirstVrrpPassword(host, field, input) : ok([]);
      if (!first.ok) return first;
      taken.push(...first.value);
      continue;
    }
    const wanted = await wantedSecret(host, field, previous, input);
    if (!wanted.ok) return wanted;
    if (wanted.value === undefined) continue;
    const secret = new Secret(field.path, wanted.value.reveal().trim());
    const [old, next] = [
      await currentFingerprint(host, previous, input),
      fingerprintSecret(fingerprintKey, secret.reveal()),
    ];
    if (old === next) continue;
    const isRotated = rotationNameOf(field.path) in rotate;
    const isFileContentChange = !isRotated && field.source !== undefined && isSameJson(field.source, previous.source);
    const checked = checkSecretFormat(host, field, secret);
    if (isFileContentChange) {
      const skipReason = checked.ok ? await findSkipReason(host, field, input) : checked.error;
      if (skipReason !== undefined) {
        warnings.push(skippedSecretWarning(field, skipReason));
        continue;
      }
    }
    if (!checked.ok) return checked;
    const path = isRotated ? managedSourceFile(field) : undefined;
    const isWritten = path !== undefined && !taken.some(({ file }) => file?.path === path);
    taken.push({
      usedIn: field.usedIn,
      secret,
      field: field.path,
      ...(field.inline === undefined ? { change: { ...(old === undefined ? {} : { old }), new: next } } : {}),
      ...(isWritten ? { file: { path, mode: 0o600, content: `${secret.reveal()}\n` } } : {}),
    });
  }
  return ok({ taken, warnings });
}

/** Reads the VRRP password of a controller that gets its virtual IP while it is in service. */
async function readFirstVrrpPassword(
  host: Host,
  field: UsedSecret,
  input: SecretComparison,
): Promise<Result<readonly SecretUpdate[], AppError>> {
  const read = await readSecretWithoutWaiting(host, field, input);
  // A dry run tolerates a missing source file, because the real apply may upload it.
  if (!read.ok) return input.isDryRun && field.source?.file !== undefined ? ok([]) : read;
  const secret = new Secret(field.path, read.value?.reveal().trim() ?? "");
  const checked = checkSecretFormat(host, field, secret);
  return checked.ok ? ok([{ field: field.path, usedIn: field.usedIn, secret }]) : checked;
}

function checkSecretFormat({ clock }: Host, { path }: UsedSecret, secret: Secret): Result<unknown, AppError> {
  if (isVrrpPassword({ path }) && /^[#!]/.test(secret.reveal()))
    return fail("secret-form", `${path} must not begin with # or !, which keepalived reads as a comment`);
  return checkResolvedSecret(path, secret, { nowMs: clock.nowMs() });
}

type SkipReason = Pick<AppError, "message" | "hint">;

async function findSkipReason(
  host: Host,
  { path, usedIn }: UsedSecret,
  input: SecretComparison,
): Promise<SkipReason | undefined> {
  const isRepository = isRepositoryPasswordField(path);
  if (isRepository ? input.isCoordinated === true : isOutboundPasswordField(path)) return undefined;
  if (usedIn !== K0S_CONFIG_PATH) {
    if (input.confirmWithinMs !== undefined) return undefined;
    return { message: "a new key could lock you out", hint: "to use the new key, apply with --confirm-within 2m" };
  }
  if (!canHaveMultipleControllers(input.proposal)) return undefined;
  const found = await readControlPlaneMembers(host, hostnameAndEtcdAddressOf(input.baseline));
  if (found.ok && found.value.members.length < 2) return undefined;
  if (isRepository) {
    const hint = "send the secret to each controller, then run `cctl apply N1 N2 N3 --file FILE`";
    return { message: "all controllers must have the same add-ons", hint };
  }
  return {
    message:
      "if its VRRP password differed from the other controllers', this controller would hold the virtual IP at the same time as another",
    hint: "set the password on all controllers with `cctl cluster vrrp-password N1 N2 N3 --file FILE`, or restore the old password in the file",
  };
}

const skippedSecretWarning = ({ path, source }: SecretField, { message, hint }: SkipReason): Finding => ({
  severity: "warning",
  code: "secret-changed",
  path,
  message: `the secret in ${source?.file} differs from the one in use and is not applied: ${message}`,
  ...(hint === undefined ? {} : { hint }),
});

/**
 * Generates a new WireGuard private key. The key is not rendered from the document, so its file is written directly.
 */
function generateOverlayKey({ random }: Host, overlay: string): SecretUpdate {
  const file = renderOverlayKeyFile(
    overlayPrivateKeyPath(overlay),
    `${wireguardPrivateKeyFromBytes(random.bytes(32))}\n`,
  );
  return { usedIn: file.path, field: `wireguard[${overlay}].generateKey`, change: { new: "a new key" }, file };
}

/** Returns the secret's source file if it is in the directory that Corium manages. */
const managedSourceFile = ({ source }: SecretField): string | undefined =>
  source?.file?.startsWith(`${NODE_SECRETS_DIRECTORY}/`) === true ? source.file : undefined;

/** Returns the value that the secret should have, or undefined if the node keeps its current one. */
async function wantedSecret(
  host: Host,
  field: UsedSecret,
  previous: UsedSecret,
  input: SecretComparison,
): Promise<Result<Secret | undefined, AppError>> {
  const newValue = input.rotate?.[rotationNameOf(field.path)];
  if (typeof newValue === "string") return rotatedSecret(host, field, newValue, input);
  if (field.inline !== undefined) return ok(field.inline);
  if (!isSameJson(field.source, previous.source)) {
    // Secrets other than the VRRP password are fetched when their files are written (overlay.ts, passwords.ts).
    if (!isVrrpPassword(field)) return ok(undefined);
    const fetched = await readSecretWithoutWaiting(host, field, input);
    // A dry run tolerates a missing source file, because the real apply may upload it.
    return fetched.ok || !input.isDryRun ? fetched : ok(undefined);
  }
  // A multi-node change or a CA rotation must not pick up a changed secret file that no operator has seen in a plan.
  const isPlain = ![input.isCoordinated, input.isRollingStep, input.isConfirmedByConnection].includes(true);
  // A repository's password is part of the add-ons, which several controllers can change only together.
  const isSharedChange = input.isCoordinated === true && isRepositoryPasswordField(field.path);
  if (field.source?.file === undefined || !(isPlain || isSharedChange)) return ok(undefined);
  const read = await readSecretWithoutWaiting(host, field, input);
  // A missing source file does not count as a change.
  return read.ok ? read : ok(undefined);
}

async function rotatedSecret(
  host: Host,
  field: UsedSecret,
  newValue: string,
  input: SecretComparison,
): Promise<Result<Secret | undefined, AppError>> {
  const file = managedSourceFile(field);
  if (file === undefined) {
    const current = await readSecretWithoutWaiting(host, field, input);
    if (!current.ok || current.value?.reveal().trim() === newValue.trim()) return current;
    return fail("not-rotated", `the value of ${field.path} does not match the new secret`, {
      hint: `the node writes secrets only under ${NODE_SECRETS_DIRECTORY}: put the new secret in the field's source first`,
    });
  }
  const other = listSecretFields(input.proposal).find(
    ({ path, source }) => source?.file === file && input.rotate?.[rotationNameOf(path)] !== newValue,
  );
  if (other === undefined) return ok(new Secret(field.path, newValue));
  return fail("not-rotated", `${file} is also the source of ${other.path}, which would change too`, {
    hint: "first apply a document that gives each secret its own file",
  });
}

async function readSecretWithoutWaiting(
  host: Host,
  { path, inline, source }: SecretField,
  { secrets = {} }: SecretComparison,
): Promise<Result<Secret | undefined, AppError>> {
  if (source === undefined) return ok(inline);
  const [, uploaded] = Object.entries(secrets).find(([name]) => name === secretNameFromPath(source.file ?? "")) ?? [];
  if (uploaded !== undefined) return ok(new Secret(path, uploaded));
  const { waitFor: _, ...immediateSource } = source;
  const fetched = await resolveSecrets(host, [{ path, source: immediateSource }], { report: () => undefined });
  return fetched.ok ? ok(fetched.value.get(path)) : fetched;
}

/** Returns the fingerprints of the secrets that were rendered from this source file and are in use. */
export async function listFingerprintsInUse(
  host: Host,
  running: Document,
  file: string,
  recorded: RecordedSecrets,
): Promise<readonly string[]> {
  const fields = usedSecrets(running).filter(({ source }) => source?.file === file);
  const fingerprints = await Promise.all(fields.map((field) => currentFingerprint(host, field, recorded)));
  return fingerprints.filter((fingerprint) => fingerprint !== undefined);
}

/** Returns the recorded fingerprint of the secret, or else the fingerprint of the value currently in use. */
async function currentFingerprint(
  host: Host,
  field: UsedSecret,
  { baseline, fingerprintKey }: RecordedSecrets,
): Promise<string | undefined> {
  const recorded = field.inline === undefined ? baseline.secretFingerprints[field.path] : undefined;
  if (recorded !== undefined) return recorded;
  const text = field.inline?.reveal() ?? (await readSecretInUse(host, field));
  return text === undefined ? undefined : fingerprintSecret(fingerprintKey, text.trim());
}

async function readSecretInUse(host: Host, { path, usedIn }: UsedSecret): Promise<string | undefined> {
  if (isOutboundPasswordField(path)) return (await readOutboundPassword(host, path))?.reveal();
  if (usedIn === K0S_CONFIG_PATH) {
    const stored = await withStoredVrrpPassword(host, new Map());
    return stored.ok ? stored.value.get("ha.authPassFrom")?.reveal() : undefined;
  }
  const key = await host.files.readText(usedIn);
  return key.ok ? key.value : undefined;
}
