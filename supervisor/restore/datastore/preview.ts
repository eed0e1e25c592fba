/** Shows a plan the datastore that a first boot would find. A data disk looks empty until a first boot has mounted it. */
import { isDatastoreOnDataDisk } from "../../../api/datastore-disk.ts";
import { type RestorePreferences, resolveConflict } from "../../../api/restore-conflict.ts";
import type { Document } from "../../../config/document.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Host } from "../../../lib/core/ports.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { listOwnAddresses } from "../../../provision/first-boot/datastore-plan.ts";
import { readNetwork } from "../../../provision/network/read.ts";
import { isDatastoreGivenUp, readDatastoreDecision } from "../../../state/first-boot-datastore.ts";
import type { NodeStateStore } from "../../../state/open.ts";
import { type DatastorePreview, compareWithBackup, describeSurvivingDatastore } from "./surviving-plan.ts";
import { readSurvivingDatastore } from "./surviving.ts";

export async function previewDatastore(
  { host, state }: { readonly host: Host; readonly state: Pick<NodeStateStore, "meta"> },
  document: Document,
  backup: Parameters<typeof compareWithBackup>[2],
  prefer: RestorePreferences | undefined,
): Promise<Result<DatastorePreview, AppError>> {
  const found = await readSurvivingDatastore(host.files);
  if (!found.ok || found.value === undefined) return found.ok ? ok({}) : found;
  if (!isDatastoreOnDataDisk(document) || isDatastoreGivenUp(readDatastoreDecision(state.meta)))
    return ok({ leftover: describeSurvivingDatastore(found.value) });
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const addresses = listOwnAddresses(document, network.value);
  return ok({ conflict: resolveConflict(compareWithBackup(found.value, { document, addresses }, backup), prefer) });
}
