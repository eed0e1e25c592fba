/**
 * Applies the version rules of an upgrade to a restore and to a controller's join. Both start another k0s on the
 * cluster's data, and so upgrade Kubernetes just as a bundle does.
 */
import { type AppError, fail } from "../core/app-error.ts";
import { ok, type Result } from "../core/result.ts";
import { k0sMinorDistance, k0sMinorOf } from "./model.ts";
import { checkK0sVersionSkew } from "./upgrade-rules.ts";

/** The k0s version of a backup or a cluster, and that of the machine that restores or joins it. */
export interface K0sChange {
  readonly from: string;
  readonly to: string;
}

/** How far the operator lets Kubernetes move. Only a restore accepts `any`. */
export type K0sConsent = "next-minor" | "any";

export const K0S_CONSENT_HEADER = "Corium-Kubernetes";

export const parseK0sConsent = (header: string | undefined): K0sConsent | undefined =>
  header === "next-minor" || header === "any" ? header : undefined;

export const countMinorSteps = ({ from, to }: K0sChange): number =>
  k0sMinorDistance({ k0sVersion: from }, { k0sVersion: to });

export const formatK0sMinor = (k0sVersion: string, steps = 0): string => `v1.${(k0sMinorOf(k0sVersion) ?? 0) + steps}`;

export const sortByK0sMinor = (versions: readonly string[]): readonly string[] =>
  versions.toSorted((a, b) => countMinorSteps({ from: b, to: a }));

/** Returns a warning if the consent overrides a refusal. `checkBackupReleaseCompatibility` refuses a newer backup. */
export function checkRestoreK0sChange(
  backup: { readonly release: string; readonly k0sVersion: string },
  k0sVersion: string,
  consent: K0sConsent | undefined,
): Result<readonly string[], AppError> {
  const change = { from: backup.k0sVersion, to: k0sVersion };
  const steps = countMinorSteps(change);
  const versions = `the backup is from k0s ${change.from}, and this machine has k0s ${change.to}`;
  const sameMinor = `use a release with k0s ${formatK0sMinor(change.from)}, such as ${backup.release}`;
  const skew = checkK0sVersionSkew({ k0sVersion }, backup, undefined);
  if (!skew.ok && consent === "any") {
    return ok([
      `--allow-version-skew moves Kubernetes by ${steps} minor versions at once, which is not supported: the cluster may not start, may be unable to read some objects, and may not work with its old workers; keep the backup`,
    ]);
  }
  if (!skew.ok) {
    return fail(skew.error.code, `${versions}, but Kubernetes can move only one minor version at a time`, {
      hint: `${sameMinor}, and upgrade afterward; if you cannot get one, pass --allow-version-skew at your own risk`,
    });
  }
  if (steps <= 0 || consent !== undefined) return ok([]);
  return fail("k0s-minor", `${versions}, so the restore would change the Kubernetes minor version`, {
    hint: `${sameMinor}; or check what Kubernetes removes in ${formatK0sMinor(change.to)}, then pass --kubernetes to confirm`,
  });
}

/**
 * Checks a joining controller against the k0s versions of the cluster's controllers. It needs no consent for a minor
 * version that one of them already has. `consentHint` completes a sentence that says how to give the consent.
 */
export function checkControllerK0sChange(
  controllerVersions: readonly string[],
  k0sVersion: string,
  { hasConsent, consentHint }: { readonly hasConsent: boolean; readonly consentHint: string },
): Result<void, AppError> {
  const sorted = sortByK0sMinor(controllerVersions);
  const [oldest, newest] = [sorted[0], sorted.at(-1)];
  if (oldest === undefined || newest === undefined) throw new Error("a join was checked against no controller");
  const sameMinor = `boot this machine from a release with k0s ${formatK0sMinor(newest)}`;
  const compare = (other: string): string => `this machine has k0s ${k0sVersion}, and the cluster has k0s ${other}`;
  const skew = checkK0sVersionSkew({ k0sVersion }, { k0sVersion: oldest }, { what: "a datastore", by: newest });
  if (!skew.ok && skew.error.code === "k0s-older")
    return fail("k0s-older", `${compare(newest)}, which an older controller cannot join`, { hint: sameMinor });
  if (!skew.ok) {
    return fail(skew.error.code, `${compare(oldest)}, but controllers must stay within one minor version`, {
      hint: `${sameMinor}, or upgrade the cluster first`,
    });
  }
  if (hasConsent || countMinorSteps({ from: newest, to: k0sVersion }) === 0) return ok(undefined);
  return fail("k0s-minor", `${compare(newest)}, so the join would change the cluster's Kubernetes minor version`, {
    hint: `${sameMinor}; or check what Kubernetes removes in ${formatK0sMinor(k0sVersion)}, then ${consentHint}`,
  });
}
