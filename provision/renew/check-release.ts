/** Checks whether the release on the boot media may replace the one that a node ran. */
import { checkK0sVersionSkew, checkNotDowngrade } from "../../lib/bundle/upgrade-rules.ts";
import { k0sMinorOf } from "../../lib/bundle/model.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { BootMediaRelease, InstalledNodeRecord } from "./model.ts";

/**
 * Checks the boot media's release version, k0s version and document support against the node. `installedVersion` is the
 * node's release, if known.
 */
export function checkOsRenewalRelease(
  medium: BootMediaRelease,
  installedVersion: string | undefined,
  { name, runs }: InstalledNodeRecord,
): Result<void, AppError> {
  const { version, k0sVersion } = medium;
  const versionOrder = checkNotDowngrade(
    version,
    installedVersion,
    `use boot media with release ${installedVersion} or later`,
  );
  if (!versionOrder.ok || runs === undefined) return versionOrder;
  if (k0sMinorOf(k0sVersion) === undefined) {
    return fail(
      "k0s-missing",
      `failed to get the k0s version from this boot media; ${name} ran k0s ${runs.k0sVersion}`,
    );
  }
  const k0sCompatibility = checkK0sVersionSkew(medium, runs, { what: `the data of ${name}`, by: runs.k0sVersion });
  if (!k0sCompatibility.ok) return k0sCompatibility;
  const { document, findings } = parseDocument(runs.document, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  if (document !== undefined) return ok(undefined);
  return fail("document", `the document of node ${name} is not valid for release ${version}`, {
    details: findings.filter(({ severity }) => severity === "error").flatMap((each) => formatFinding(each).split("\n")),
    hint: "renew with boot media of the node's current release, apply a corrected document, then try this release again",
  });
}
