/**
 * Stages a release: verifies the whole bundle and only then writes it to the inactive slot. RAUC marks that slot bad
 * before the first byte, and it is recorded as staged after the last, so an interruption leaves a slot that is never
 * booted.
 */
import { checkUpgradeAllowed } from "../../lib/bundle/upgrade-rules.ts";
import { type VerifiedBundle, verifyRootPartition } from "../../lib/bundle/rauc.ts";
import type { BootSlot } from "../../boot/bootenv.ts";
import type { StageUpgradeBody, UpgradePlan } from "../../api/upgrade.ts";
import { formatSize } from "../../lib/core/size.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { beginOperation, type OperationHandle } from "../../state/runner.ts";
import { checkReleaseKeepsSettings, findDocumentErrorsUnderSchema } from "./document-lint.ts";
import { downloadUpgradeBundle } from "./download.ts";
import { checkReleaseImages } from "./images.ts";
import type { UpgradeBundleInboxDependencies } from "./inbox.ts";
import { readPersistentKernelArgs } from "./inspect.ts";
import type { OsUpgradeStartOptions, UpgradeStartResult, UpgradeDependencies } from "./model.ts";
import { planUpgrade } from "./plan.ts";
import { withReleaseStagedInSlot, writeSlotReleases } from "./records.ts";
import { readSlotEnvOfRelease, findSlotDevices, type SlotDevices, writeSlotEnv } from "./slots.ts";
import {
  checkDefaultSlotBooted,
  upgradeBusyFailure,
  findDatastoreK0sVersion,
  type NodeSlotState,
  readNodeSlotState,
} from "./status.ts";
import { writeBundleToSlot } from "./write-bundle.ts";

const STEPS = {
  download: { id: "stage:download", title: "download the bundle" },
  check: { id: "stage:check", title: "verify the bundle and check that it fits this node" },
  write: { id: "stage:write", title: "write the release to the inactive slot" },
  verify: { id: "stage:verify", title: "verify the written slot" },
} as const;

interface CheckedBundle {
  readonly bundle: VerifiedBundle;
  readonly slots: Record<BootSlot, SlotDevices>;
  readonly plan: UpgradePlan;
  readonly isStaged: boolean;
}

export async function stageUpgradeBundle(
  ports: UpgradeBundleInboxDependencies,
  request: StageUpgradeBody & OsUpgradeStartOptions,
): Promise<UpgradeStartResult> {
  const node = await readNodeSlotState(ports);
  if (!node.ok) return node;
  const slotCheck = checkDefaultSlotBooted(node.value, "stage a release");
  if (!slotCheck.ok) return slotCheck;
  const { url, isDryRun, requester } = request;
  if (url !== undefined) {
    const steps = isDryRun ? [STEPS.download, STEPS.check] : Object.values(STEPS);
    const run = beginOperation(ports, "stage", requester, steps);
    if (!run.ok) return upgradeBusyFailure(run.error);
    return ok({ operation: run.value.id, ended: fetchAndStage(ports, node.value, { ...request, url }, run.value) });
  }
  const checked = await checkBundleFits(ports, node.value, request);
  if (!checked.ok) return checked;
  const { plan, isStaged } = checked.value;
  if (isDryRun || isStaged) return ok({ plan, ended: Promise.resolve() });
  const run = beginOperation(ports, "stage", requester, [STEPS.write, STEPS.verify]);
  if (!run.ok) return upgradeBusyFailure(run.error);
  return ok({ plan, operation: run.value.id, ended: writeToSlot(ports, node.value, checked.value, run.value) });
}

async function fetchAndStage(
  ports: UpgradeBundleInboxDependencies,
  node: NodeSlotState,
  request: StageUpgradeBody & OsUpgradeStartOptions & { readonly url: string },
  run: OperationHandle,
): Promise<void> {
  const fetched = await run.step(STEPS.download, () => downloadUpgradeBundle(ports, request.url, run.report));
  run.report(undefined);
  const checked = fetched.ok ? await run.step(STEPS.check, () => checkBundleFits(ports, node, request)) : fetched;
  if (!checked.ok) return failOperation(run, checked.error);
  return request.isDryRun || checked.value.isStaged ? run.succeed() : writeToSlot(ports, node, checked.value, run);
}

const failOperation = (run: OperationHandle, error: AppError): void =>
  run.fail(formatError(error), { kind: "stage-failed", severity: "error", message: error.message });

/** Verifies the bundle and checks that its release fits this node, without writing anything. */
async function checkBundleFits(
  ports: UpgradeBundleInboxDependencies,
  node: NodeSlotState,
  consent: StageUpgradeBody,
): Promise<Result<CheckedBundle, AppError>> {
  const { booted, other, releases, baseline, document } = node;
  const bundle = await ports.checkInbox();
  if (!bundle.ok) return bundle;
  const { release, documentSchema } = bundle.value;
  const compatible = checkUpgradeAllowed({
    running: booted.release,
    offered: release,
    datastoreK0s: findDatastoreK0sVersion(node),
    hasEncryptedSecrets: node.hasEncryptedSecrets,
    failed: releases.failed.map(({ release: { digest }, reason }) => ({ digest, reason })),
    consent,
  });
  if (!compatible.ok) return compatible;
  const details = findDocumentErrorsUnderSchema(baseline.document.text, documentSchema);
  if (details.length > 0) {
    const hint = "change these fields with `cctl apply` first";
    return fail("document", `this node's document is not valid for release ${release.version}`, { details, hint });
  }
  const keepsSettings = checkReleaseKeepsSettings(ports.state, booted.release, release);
  if (!keepsSettings.ok) return keepsSettings;
  const images = await checkReleaseImages(ports.host, { document, from: booted.release, to: release }, consent);
  if (!images.ok) return images;
  const slots = await findSlotDevices(ports);
  if (!slots.ok) return slots;
  for (const [kind, bytes] of [
    ["root", release.rootBytes],
    ["boot", release.bootBytes],
  ] as const) {
    const partitionBytes = slots.value[other.slot][kind].sizeBytes;
    if (partitionBytes >= bytes) continue;
    const message = `release ${release.version} needs a ${kind} partition of ${formatSize(bytes)}, but the one on this disk has ${formatSize(partitionBytes)}`;
    return fail("no-room", message, { hint: "create a backup, reinstall from the newer ISO, then restore the backup" });
  }
  const overwritten = releases.isStaged ? undefined : other.release;
  const plan = planUpgrade({ document, from: booted.release, to: release, overwritten, imageNotice: images.value });
  const isStaged =
    releases.isStaged &&
    other.release?.digest === release.digest &&
    (await readSlotEnvOfRelease(ports, other.slot, release)).ok;
  return ok({ bundle: bundle.value, slots: slots.value, plan, isStaged });
}

async function writeToSlot(
  ports: UpgradeDependencies,
  node: NodeSlotState,
  { bundle, slots }: CheckedBundle,
  run: OperationHandle,
): Promise<void> {
  const { host, state } = ports;
  const [{ slot }, { release }] = [node.other, bundle];
  const written = await run.step(STEPS.write, async () => {
    writeSlotReleases(state, withReleaseStagedInSlot(node.releases, slot, undefined));
    run.report(`writing ${formatSize(release.rootBytes + release.bootBytes)} into slot ${slot}`);
    return writeBundleToSlot(ports, bundle, slots, slot);
  });
  if (!written.ok) return failOperation(run, written.error);
  const verified = await run.step(STEPS.verify, async () => {
    run.report(undefined);
    const read = await verifyRootPartition(host, slots[slot].root.path, release);
    const args = read.ok ? await readPersistentKernelArgs(ports) : read;
    return args.ok ? writeSlotEnv(ports, slots[slot], release, release.signedKernelArgs ?? args.value) : args;
  });
  if (!verified.ok) return failOperation(run, verified.error);
  writeSlotReleases(state, withReleaseStagedInSlot(node.releases, slot, release));
  run.succeed({ kind: "staged", severity: "info", message: `release ${release.version} is staged in slot ${slot}` });
}
