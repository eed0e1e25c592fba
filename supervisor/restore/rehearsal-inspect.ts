/** Turns a request for a rehearsal into the document and the record of a first boot. This file changes nothing. */
import type { RehearsalPlanAnswer, RehearsalPlanBody } from "../../api/restore.ts";
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import type { BackupManifest } from "../../lib/archive/model.ts";
import type { K0sConsent } from "../../lib/bundle/k0s-change.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { hasErrors } from "../../lib/core/finding.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { lintRestore } from "../../provision/first-boot/restore-plan.ts";
import { readNetwork } from "../../provision/network/read.ts";
import { type RehearsalIsolation, renderRehearsalRules } from "../../render/firewall/rehearsal.ts";
import { readAwaitedBackup } from "../../state/awaited.ts";
import { type RehearsalRecord, readRestoreRecord } from "../../state/restored.ts";
import { listResourcesLostByRestore } from "./datastore/removals.ts";
import { parseBackupDocument, previewRestore, unfitFailure } from "./fit.ts";
import type { RestoreDependencies } from "./model.ts";
import { deriveRehearsalDocument } from "./rehearsal-document.ts";
import { NOT_REHEARSED, REHEARSAL_WARNINGS, describeRehearsalPlan, planIsolation } from "./rehearsal-plan.ts";
import { toPlannedContents } from "./secret-content.ts";
import { readBackedUpSettings } from "../../config/old-defaults.ts";

/** A rehearsal whose first boot has failed may be started again. */
function isSpareMachine({ baseline, meta, operations }: RestoreDependencies["state"]): boolean {
  if (baseline.get() !== undefined || readAwaitedBackup(meta) !== undefined) return false;
  const restored = readRestoreRecord(meta);
  return restored === undefined ? !operations.hasStarted("k0s:install") : restored.rehearsal !== undefined;
}

export const requireSpareMachine = (state: RestoreDependencies["state"]): Result<void, AppError> =>
  isSpareMachine(state)
    ? ok(undefined)
    : fail("rehearsal", "a rehearsal needs a spare machine, and this one is or is becoming part of a cluster", {
        hint: "use a machine that is installed and claimed, and has no document",
      });

async function inspectIsolation(
  host: Host,
  backup: Pick<RehearsalPlanBody["backup"], "manifest" | "document">,
  document: Document,
): Promise<Result<RehearsalIsolation, AppError>> {
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const cgroup = await host.files.stat("/sys/fs/cgroup/system.slice");
  return planIsolation({
    manifest: backup.manifest,
    originals: [parseBackupDocument(backup), document].filter((each): each is Document => each !== undefined),
    document,
    network: network.value,
    hasServiceCgroup: cgroup.ok && cgroup.value !== null,
  });
}

/** Checks what can be known before the backup is uploaded. This works on a live system too. */
export async function previewRehearsal(
  ports: Pick<RestoreDependencies, "host" | "version" | "state">,
  { backup, secretContent, document: text }: RehearsalPlanBody,
  document: Document,
  consent: K0sConsent | undefined,
): Promise<Result<RehearsalPlanAnswer, AppError>> {
  const spare = requireSpareMachine(ports.state);
  const isolation = spare.ok ? await inspectIsolation(ports.host, backup, document) : spare;
  if (!isolation.ok) return isolation;
  // The real restore also has the disks that a rehearsal leaves out.
  const unfit = lintRestore(document, backup.manifest);
  const derived = parseDocument(deriveRehearsalDocument(text, document), {
    nowMs: NOW_MS_FOR_APPLIED_DOCUMENT,
    inherited: readBackedUpSettings(backup),
  });
  if (hasErrors(unfit) || derived.document === undefined)
    return unfitFailure([...unfit, ...derived.findings], "correct the document, or choose another backup");
  // Without controllers, the preview probes none of the original's machines.
  const isolated = { ...backup, manifest: { ...backup.manifest, controllers: [] } };
  const preview = await previewRestore(ports, derived.document, { backup: isolated, secretContent }, consent);
  if (!preview.ok) return preview;
  const { k0s, lost, warnings } = preview.value;
  // The derived document has no backup settings, so only the real one shows all conflicts.
  const documents = { before: parseBackupDocument(backup), after: document };
  const { conflicts } = listResourcesLostByRestore({
    ...documents,
    contents: toPlannedContents(secretContent, documents),
    addons: backup.manifest.addons ?? [],
    handedOver: undefined,
    strayStacks: [],
  });
  return ok({
    ...(k0s && { k0s }),
    ...(conflicts.length > 0 && { conflicts }),
    lost: [NOT_REHEARSED, ...lost],
    warnings: [...warnings, ...REHEARSAL_WARNINGS],
    rehearsal: describeRehearsalPlan(isolation.value),
  });
}

/** `originalText` is the document in the backup, or the one that replaces it. */
export async function inspectRehearsal(
  { host }: RestoreDependencies,
  backup: { readonly manifest: BackupManifest; readonly document: string },
  originalText: string,
): Promise<Result<{ readonly text: string; readonly record: RehearsalRecord }, AppError>> {
  const { manifest } = backup;
  const { document, findings } = parseDocument(originalText, {
    nowMs: NOW_MS_FOR_APPLIED_DOCUMENT,
    inherited: readBackedUpSettings(backup),
  });
  if (document === undefined) return unfitFailure(findings, "pass a different document with --config");
  const isolation = await inspectIsolation(host, backup, document);
  if (!isolation.ok) return isolation;
  const text = deriveRehearsalDocument(originalText, document);
  const record = {
    of: { cluster: manifest.cluster.name, backupAt: manifest.at },
    plan: describeRehearsalPlan(isolation.value),
    documentSha256: sha256Of(text),
    rules: renderRehearsalRules(isolation.value),
    ...(document.backup?.volumes && { copies: document.backup }),
  };
  return ok({ text, record });
}
