/**
 * Compares storage that this node created with the current document. A difference is an error, because existing storage
 * is never converted.
 */
import type { LuksSpec, RaidSpec } from "../../config/document.ts";
import type { MdArray } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";
import { formatRaidLevel } from "../../raid/plan.ts";

const mismatchError = (path: string, message: string): Finding => ({
  severity: "error",
  code: "own-differs",
  path,
  message,
  hint: "change the document to match the existing storage, or erase its data with wipe: true and --wipe-own",
});

export function lintOwnedArrayMatchesSpec(spec: RaidSpec, field: string, array: MdArray): readonly Finding[] {
  const { level, expectedMembers, memberPaths } = array;
  const findings: Finding[] = [];
  const messagePrefix = `array ${spec.name} (${array.uuid}) was created by this node`;
  if (level !== undefined && level !== formatRaidLevel(spec.level))
    findings.push(
      mismatchError(
        `${field}.level`,
        `${messagePrefix} as ${level}, but the document specifies ${formatRaidLevel(spec.level)}`,
      ),
    );
  if (expectedMembers !== undefined && expectedMembers !== spec.devices.length) {
    const spares = memberPaths.length - expectedMembers;
    const wanted = `but the document lists ${spec.devices.length} and ${spec.spares.length}`;
    findings.push(
      mismatchError(
        `${field}.devices`,
        `${messagePrefix} with ${expectedMembers} members and ${spares} spares, ${wanted}`,
      ),
    );
  }
  return findings;
}

/**
 * Refuses a filesystem of another type than the document's. `subject` names the device, such as `array data (UUID)`.
 * `found` is undefined if the type is unknown.
 */
export function lintOwnedFilesystemType(
  subject: string,
  field: string,
  wanted: string,
  found: string | undefined,
): readonly Finding[] {
  if (found === undefined || found === wanted) return [];
  return [
    mismatchError(
      `${field}.filesystem`,
      `${subject} has an ${found} filesystem created by this node, but the document specifies ${wanted}`,
    ),
  ];
}

export function lintOwnedLuksUnlockMethod(
  { name, unlock }: LuksSpec,
  field: string,
  uuid: string,
  actualUnlock: string | undefined,
): readonly Finding[] {
  if (actualUnlock === undefined || actualUnlock === unlock) return [];
  const message = `volume ${name} (${uuid}) was created by this node with unlock: ${actualUnlock}, but the document specifies ${unlock}`;
  return [mismatchError(`${field}.unlock`, message)];
}
