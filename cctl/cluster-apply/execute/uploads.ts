/** Uploads the image bundles and the backup that machines need before their first boot or their change. */
import type { NodeAnswer } from "../../../api/wire.ts";
import { fail, hasErrorCode } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import { pushImageBundle } from "../../actions/push-images.ts";
import type { NodeClient } from "../../client/client.ts";
import { uploadBackup } from "../../commands/restore/upload.ts";
import { failuresToResult } from "../../engine/execute.ts";
import { forEachNode } from "../../engine/for-each-node.ts";
import type { Known } from "../../engine/model.ts";
import type { Run } from "../../engine/run.ts";
import type { ApplyRequest, CheckedBackup, MachinePhase, PlannedMachine } from "../model.ts";
import { toK0sConsentHeader } from "../../cli/k0s-consent.ts";

/** More uploads at a time would only share the same line. */
const CONCURRENT_UPLOADS = 4;

export async function pushImageBundles(run: Run, { nodes }: MachinePhase<"push-images">): Promise<Known<void>> {
  const failures = await forEachNode(run, nodes, {
    batchSize: CONCURRENT_UPLOADS,
    work: (one) => pushBundlesOf(run, one, one.client),
  });
  return failuresToResult(failures, (label) => `failed to upload an image bundle to ${label}`);
}

async function pushBundlesOf(
  { context, report, changes }: Run,
  one: PlannedMachine,
  client: NodeClient,
): Promise<Known<void>> {
  for (const file of one.bundles ?? []) {
    report(one.label, `uploading image bundle ${file.name}`);
    const pushed = await pushImageBundle(context, client, file);
    if (!pushed.ok) return pushed;
    changes.set(one, `image bundle ${file.name}`, "uploaded");
  }
  return ok(undefined);
}

/** Returns the backup's SHA-256. */
export async function uploadCheckedBackup(client: NodeClient, backup: CheckedBackup): Promise<Known<string>> {
  const sent = await uploadBackup(client, backup.name, backup.read(client));
  if (!sent.ok || sent.value === backup.sha256) return sent;
  return fail("backup-changed", `${backup.name} has changed since it was verified`);
}

/** Returns the function that supplies a first boot. `backup` is undefined for a machine that does not restore. */
export function createFirstBootUploader(
  run: Run,
  one: PlannedMachine,
  backup: CheckedBackup | undefined,
  { k0sConsent }: ApplyRequest,
) {
  let lacksBundles = one.status.setup?.isLive === true;
  return async (client: NodeClient, { restore }: NodeAnswer): Promise<Known<boolean>> => {
    const pushed = lacksBundles ? await pushBundlesOf(run, one, client) : ok(undefined);
    if (!pushed.ok) return pushed;
    const hasPushed = lacksBundles && (one.bundles ?? []).length > 0;
    lacksBundles = false;
    if (backup === undefined || restore?.isUploadDue !== true) return ok(hasPushed);
    run.report(one.label, `uploading ${backup.name}`);
    const sent = await uploadCheckedBackup(client, backup);
    if (!sent.ok) return sent;
    const started = await client.post("/v1/restore", { sha256: sent.value }, toK0sConsentHeader(k0sConsent));
    // The status may be older than an upload that has already arrived, or the machine may have rebooted meanwhile.
    return started.ok || hasErrorCode(started.error, "busy", "upload") ? ok(true) : started;
  };
}
