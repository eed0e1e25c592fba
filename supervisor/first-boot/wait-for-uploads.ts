/**
 * Holds the first boot back until cctl has uploaded what it announced with the document: a backup, or image bundles. A
 * live system has nowhere to keep them, so they arrive only after the installation.
 */
import type { Document } from "../../config/document.ts";
import { listMissingUploadedBundles } from "../../provision/images/push.ts";
import { AWAITED_BACKUP_MESSAGE, isAwaitedBackupMissing } from "../restore/datastore/awaited.ts";
import type { BootstrapServices } from "./bootstrap-services.ts";
import type { ValidatedBootstrapDocument } from "./load-document.ts";
import { createNewDocumentCheck, endWait } from "./new-document.ts";

const POLL_MS = 500;
const RUN_AGAIN = "if your `cctl cluster apply` command has ended, run it again; to start over, run `cctl reset NODE`";

async function describeMissingUpload(services: BootstrapServices, document: Document): Promise<string | undefined> {
  if (document.join === undefined && (await isAwaitedBackupMissing(services))) return AWAITED_BACKUP_MESSAGE;
  if (services.state.meta.get("awaits-images") === undefined) return undefined;
  const names = (await listMissingUploadedBundles(services.host, document)).map(({ name }) => name);
  return names.length === 0 ? undefined : `waiting for the upload of these image bundles: ${names.join(", ")}`;
}

/** Waits without a limit. A stop ends the wait through the host's clock (see `withStoppableWaits`). */
export async function waitForUploads(
  services: BootstrapServices,
  { document, found }: ValidatedBootstrapDocument,
): Promise<"ready" | "new-document"> {
  const { host, reporter } = services;
  const hasNewDocument = createNewDocumentCheck(services, found.sha256);
  let message = await describeMissingUpload(services, document);
  if (message === undefined) return "ready";
  while (message !== undefined && !(await hasNewDocument())) {
    reporter.emit({ state: "waiting", message, details: [RUN_AGAIN] });
    await host.clock.sleep(POLL_MS);
    message = await describeMissingUpload(services, document);
  }
  return endWait(services, hasNewDocument);
}
