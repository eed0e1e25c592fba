/** Turns a request for a rehearsal into the document and the record of a first boot. This file changes nothing. */
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import type { BackupManifest } from "../../lib/archive/model.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { readNetwork } from "../../provision/network/read.ts";
import { renderRehearsalRules } from "../../render/firewall/rehearsal.ts";
import { readAwaitedBackup } from "../../state/awaited.ts";
import { type RehearsalRecord, readRestoreRecord } from "../../state/restored.ts";
import { parseBackupDocument, unfitFailure } from "./fit.ts";
import type { RestoreDependencies } from "./model.ts";
import { deriveRehearsalDocument } from "./rehearsal-document.ts";
import { describeRehearsalPlan, planIsolation } from "./rehearsal-plan.ts";

/** A rehearsal whose first boot has failed may be started again. */
export function isSpareMachine({ baseline, meta, operations }: RestoreDependencies["state"]): boolean {
  if (baseline.get() !== undefined || readAwaitedBackup(meta) !== undefined) return false;
  const restored = readRestoreRecord(meta);
  return restored === undefined ? !operations.hasStarted("k0s:install") : restored.rehearsal !== undefined;
}

/** `originalText` is the document in the backup, or the one that replaces it. */
export async function inspectRehearsal(
  { host, parse }: RestoreDependencies,
  backup: { readonly manifest: BackupManifest; readonly document: string },
  originalText: string,
): Promise<Result<{ readonly text: string; readonly record: RehearsalRecord }, AppError>> {
  const { manifest } = backup;
  const { document, findings } = parse(originalText, NOW_MS_FOR_APPLIED_DOCUMENT);
  if (document === undefined) return unfitFailure(findings, "pass a different document with --config");
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const cgroup = await host.files.stat("/sys/fs/cgroup/system.slice");
  const isolation = planIsolation({
    manifest,
    originals: [parseBackupDocument(backup), document].filter((each): each is Document => each !== undefined),
    document,
    network: network.value,
    hasServiceCgroup: cgroup.ok && cgroup.value !== null,
  });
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
