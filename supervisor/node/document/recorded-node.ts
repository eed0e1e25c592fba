/**
 * Compares the files and units of a node in service with what was recorded when they were written. This file only
 * reads.
 */
import type { ObservedFile, ObservedUnit } from "../../../apply/drift.ts";
import type { ExpectedFilesAndUnits } from "../../../apply/expected.ts";
import { formatHandEditDiff, restoreSecretPlaceholders } from "../../../apply/hand-edit.ts";
import type { Document } from "../../../config/document.ts";
import { parseK0sUnitCommand } from "../../../k0s/parse.ts";
import { K0S_CONFIG_PATH, K0S_MANIFESTS_DIR, SYSTEMD_UNIT_DIRECTORY } from "../../../k0s/paths.ts";
import { includesAllK0sArguments, isSameUnitCommand } from "../../../k0s/unit.ts";
import type { ReplacedDisk } from "../../../lib/core/disk.ts";
import { listSecretContentFields } from "../../../config/secrets/secret-content.ts";
import { fillSecretContent } from "../../../k0s/secret-content.ts";
import { readWrittenContents, toSecrets } from "../../../apply/secret-content.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import type { Host } from "../../../lib/core/ports.ts";
import type { AppliedConfigBaseline } from "../../../state/model.ts";
import { sha256Of } from "../../../lib/core/sha256.ts";
import { type RenderedFile, findSecretPlaceholderField } from "../../../lib/core/rendered.ts";
import { listPasswordPlaceholders } from "../../../render/outbound/passwords.ts";
import type { InheritedSettings } from "../../../config/inherited.ts";

export interface RecordedNodeConfig {
  /** Identifies this record. Results derived from the record stay valid as long as the ID is unchanged. */
  readonly id: string;
  readonly baseline: AppliedConfigBaseline;
  readonly inherited?: InheritedSettings;
  readonly replaced: readonly ReplacedDisk[];
  /** The manifest stack that was handed over to GitOps, if any. */
  readonly handedOver: string | undefined;
  readonly fingerprintKey: string;
  /** Absent if this release cannot parse the recorded document. In that case only file digests are compared. */
  readonly document?: Document;
  readonly expected?: ExpectedFilesAndUnits;
  /** The reason the recorded document could not be parsed, if `document` is absent. */
  readonly refused?: Finding;
}

/** Returns the rendered files that Corium still manages. A stack that was handed over to GitOps is excluded. */
export const listManagedFilePaths = ({ baseline, handedOver }: RecordedNodeConfig): readonly string[] =>
  Object.keys(baseline.rendered).filter(
    (path) => handedOver === undefined || !path.startsWith(`${K0S_MANIFESTS_DIR}/${handedOver}/`),
  );

/** A file larger than this is no longer one that Corium wrote, so it is reported as changed without a diff. */
const MAX_DIFFED_BYTES = 512 * 1024;
const MAX_BYTES = 16 * 1024 * 1024;
const MAX_CACHED_DIFFS = 200;

/**
 * Returns a function that compares a file on disk with its record. The diff is computed once for each distinct content.
 */
export function createFileDriftReader(
  host: Host,
  renderVersion: number,
): (recorded: RecordedNodeConfig, path: string) => Promise<ObservedFile> {
  const diffs = new Map<string, string | undefined>();
  return async (recorded, path) => {
    const bytes = await host.files.read(path, { maxBytes: MAX_BYTES });
    if (!bytes.ok) return { path, is: bytes.error.code === "ENOENT" ? "missing" : "unreadable" };
    const sha256 = sha256Of(bytes.value);
    if (sha256 === recorded.baseline.rendered[path]) return { path, is: "as-recorded" };
    const key = `${recorded.id} ${path} ${sha256}`;
    if (diffs.size > MAX_CACHED_DIFFS) diffs.clear();
    if (!diffs.has(key)) diffs.set(key, computeDiff(recorded, renderVersion, path, bytes.value));
    const diff = diffs.get(key);
    return { path, is: "changed", ...(diff === undefined ? {} : { diff }) };
  };
}

const holdsSecret = (file: RenderedFile): boolean =>
  file.path === K0S_CONFIG_PATH
    ? file.content.includes("<secret:")
    : findSecretPlaceholderField(file) !== undefined || listPasswordPlaceholders(file).length > 0;

/** Returns undefined if the file now renders differently than it was recorded, or if none of it can be shown. */
function computeDiff(
  { baseline, expected, fingerprintKey }: RecordedNodeConfig,
  renderVersion: number,
  path: string,
  found: Uint8Array,
): string | undefined {
  const file = expected?.files.get(path);
  if (file === undefined || found.length > MAX_DIFFED_BYTES) return undefined;
  const isRecorded = holdsSecret(file)
    ? baseline.renderVersion === renderVersion
    : sha256Of(file.content) === baseline.rendered[path];
  if (!isRecorded) return undefined;
  const { secretFingerprints } = baseline;
  const text = new TextDecoder().decode(found);
  return formatHandEditDiff({ expected: file, found: text, secretFingerprints, fingerprintKey });
}

/**
 * Returns the files that this release would render differently than they were recorded. A file that contains a secret
 * is compared with the copy on disk, with the secret masked. A file that is only a secret is written once at first boot
 * and is skipped.
 */
export async function findFilesRenderedDifferently(
  host: Host,
  recorded: RecordedNodeConfig,
): Promise<readonly string[]> {
  const { baseline, expected, fingerprintKey } = recorded;
  if (expected === undefined) return [];
  const { secretFingerprints } = baseline;
  const differing = listManagedFilePaths(recorded).filter((path) => !expected.files.has(path));
  for (const file of expected.files.values()) {
    const { path, content } = file;
    if (!holdsSecret(file)) {
      if (sha256Of(content) !== baseline.rendered[path]) differing.push(path);
      continue;
    }
    if (path !== K0S_CONFIG_PATH) continue;
    const found = await host.files.readText(path, { maxBytes: MAX_BYTES });
    const text = found.ok ? restoreSecretPlaceholders(found.value, { secretFingerprints, fingerprintKey }) : undefined;
    const stored = await readWrittenContents(host, recorded.document ? listSecretContentFields(recorded.document) : []);
    const filled = fillSecretContent(file, toSecrets(stored));
    if (!filled.ok || text !== filled.value.content) differing.push(path);
  }
  const unit = expected.units.find(isK0sUnit);
  const command = unit === undefined ? undefined : await readCommand(host, unit);
  if (unit !== undefined && command?.ok === true && expected.k0s !== undefined) {
    if (!includesAllK0sArguments(command.value, expected.k0s)) differing.push(`${SYSTEMD_UNIT_DIRECTORY}/${unit}`);
  }
  return differing;
}

/** Reads the status of the node's expected units. Units that systemd cannot report on are left out. */
export async function readManagedUnitStatuses(
  host: Host,
  { expected, baseline }: RecordedNodeConfig,
  renderVersion: number,
): Promise<readonly ObservedUnit[]> {
  const isFromOtherRelease = baseline.renderVersion !== renderVersion;
  const units = await Promise.all(
    (expected?.units ?? []).map((name) => readUnit(host, name, expected, isFromOtherRelease)),
  );
  return units.filter((unit) => unit !== undefined);
}

/**
 * `isFromOtherRelease` means that the unit was installed by a release that passed different arguments to k0s. Missing
 * arguments then do not count as a manual change.
 */
async function readUnit(
  host: Host,
  name: string,
  expected: ExpectedFilesAndUnits | undefined,
  isFromOtherRelease: boolean,
): Promise<ObservedUnit | undefined> {
  const status = await host.systemd.status(name);
  if (!status.ok) return undefined;
  if (!isK0sUnit(name) || expected?.k0s === undefined) return { name, status: status.value };
  const command = await readCommand(host, name);
  const isAsInstalled = isFromOtherRelease ? includesAllK0sArguments : isSameUnitCommand;
  const isOther = command !== undefined && !(command.ok && isAsInstalled(expected.k0s, command.value));
  return { name, status: status.value, isOther };
}

const isK0sUnit = (unit: string): boolean => unit.startsWith("k0s");

/** Returns undefined if the unit file cannot be read. */
async function readCommand(host: Host, unit: string): Promise<ReturnType<typeof parseK0sUnitCommand> | undefined> {
  const text = await host.files.readText(`${SYSTEMD_UNIT_DIRECTORY}/${unit}`, { maxBytes: 64 * 1024 });
  return text.ok ? parseK0sUnitCommand(text.value) : undefined;
}
