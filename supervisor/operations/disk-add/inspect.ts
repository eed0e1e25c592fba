/**
 * Determines what adding a document's new storage would do on this node, or why it is refused. This file changes
 * nothing.
 */
import { posix } from "node:path";
import { diffDocuments } from "../../../diff/classify.ts";
import { ensureFingerprintKey } from "../../../apply/fingerprint-key.ts";
import { type ApplyRefusal, applyRefusal } from "../../../apply/service/model.ts";
import { parseProposedDocument } from "../../../diff/proposal.ts";
import type { Document } from "../../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../../config/load.ts";
import { listDocumentMountPoints } from "../../../config/storage/mount-points.ts";
import { collectInlineSecrets, listSecretFields } from "../../../config/secrets/secrets.ts";
import type { AddStorageAnswer } from "../../../api/arrays.ts";
import { readMountedFilesystems } from "../../../disks/read-inventory.ts";
import { type AppError, formatError } from "../../../lib/core/app-error.ts";
import { hasErrors } from "../../../lib/core/finding.ts";
import type { Host } from "../../../lib/core/ports.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import type { Secret } from "../../../lib/core/secret.ts";
import { sha256Of } from "../../../lib/core/sha256.ts";
import {
  selectAddedStorage,
  type StorageAdditionPlan,
  formatAddedDisk,
  listStorageEntryPaths,
  isStepForStorageEntry,
  planStorageAddition,
} from "../../../provision/storage/add/plan.ts";
import { resolveSecrets, type SecretSourceField } from "../../../provision/first-boot/read-inputs.ts";
import {
  listFilesHiddenByMounts,
  probeLuksVolumes,
  readInstalledMountUnits,
} from "../../../provision/storage/run-steps.ts";
import type { DiskAddRequest, DiskAddDependencies, PlannedDiskAddition } from "./model.ts";

export async function previewDiskAddition(
  ports: DiskAddDependencies,
  request: DiskAddRequest,
): Promise<PlannedDiskAddition | ApplyRefusal> {
  const { host, state, parse } = ports;
  const baseline = state.baseline.get();
  if (baseline === undefined)
    return applyRefusal(
      409,
      "no-baseline",
      "this node is not in service yet: use `cctl apply` to give it a document that includes the storage",
    );
  const running = parse(baseline.document.text, NOW_MS_FOR_APPLIED_DOCUMENT).document;
  if (running === undefined)
    return applyRefusal(503, "baseline-unreadable", "the node's stored document can no longer be parsed");
  const { findings, document: proposal } = parseProposedDocument(parse, request.text, {
    running,
    nowMs: host.clock.nowMs(),
  });
  if (proposal === undefined) {
    const error = "the document is invalid, and nothing was changed";
    return applyRefusal(400, "invalid-document", error, { problems: findings });
  }
  const added = selectAddedStorage(running, proposal);
  const entries = listStorageEntryPaths(added);
  const { fields, removed } = diffDocuments(running, proposal, {
    addresses: baseline.addresses,
    k0sVersion: baseline.k0sVersion,
    fingerprintKey: ensureFingerprintKey(state.meta, host.random),
    replaced: state.replacements.done(),
  });
  const otherChanges = [...fields, ...removed].map(({ path }) => path).filter((path) => !entries.includes(path));
  if (otherChanges.length > 0) {
    const error = `the document may only add entries under disks, raid and luks, but it also changes ${otherChanges.join(", ")}; make those changes with \`cctl apply\`; nothing was changed`;
    return applyRefusal(409, "not-only-storage", error);
  }
  if (entries.length === 0)
    return applyRefusal(409, "nothing-new", "the document has no new entries under disks, raid or luks");

  const plan = await inspectDisksAndPlanAddition(ports, {
    running,
    proposal,
    isOwnLost: request.isOwnLost,
    isResumed: false,
  });
  if (!plan.ok) return applyRefusal(503, plan.error.code, `nothing was changed: ${formatError(plan.error)}`);
  if (hasErrors(plan.value.findings)) {
    const error = "the storage cannot be added, and nothing was changed";
    return applyRefusal(409, "refused", error, { problems: plan.value.findings });
  }
  return { kind: "planned", request, baseline, added, plan: plan.value };
}

interface AdditionOptions extends Pick<DiskAddRequest, "isOwnLost"> {
  readonly running: Document;
  readonly proposal: Document;
  /** True when resuming. Only then do the journal's intents for the new entries belong to this addition. */
  readonly isResumed: boolean;
}

export async function inspectDisksAndPlanAddition(
  ports: DiskAddDependencies,
  options: AdditionOptions,
): Promise<Result<StorageAdditionPlan, AppError>> {
  const { host, state } = ports;
  const added = selectAddedStorage(options.running, options.proposal);
  const inventory = await ports.inventory();
  if (!inventory.ok) return inventory;
  const intents = state.journal
    .intents()
    .filter(({ stepId }) => options.isResumed || !isStepForStorageEntry(added, stepId));
  const records = { inventory: inventory.value, owned: state.owned.list(), intents };
  const volumes =
    added.luks.length === 0
      ? undefined
      : await probeLuksVolumes(host, added, records, ({ name }) => readLocalPassphrase(host, added, name));
  if (volumes?.ok === false) return volumes;
  const hidden = await listFilesHiddenByMounts(host, added);
  if (!hidden.ok) return hidden;
  const written = await readInstalledMountUnits(host);
  if (!written.ok) return written;
  const mounts = await readMountedFilesystems(host);
  if (!mounts.ok) return mounts;
  const nonDirectories: string[] = [];
  for (const point of listDocumentMountPoints(added)) {
    const isDirectory = await canBeDirectory(host, point);
    if (!isDirectory.ok) return isDirectory;
    if (!isDirectory.value) nonDirectories.push(point);
  }
  return ok(
    planStorageAddition({
      ...options,
      ...records,
      ...(volumes === undefined ? {} : { volumes: volumes.value }),
      // No timestamp is needed: every journal intent for the new entries was created under this consent, and no other
      // intent was.
      ...(options.isOwnLost ? { ownLossSinceMs: 0 } : {}),
      hidden: hidden.value,
      written: written.value,
      mounted: mounts.value.map(({ point }) => point),
      nonDirectories,
      uuid: () => host.random.uuid(),
    }),
  );
}

/**
 * Returns true if every existing component of the path is a real directory. A symlink could point into k0s's data, and
 * systemd does not mount through symlinks.
 */
async function canBeDirectory(host: Host, path: string): Promise<Result<boolean, AppError>> {
  if (path === "/") return ok(true);
  const parent = await canBeDirectory(host, posix.dirname(path));
  if (!parent.ok || !parent.value) return parent;
  const found = await host.files.stat(path, { noFollow: true });
  return found.ok ? ok(found.value === null || found.value.kind === "directory") : found;
}

export const listPassphraseSources = (document: Document): readonly SecretSourceField[] =>
  listSecretFields(document).flatMap(({ path, source }) =>
    source !== undefined && path.startsWith("luks[") ? [{ path, source }] : [],
  );

/**
 * Returns the passphrase if it is inline or in a local file. Planning never contacts a server, which may provide a
 * secret only once, and never waits for a file.
 */
async function readLocalPassphrase(
  host: Host,
  document: Document,
  volume: string,
): Promise<Result<Secret | undefined, AppError>> {
  const path = `luks[${volume}].passphraseFrom`;
  const file = listPassphraseSources(document).find((each) => each.path === path)?.source.file;
  if (file === undefined) return ok(collectInlineSecrets(document).get(`luks[${volume}].passphrase`));
  const resolved = await resolveSecrets(host, [{ path, source: { file } }], { report: () => undefined });
  return resolved.ok ? ok(resolved.value.get(path)) : resolved;
}

/**
 * Converts the plan to the API response. The confirmation token changes if the new document, the running document, a
 * disk or a disk's contents change.
 */
export function toAddStorageResponse({ request, baseline, plan }: PlannedDiskAddition): AddStorageAnswer {
  const steps = plan.steps.map(({ id, title }) => ({ id, title }));
  const diskContents = plan.disks.map(({ entry, disk }) => [entry, disk.identity, disk.signatures, disk.partitions]);
  return {
    status: "planned",
    disks: plan.disks.map(formatAddedDisk),
    steps,
    consequences: [
      "overwritten data cannot be recovered, even if a later step fails",
      "if a step fails, the new storage is unmounted and stopped, and the node keeps its current document",
      "added storage can only be removed with `cctl reset`; `cctl apply --previous` does not remove it",
    ],
    warnings: plan.findings,
    confirmation: sha256Of(JSON.stringify([request, baseline.document.id, steps, diskContents])),
  };
}
