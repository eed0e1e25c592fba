/** Has the founder dry-run its restore, and looks for controllers of the backed-up cluster that still run. */
import type { PrepareRestoreBody } from "../../../api/restore.ts";
import type { NodeAnswer } from "../../../api/wire.ts";
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import { type AppError, hasErrorCode } from "../../../lib/core/app-error.ts";
import { err, ok } from "../../../lib/core/result.ts";
import { explainTooOld } from "../../client/too-old.ts";
import type { Known } from "../../engine/model.ts";
import { listReportedMacs } from "../../nodes/identity.ts";
import { IDENTITY_TIMEOUT_MS, queryNodeStatuses } from "../../nodes/query-nodes.ts";
import { type PinnedNode, nodeHasName, stripNodeNameFromError } from "../../store/pins.ts";
import type { CheckedBackup, InspectedMachine, OldController, PlannedRestore, RenderedMachine } from "../model.ts";
import type { ApplySession } from "../session.ts";
import { SILENT_CODES } from "./departures.ts";
import { toK0sConsentHeader } from "../../cli/k0s-consent.ts";

export const toPrepareRestoreBody = (
  { text }: RenderedMachine,
  { name, sha256, manifest, document }: CheckedBackup,
): PrepareRestoreBody => ({ document: text, backup: { name, sha256, manifest, document } });

export async function dryRunRestore(
  session: ApplySession,
  machines: readonly RenderedMachine[],
  founder: RenderedMachine,
  backup: CheckedBackup,
): Promise<Known<PlannedRestore>> {
  const [body, consent] = [toPrepareRestoreBody(founder, backup), toK0sConsentHeader(session.request.k0sConsent)];
  const response = await founder.client.post("/v1/restore/prepare?dryRun=true", body, consent);
  if (!response.ok && hasErrorCode(response.error, "unreachable", "interrupted")) return response;
  const preview = response.ok
    ? ok(response.value.json)
    : explainTooOld(response.error, "its release cannot restore from a cluster file", "boot it from a current image");
  const running = await findRunningControllers(session, machines, backup);
  if (!running.ok) return running;
  const answering = preview.ok ? preview.value.former.filter(({ isAnswering }) => isAnswering) : [];
  const silent = backup.manifest.controllers.flatMap(({ name, address, isSelf }) =>
    // The operator has already answered for the old controllers if the founder waits for this backup.
    founder.status.restore !== undefined ||
    isHardwareBlank(session, machines, name, isSelf ? backup.manifest.machineId : undefined)
      ? []
      : { name, address, isRunning: false },
  );
  const all = [
    ...silent,
    ...answering.map(({ name, address }) => ({ name, address, isRunning: true })),
    ...running.value,
  ];
  return ok({
    backup,
    ageMs: session.context.clock.nowMs() - Date.parse(backup.manifest.at),
    preview: preview.ok ? preview : err(stripNodeNameFromError(founder.client.label, preview.error)),
    oldControllers: [...new Map(all.map((one) => [one.name.toLowerCase(), one])).values()],
  });
}

/** Returns true if the old controller's own hardware responds as a blank machine, which proves that it is gone. */
function isHardwareBlank(
  { record }: ApplySession,
  machines: readonly InspectedMachine[],
  name: string,
  machineId: string | undefined,
): boolean {
  const { mac, fingerprint } = record.get().machines[name] ?? {};
  return machines.some(
    ({ status, pin }) =>
      !status.bootstrapped &&
      (pin.fingerprint === fingerprint ||
        (machineId !== undefined && status.machineID === machineId) ||
        (mac !== undefined && listReportedMacs(status)?.includes(mac) === true)),
  );
}

/** The founder probes only the addresses in the backup. The store also knows controllers that moved or joined since. */
async function findRunningControllers(
  { context, record, cluster }: ApplySession,
  machines: readonly InspectedMachine[],
  { manifest }: CheckedBackup,
): Promise<Known<readonly OldController[]>> {
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  const isRecorded = (pin: PinnedNode): boolean =>
    Object.values(record.get().machines).some(({ fingerprint }) => fingerprint === pin.fingerprint);
  const suspects = pins.value
    .filter((pin) => isRecorded(pin) || manifest.controllers.some(({ name }) => nodeHasName(pin, name)))
    .filter(({ address, fingerprint }) =>
      machines.every(({ pin }) => pin.address !== address && pin.fingerprint !== fingerprint),
    );
  if (suspects.length === 0) return ok([]);
  const names = suspects.map(({ address }) => address);
  const results = await queryNodeStatuses(context, { names, withinMs: IDENTITY_TIMEOUT_MS });
  if (!results.ok) return results;
  // An older release reports no cluster ID.
  const isOldController = (pin: PinnedNode, { bootstrapped, role, clusterID }: NodeAnswer): boolean =>
    bootstrapped &&
    role !== "worker" &&
    (clusterID === undefined ? isRecorded(pin) : clusterID === manifest.cluster.id);
  const workers = cluster.machines.filter(({ role }) => role === "worker");
  // A machine of this cluster that responds without a status may be a controller.
  const mayBeOldController = (pin: PinnedNode, { code }: AppError): boolean =>
    !SILENT_CODES.includes(code) && isRecorded(pin) && !workers.some(({ name }) => nodeHasName(pin, name));
  return ok(
    results.value.flatMap(({ name, pinned, status }) =>
      pinned && (status.ok ? isOldController(pinned, status.value.node) : mayBeOldController(pinned, status.error))
        ? {
            name: status.ok ? status.value.node.hostname : name,
            address: getMachineEndpoint(pinned)?.host,
            isRunning: true,
          }
        : [],
    ),
  );
}
