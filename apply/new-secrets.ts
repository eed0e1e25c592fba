/**
 * Secrets that a node in service gets anew: the VRRP password and the keys of its overlays. A document does not show all of
 * them, because the file that it names may have another content by now, and a rotation brings the new one along.
 */
import type { Document } from "../config/document.ts";
import { SECRETS_FOLDER } from "../config/secret-files.ts";
import { checkResolvedSecret, type SecretField, secretFields } from "../config/secrets.ts";
import { clusterConfig } from "../k0s/cluster-config.ts";
import { K0S_CONFIG } from "../k0s/paths.ts";
import { type AppError, fail } from "../kit/app-error.ts";
import type { Host } from "../kit/ports.ts";
import { ok, type Result } from "../kit/result.ts";
import { Secret } from "../kit/secret.ts";
import { resolveSecrets } from "../provision/gather.ts";
import type { Baseline } from "../state/model.ts";
import { privateKeyFrom } from "../wireguard/key.ts";
import { keyMode, keyPathsOf, owner, privateKeyPath } from "../wireguard/render.ts";
import { withStoredSecrets } from "./apply-document.ts";
import { isSame } from "./canonical.ts";
import { fingerprint } from "./fingerprint.ts";
import type { NewSecret } from "./plan.ts";
import type { ApplyRequest } from "./service/model.ts";
import { changedPasswordFiles } from "./passwords.ts";

interface Comparison extends Pick<ApplyRequest, "isDryRun" | "isCoordinated" | "isInTurn" | "rotate"> {
  readonly running: Document;
  readonly proposal: Document;
  readonly baseline: Baseline;
  readonly fingerprintKey: string;
}

interface UsedSecret extends SecretField {
  /** The file from which k0s or networkd reads it. */
  readonly usedIn: string;
}

/** A rotation names a secret alike wherever the document has it from. */
const nameOf = (path: string): string => path.replace(/From$/, "");

function usedSecrets(document: Document): readonly UsedSecret[] {
  const keyFiles = keyPathsOf(document);
  // A patch may replace keepalived's instances, and the password with them.
  const isRendered = (path: string): boolean =>
    path.startsWith("ha.") && JSON.stringify(clusterConfig(document, {})).includes(`<secret:${path}>`);
  return secretFields(document).flatMap((field) => {
    const usedIn = isRendered(field.path) ? K0S_CONFIG : keyFiles.get(field.path);
    return usedIn === undefined ? [] : [{ ...field, usedIn }];
  });
}

/** Looks, and changes nothing. */
export async function findNewSecrets(host: Host, input: Comparison): Promise<Result<readonly NewSecret[], AppError>> {
  const { proposal, rotate = {}, fingerprintKey } = input;
  const [before, after] = [usedSecrets(input.running), usedSecrets(proposal)];
  const found: NewSecret[] = [];
  for (const [name, given] of Object.entries(rotate)) {
    const overlay = proposal.wireguard.find((one) => one.generateKey && name === `wireguard[${one.name}].privateKey`);
    if (given === null && overlay !== undefined) found.push(madeKey(host, overlay.name));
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
    const text = wanted.value.reveal().trim();
    const [old, next] = [await presentFingerprint(host, earlier, input), fingerprint(fingerprintKey, text)];
    if (old === next) continue;
    const checked = checkResolvedSecret(field.path, wanted.value, { nowMs: host.clock.nowMs() });
    if (!checked.ok) return checked;
    if (/^[#!]/.test(text)) return fail("secret-form", `${field.path} begins with # or !, a comment to keepalived`);
    const path = typeof rotate[nameOf(field.path)] === "string" ? ownFile(field) : undefined;
    found.push({
      usedIn: field.usedIn,
      secret: new Secret(field.path, text),
      field: field.path,
      ...(field.inline === undefined ? { change: { ...(old === undefined ? {} : { old }), new: next } } : {}),
      ...(path === undefined ? {} : { file: { path, mode: 0o600, content: `${text}\n` } }),
    });
  }
  // As for the others: what several nodes are given together takes nothing along that only one of them has.
  if (input.isCoordinated === true || input.isInTurn === true) return ok(found);
  return ok([...found, ...(await changedPasswordFiles(host, proposal, { ...input.baseline, fingerprintKey }))]);
}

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
  { rotate, isDryRun, isCoordinated, isInTurn }: Comparison,
): Promise<Result<Secret | undefined, AppError>> {
  const given = rotate?.[nameOf(field.path)];
  if (typeof given === "string") {
    const there = ownFile(field) === undefined ? await readOnce(host, field) : ok(new Secret(field.path, given));
    if (!there.ok || there.value?.reveal().trim() === given.trim()) return there;
    return fail("not-rotated", `${field.path} holds another secret than the new one`, {
      hint: `the node writes only below ${SECRETS_FOLDER}: put the new one into its source first`,
    });
  }
  if (field.inline !== undefined) return ok(field.inline);
  if (!isSame(field.source, earlier.source)) {
    // The key of an overlay is fetched when its file is written (overlay.ts).
    if (field.usedIn !== K0S_CONFIG) return ok(undefined);
    const fetched = await readOnce(host, field);
    // Its file may come with the apply itself.
    return fetched.ok || !isDryRun ? fetched : ok(undefined);
  }
  // What several nodes are given together takes nothing along that only one of them has.
  if (field.source?.file === undefined || isCoordinated === true || isInTurn === true) return ok(undefined);
  const read = await readOnce(host, field);
  // A file that is gone says nothing.
  return read.ok ? read : ok(undefined);
}

async function readOnce(
  host: Host,
  { path, inline, source }: SecretField,
): Promise<Result<Secret | undefined, AppError>> {
  if (source === undefined) return ok(inline);
  const { waitFor: _, ...now } = source;
  const fetched = await resolveSecrets(host, [{ path, source: now }], { report: () => undefined });
  return fetched.ok ? ok(fetched.value.get(path)) : fetched;
}

/** As it was recorded; where it was not, as it is in the file that is in use. */
async function presentFingerprint(
  host: Host,
  { path, inline, usedIn }: UsedSecret,
  { baseline, fingerprintKey }: Comparison,
): Promise<string | undefined> {
  if (inline !== undefined) return fingerprint(fingerprintKey, inline.reveal());
  const recorded = baseline.secretFingerprints[path];
  if (recorded !== undefined) return recorded;
  const text = await readUsed(host, usedIn);
  return text === undefined ? undefined : fingerprint(fingerprintKey, text.trim());
}

async function readUsed(host: Host, usedIn: string): Promise<string | undefined> {
  if (usedIn === K0S_CONFIG) {
    const stored = await withStoredSecrets(host, new Map());
    return stored.ok ? stored.value.get("ha.authPassFrom")?.reveal() : undefined;
  }
  const key = await host.files.readText(usedIn);
  return key.ok ? key.value : undefined;
}
