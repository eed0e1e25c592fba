/** Handles a document that arrives before the first boot. */
import type { Document } from "../../config/document.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { storeSecrets } from "../../provision/machine/store-secrets.ts";
import type { Requester } from "../../api/records.ts";
import { recordConfirmedDisks } from "../first-boot/confirmed-disks.ts";
import { recordConfirmedLink } from "../first-boot/node-link.ts";
import { type WipeOwnConsent, recordWipeOwnConsent } from "../node/storage/wipe-own-consent.ts";
import { STALE_PLAN_RESPONSE, inspectSelectedDisks } from "./plan-confirmation.ts";
import { problem, type ErrorResponse, formatErrorForResponse } from "./problem.ts";
import type { ApiServices } from "./services.ts";
import { recordK0sConsent } from "../../state/k0s-consent.ts";
import { DATASTORE_SUBJECT, type ExpectedCluster } from "../../api/datastore-disk.ts";
import type { RestorePreferences } from "../../api/restore-conflict.ts";
import { writeDatastoreRequest } from "../../state/first-boot-datastore.ts";
import type { FirstBootDisk } from "../../api/first-boot.ts";

/**
 * Returns true while bootstrap is changing the machine. A live system that has finished installing counts too, because
 * it is about to reboot and lose whatever it is given.
 */
export async function isProvisioning({ bootstrap, install }: ApiServices): Promise<boolean> {
  const state = await bootstrap.settled();
  return state === "running" || (state === "done" && install !== undefined);
}

interface FirstBootDocument {
  readonly text: string;
  readonly document: Document;
  readonly requester: Requester;
  readonly origin: "apply" | "install";
  readonly secrets?: Readonly<Record<string, string>>;
  /** Returns false if the sender confirmed something other than the disks that the document selects now. */
  readonly isConfirmed?: (disks: readonly FirstBootDisk[]) => boolean;
  /** The network interface that the sender's plan showed. */
  readonly confirmedLink?: string | undefined;
  /** True if the sender uploads the document's image bundles later, so that the first boot must wait for them. */
  readonly awaitsImages?: boolean;
  /** True if the machine may join as a controller with the next minor version of Kubernetes. */
  readonly hasK0sConsent?: boolean;
  readonly prefer?: RestorePreferences | undefined;
  readonly expectedCluster?: ExpectedCluster | undefined;
  readonly wipeOwnConsent?: WipeOwnConsent | undefined;
}

async function refuseIfProvisioned(services: ApiServices, hasSecrets: boolean): Promise<ErrorResponse | undefined> {
  const { state } = services;
  if (!(await isProvisioning(services))) return state.baseline.get() === undefined ? undefined : STALE_PLAN_RESPONSE;
  const operation = state.operations.running()?.id;
  const hint = hasSecrets ? "; to send only secrets now, omit the document" : "";
  return problem(409, `the node is being provisioned; wait until provisioning finishes or fails${hint}`, {
    reason: "busy",
    ...(operation === undefined ? {} : { operation }),
  });
}

/** Binds the document to its disks, writes it where bootstrap looks first, and starts bootstrap. Returns those disks. */
export async function acceptFirstBootDocument(
  services: ApiServices,
  sent: FirstBootDocument,
): Promise<Result<readonly FirstBootDisk[], ErrorResponse>> {
  const hasSecrets = Object.keys(sent.secrets ?? {}).length > 0;
  const refusal = await refuseIfProvisioned(services, hasSecrets);
  if (refusal !== undefined) return err(refusal);
  const disks = await inspectSelectedDisks(services, sent.document, sent.secrets);
  // The inspection takes seconds, in which a waiting bootstrap may have started on its own document.
  const lateRefusal = await refuseIfProvisioned(services, hasSecrets);
  if (lateRefusal !== undefined) return err(lateRefusal);
  if (sent.isConfirmed?.(disks) === false) return err(STALE_PLAN_RESPONSE);
  // The records come before the document, so that whoever reads the document also finds them.
  recordConfirmedDisks(services.state, sent.text, disks);
  recordConfirmedLink(services.state, sent.text, sent.confirmedLink);
  if (sent.awaitsImages === true) services.state.meta.set("awaits-images", "true");
  else services.state.meta.remove("awaits-images");
  recordK0sConsent(services.state.meta, sent.text, sent.hasK0sConsent === true);
  writeDatastoreRequest(services.state.meta, {
    side: sent.prefer?.[DATASTORE_SUBJECT],
    expected: sent.expectedCluster,
  });
  if (sent.wipeOwnConsent !== undefined) recordWipeOwnConsent(services.state, sent.wipeOwnConsent);
  const failure = await saveAndStart(services, sent);
  return failure === undefined ? ok(disks) : err(failure);
}

async function saveAndStart(
  { state, host, paths, bootstrap }: ApiServices,
  { text, requester, origin, secrets = {} }: FirstBootDocument,
): Promise<ErrorResponse | undefined> {
  const stored = await storeSecrets(host, secrets);
  if (!stored.ok) return problem(503, formatErrorForResponse(stored.error), { reason: "not-written" });
  const written = await host.files.write(paths.config, text, { mode: 0o600 });
  if (!written.ok) return problem(503, formatErrorForResponse(written.error), { reason: "not-written" });
  state.documents.add({ text, atMs: host.clock.nowMs(), requester, origin });
  const started = await bootstrap.startUnlessRunning();
  if (started.ok) return undefined;
  return problem(
    503,
    `the document was saved, but bootstrap failed to start: ${formatErrorForResponse(started.error)}`,
    {
      reason: "bootstrap",
    },
  );
}
