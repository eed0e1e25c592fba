/** Checks whether the release on the boot media may replace the one that a node ran. */
import type { SlotEnv } from "../../boot/bootenv.ts";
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
  { name, runs, encryption }: InstalledNodeRecord,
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
  const errors = findings.filter(({ severity }) => severity === "error");
  return fail("document", `the document of node ${name} is not valid for release ${version}`, {
    // Findings quote the document, and anyone who boots the media can read them.
    details:
      encryption === undefined
        ? errors.flatMap((each) => formatFinding(each).split("\n"))
        : [
            "the node is encrypted, so the errors are not shown; check its document with `cctl validate` of this release",
          ],
    hint: "renew with boot media of the node's current release, apply a corrected document, then try this release again",
  });
}

/**
 * Checks the boot media for a node whose state stays locked. Its k0s version and document are then unknown, so only an
 * image that the node already has is safe to write. `installed` describes that image, if a slot is readable.
 */
export function checkLockedNodeRelease(
  { image }: BootMediaRelease,
  installed: SlotEnv | undefined,
  { name, encryption }: InstalledNodeRecord,
): Result<void, AppError> {
  if (encryption !== "locked" || installed?.rootHash === image.rootHash) return ok(undefined);
  const restoreTpm = "boot the media with the Secure Boot settings and the TPM that the node last used";
  return fail("state-locked", `the TPM did not unlock the state partition of ${name}, so its k0s version is unknown`, {
    hint:
      installed === undefined
        ? `${restoreTpm}; otherwise save your data with cryptsetup and the recovery key, and reinstall the node`
        : `use boot media with the node's own build of release ${installed.version}, or ${restoreTpm}`,
  });
}
