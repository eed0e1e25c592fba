/**
 * Secrets that a node in service gets anew: the VRRP password, the keys of its overlays, the passwords of proxy and
 * registries. A document does not show all of them, because the file that it names may have another content by now, and a
 * rotation brings the new one along.
 */
import type { Document } from "../config/document.ts";
import { nameAt, SECRETS_FOLDER } from "../config/secret-files.ts";
import { checkResolvedSecret, type SecretField, secretFields } from "../config/secrets.ts";
import { readControlPlane } from "../k0s/cluster/ask.ts";
import { clusterConfig } from "../k0s/cluster-config.ts";
import { K0S_CONFIG } from "../k0s/paths.ts";
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { Finding } from "../lib/core/finding.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { Secret } from "../lib/core/secret.ts";
import { resolveSecrets } from "../provision/first-boot/gather.ts";
import { homeOf, isPasswordField } from "../provision/outbound/passwords.ts";
import { readStoredPassword } from "../provision/outbound/read.ts";
import type { Baseline } from "../state/model.ts";
import { privateKeyFrom } from "../wireguard/key.ts";
import { keyMode, keyPathsOf, owner, privateKeyPath } from "../wireguard/render.ts";
import { withStoredSecrets } from "./apply-document.ts";
import { isSame } from "./canonical.ts";
import { mayBeSeveral, ownOf } from "./cluster-content.ts";
import { fingerprint } from "./fingerprint.ts";
import type { NewSecret } from "./plan.ts";
import type { ApplyRequest } from "./service/model.ts";

interface Comparison extends ApplyRequest {
  readonly running: Document;
  readonly proposal: Document;
  readonly baseline: Baseline;
  readonly fingerprintKey: string;
}

interface UsedSecret extends SecretField {
  /** The file from which k0s, containerd or networkd reads it. */
  readonly usedIn: string;
}

export interface NewSecrets {
  readonly taken: readonly NewSecret[];
  /** For changed files that this apply cannot take. They stay a difference, and keep no other change from being made. */
  readonly warnings: readonly Finding[];
}

/** A rotation names a secret alike wherever the document has it from. */
const nameOf = (path: string): string => path.replace(/From$/, "");

function usedSecrets(document: Document): readonly UsedSecret[] {
  const keyFiles = keyPathsOf(document);
  // A patch may replace keepalived's instances, and the password with them.
  const isRendered = (path: string): boolean =>
    path.startsWith("ha.") && JSON.stringify(clusterConfig(document, {})).includes(`<secret:${path}>`);
  return secretFields(document).flatMap((field) => {
    if (isPasswordField(field.path)) return [{ ...field, usedIn: homeOf(field.path) }];
    const usedIn = isRendered(field.path) ? K0S_CONFIG : keyFiles.get(field.path);
    return usedIn === undefined ? [] : [{ ...field, usedIn }];
  });
}

/** Looks, and changes nothing. */
export async function findNewSecrets(host: Host, input: Comparison): Promise<Result<NewSecrets, AppError>> {
  const { proposal, rotate = {}, fingerprintKey } = input;
  const [before, after] = [usedSecrets(input.running), usedSecrets(proposal)];
  const taken: NewSecret[] = [];
  const warnings: Finding[] = [];
  for (const [name, given] of Object.entries(rotate)) {
    const overlay = proposal.wireguard.find((one) => one.generateKey && name === `wireguard[${one.name}].privateKey`);
    if (given === null && overlay !== undefined) taken.push(madeKey(host, overlay.name));
    else if (given === null || !after.some(({ path }) => nameOf(path) === name)) {
      const what = given === null ? "no key that the node makes itself" : "no secret that the node is given and uses";
      return fail("not-rotated", `${JSON.stringify(name.slice(0, 80))} is ${what}`);
    }
  }
  for (const field of after) {
    const earlier = before.find(({ usedIn }) => usedIn === field.usedIn);
    if (earlier === undefined) continue;
    const wanted = await wantedSecret(host, field, earlier, input);
    if (!wanted.ok) return wanted;
    if (wanted.value === undefined) continue;
    const secret = new Secret(field.path, wanted.value.reveal().trim());
    const [old, next] = [await presentFingerprint(host, earlier, input), fingerprint(fingerprintKey, secret.reveal())];
    if (old === next) continue;
    const isRotated = nameOf(field.path) in rotate;
    const isOnlyItsFile = !isRotated && field.source !== undefined && isSame(field.source, earlier.source);
    const checked = checkForm(host, field, secret);
    if (isOnlyItsFile) {
      const objection = checked.ok ? await objectionTo(host, field, input) : checked.error;
      if (objection !== undefined) {
        warnings.push(leftOut(field, objection));
        continue;
      }
    }
    if (!checked.ok) return checked;
    const path = isRotated ? ownFile(field) : undefined;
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

function checkForm({ clock }: Host, { path, usedIn }: UsedSecret, secret: Secret): Result<unknown, AppError> {
  if (usedIn === K0S_CONFIG && /^[#!]/.test(secret.reveal()))
    return fail("secret-form", `${path} begins with # or !, a comment to keepalived`);
  return checkResolvedSecret(path, secret, { nowMs: clock.nowMs() });
}

type Objection = Pick<AppError, "message" | "hint">;

async function objectionTo(
  host: Host,
  { path, usedIn }: UsedSecret,
  input: Comparison,
): Promise<Objection | undefined> {
  if (isPasswordField(path)) return undefined;
  if (usedIn !== K0S_CONFIG) {
    if (input.confirmWithinMs !== undefined) return undefined;
    return { message: "another key could lock you out", hint: "an apply with --confirm-within 2m takes it" };
  }
  if (!mayBeSeveral(input.proposal)) return undefined;
  const found = await readControlPlane(host, ownOf(input.baseline));
  if (found.ok && found.value.members.length < 2) return undefined;
  return {
    message: "with another password than the other controllers this one would hold the shared address beside them",
    hint: "give it to all of them with `cctl cluster password N1 N2 N3 --file FILE`, or put the old one back",
  };
}

const leftOut = ({ path, source }: SecretField, { message, hint }: Objection): Finding => ({
  severity: "warning",
  code: "secret-changed",
  path,
  message: `${source?.file} holds another secret than the node uses, and it is not taken: ${message}`,
  ...(hint === undefined ? {} : { hint }),
});

/** Such a key is rendered from no document, so its file is written as it is. */
function madeKey({ random }: Host, overlay: string): NewSecret {
  const file = {
    path: privateKeyPath(overlay),
    mode: keyMode,
    owner,
    content: `${privateKeyFrom(random.bytes(32))}\n`,
  };
  return { usedIn: file.path, field: `wireguard[${overlay}].generateKey`, change: { new: "a new key" }, file };
}

/** The source, where it is one that Corium writes. */
const ownFile = ({ source }: SecretField): string | undefined =>
  source?.file?.startsWith(`${SECRETS_FOLDER}/`) === true ? source.file : undefined;

/** Undefined: the node keeps the one it has. */
async function wantedSecret(
  host: Host,
  field: UsedSecret,
  earlier: UsedSecret,
  input: Comparison,
): Promise<Result<Secret | undefined, AppError>> {
  const given = input.rotate?.[nameOf(field.path)];
  if (typeof given === "string") return rotatedSecret(host, field, given, input);
  if (field.inline !== undefined) return ok(field.inline);
  if (!isSame(field.source, earlier.source)) {
    // The others are fetched when their files are written (overlay.ts, passwords.ts).
    if (field.usedIn !== K0S_CONFIG) return ok(undefined);
    const fetched = await readOnce(host, field, input);
    // Its file may come with the apply itself.
    return fetched.ok || !input.isDryRun ? fetched : ok(undefined);
  }
  // A change of several nodes, or of the CA, takes nothing along that nobody has seen in a plan.
  const isPlain = ![input.isCoordinated, input.isInTurn, input.isConfirmedByConnection].includes(true);
  if (field.source?.file === undefined || !isPlain) return ok(undefined);
  const read = await readOnce(host, field, input);
  // A file that is gone says nothing.
  return read.ok ? read : ok(undefined);
}

async function rotatedSecret(
  host: Host,
  field: UsedSecret,
  given: string,
  input: Comparison,
): Promise<Result<Secret | undefined, AppError>> {
  const file = ownFile(field);
  if (file === undefined) {
    const there = await readOnce(host, field, input);
    if (!there.ok || there.value?.reveal().trim() === given.trim()) return there;
    return fail("not-rotated", `${field.path} holds another secret than the new one`, {
      hint: `the node writes only below ${SECRETS_FOLDER}: put the new one into its source first`,
    });
  }
  const other = secretFields(input.proposal).find(
    ({ path, source }) => source?.file === file && input.rotate?.[nameOf(path)] !== given,
  );
  if (other === undefined) return ok(new Secret(field.path, given));
  return fail("not-rotated", `${file} is also the source of ${other.path}, which would change unasked`, {
    hint: "apply a document first in which each has a file of its own",
  });
}

async function readOnce(
  host: Host,
  { path, inline, source }: SecretField,
  { secrets = {} }: Comparison,
): Promise<Result<Secret | undefined, AppError>> {
  if (source === undefined) return ok(inline);
  const [, coming] = Object.entries(secrets).find(([name]) => name === nameAt(source.file ?? "")) ?? [];
  if (coming !== undefined) return ok(new Secret(path, coming));
  const { waitFor: _, ...now } = source;
  const fetched = await resolveSecrets(host, [{ path, source: now }], { report: () => undefined });
  return fetched.ok ? ok(fetched.value.get(path)) : fetched;
}

/** As it was recorded; where it was not, as it is in the file that is in use. */
async function presentFingerprint(
  host: Host,
  field: UsedSecret,
  { baseline, fingerprintKey }: Comparison,
): Promise<string | undefined> {
  const recorded = field.inline === undefined ? baseline.secretFingerprints[field.path] : undefined;
  if (recorded !== undefined) return recorded;
  const text = field.inline?.reveal() ?? (await readUsed(host, field));
  return text === undefined ? undefined : fingerprint(fingerprintKey, text.trim());
}

async function readUsed(host: Host, { path, usedIn }: UsedSecret): Promise<string | undefined> {
  if (isPasswordField(path)) return (await readStoredPassword(host, path))?.reveal();
  if (usedIn === K0S_CONFIG) {
    const stored = await withStoredSecrets(host, new Map());
    return stored.ok ? stored.value.get("ha.authPassFrom")?.reveal() : undefined;
  }
  const key = await host.files.readText(usedIn);
  return key.ok ? key.value : undefined;
}
