/** Which release may follow which. */
import { lt, valid } from "semver";
import { type AppError, fail } from "../core/app-error.ts";
import { ok, type Result } from "../core/result.ts";
import { type Installed, k0sMinorOf, k0sStep } from "./model.ts";

export interface Consent {
  readonly kubernetes?: boolean | undefined;
  readonly retryFailed?: boolean | undefined;
  readonly allowDowngrade?: boolean | undefined;
}

export interface Succession {
  readonly running: Installed;
  readonly offered: Installed;
  /** The newest k0s that has written this node's datastore; absent on a worker. */
  readonly datastoreK0s?: string | undefined;
  readonly failed: readonly { readonly digest: string; readonly reason: string }[];
  readonly consent: Consent;
}

/** What no consent changes comes first, so that nobody is asked for one in vain. */
export function judgeRelease(succession: Succession): Result<void, AppError> {
  const { running, offered, failed, consent } = succession;
  const fits = judgeFit(succession);
  if (!fits.ok) return fits;
  const hint = "`cctl rollback` goes to the previous release; --allow-downgrade takes this one";
  const isLater = judgeOrder(offered.version, running.version, hint);
  if (!isLater.ok && consent.allowDowngrade !== true) return isLater;
  const before = failed.find(({ digest }) => digest === offered.digest);
  if (before !== undefined && consent.retryFailed !== true) {
    return fail("failed-before", `release ${offered.version} was tried on this node before: ${before.reason}`, {
      hint: "--retry-failed tries it again",
    });
  }
  if (k0sStep(running, offered) !== 0 && consent.kubernetes !== true) {
    return fail(
      "k0s-minor",
      `release ${offered.version} takes Kubernetes from ${running.k0sVersion} to ${offered.k0sVersion}`,
      { hint: "read what Kubernetes removes in that version, and agree with --kubernetes" },
    );
  }
  return ok(undefined);
}

function judgeFit({ running, offered, datastoreK0s }: Succession): Result<void, AppError> {
  const { version } = offered;
  if (offered.architecture !== running.architecture) {
    return fail("architecture", `the bundle is for ${offered.architecture}, and this node is ${running.architecture}`, {
      hint: `take corium-${version}-${running.architecture}.raucb`,
    });
  }
  if (offered.compatible !== running.compatible) {
    return fail("compatible", `the bundle is for ${offered.compatible}, and this node is ${running.compatible}`, {
      hint: "releases and development builds do not follow each other; renew the node from the ISO",
    });
  }
  if (offered.digest === running.digest) return fail("already-running", `this node runs that ${version} already`);
  if (lt(running.version, offered.minFrom)) {
    return fail("too-old", `release ${version} upgrades from ${offered.minFrom} on, and ${running.version} runs`, {
      hint: `upgrade to ${offered.minFrom} first`,
    });
  }
  return judgeK0s(offered, running, datastoreK0s === undefined ? undefined : { what: "a datastore", by: datastoreK0s });
}

/** What is no version is neither older nor newer. */
export function isOlder(a: string | undefined, b: string | undefined): boolean {
  const [first, second] = [valid(a), valid(b)];
  return first !== null && second !== null && lt(first, second);
}

/** For a bundle and for a medium alike. `has`: the node's release, where that is known. */
export const judgeOrder = (version: string, has: string | undefined, hint: string): Result<void, AppError> =>
  isOlder(version, has)
    ? fail("older", `release ${version} is older than ${has}, which the node has`, { hint })
    : ok(undefined);

/** For a bundle and for a medium alike. `written`: what no older k0s may open, and the k0s that wrote it. */
export function judgeK0s(
  offered: Pick<Installed, "k0sVersion">,
  has: Pick<Installed, "k0sVersion">,
  written: { readonly what: string; readonly by: string } | undefined,
): Result<void, AppError> {
  const { k0sVersion } = offered;
  if (k0sStep(has, offered) > 1) {
    return fail("k0s-leap", `k0s ${k0sVersion} is more than one minor version ahead of ${has.k0sVersion}`, {
      hint: `take a release with k0s v1.${(k0sMinorOf(has.k0sVersion) ?? 0) + 1} first`,
    });
  }
  if (written === undefined || k0sStep({ k0sVersion: written.by }, offered) >= 0) return ok(undefined);
  return fail("k0s-older", `k0s ${k0sVersion} can't be trusted with ${written.what} that ${written.by} has written`, {
    hint: `take a release with k0s v1.${k0sMinorOf(written.by)}; the way back over a minor version is a new installation, and a backup from before the upgrade`,
  });
}
