/**
 * Installs the live system onto the disk that the document names and reboots from it. A live system never becomes a
 * node itself.
 */
import type { Document } from "../../config/document.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { InstallImageSource } from "../../provision/install/model.ts";
import type { InstallPlan } from "../../provision/install/plan.ts";
import type { BootstrapServices } from "./bootstrap-services.ts";
import type { ValidatedBootstrapDocument } from "./load-document.ts";
import { isUefiBoot, registerUefiBootEntries } from "../../boot/uefi/register.ts";
import { fail, formatError } from "../../lib/core/app-error.ts";
import { readConfigCaFromCmdline } from "../../config/sources/find-document.ts";
import { errorFinding, formatFinding, hasErrors } from "../../lib/core/finding.ts";
import { SITE_CA_PATH, nodePaths } from "../../lib/core/paths.ts";
import { err, ok } from "../../lib/core/result.ts";
import { listCopiedSlotFiles } from "../../boot/slot-files.ts";
import { readImageRelease } from "../../lib/bundle/read-release.ts";
import { describeDroppedKernelArgs, selectPersistentKernelArguments } from "../../boot/slot-args.ts";
import { type FirmwareType, planInstall } from "../../provision/install/plan.ts";
import { verifySeedImageBundles } from "../../provision/install/copy-images.ts";
import { readInstallMarkers, unmountInstallLeftovers } from "../../provision/install/interrupted-install.ts";
import { closeLeftoverSystemVolumes } from "../../provision/install/encrypt-volumes.ts";
import { renderNetworkdFiles } from "../../render/network.ts";
import { writeUnlockRecord } from "../../luks/system/header.ts";
import type { NewRecoveryKey } from "../../luks/system/volumes.ts";
import { probeTpmForInstaller } from "../../luks/system/probe-tpm.ts";
import { buildUnlockRecord, readLinkFiles } from "../encryption/record.ts";
import { chooseInstallRecoveryKey } from "../encryption/recovery-key.ts";
import type { BootMediaRelease } from "../../provision/renew/model.ts";
import { readImageK0sVersion } from "../../provision/machine/k0s-version.ts";
import { createLiveStateCopier } from "./carry-over.ts";
import { findInstallDocument, planFindingsToError } from "./load-document.ts";
import {
  readWipeOwnConsent,
  createWipeConsentPredicate,
  consumeWipeOwnConsent,
} from "../node/storage/wipe-own-consent.ts";
import {
  startOrResumeBootstrapOperation,
  bootstrapFailure,
  isStepIntentSuperseded,
  type BootstrapOutcome,
  recordActiveDocument,
  runBootstrapSteps,
} from "./run-operation.ts";
import type { OperationHandle } from "../../state/runner.ts";
import { findInstallTargets, listSystemDisks } from "../../provision/first-boot/disk-plan.ts";
import { applySeedSettings } from "./seed-settings.ts";
import { checkConfirmedDisks } from "./confirmed-disks.ts";
import { waitForDisks } from "./wait-for-disks.ts";
import type { FirstBootDisk } from "../../api/first-boot.ts";

export async function installFromLive(services: BootstrapServices): Promise<BootstrapOutcome> {
  const { reporter } = services;
  const seeded = await applySeedSettings(services);
  if (!seeded.ok) return bootstrapFailure(seeded.error);
  const obtained = await findInstallDocument(services);
  if (!obtained.ok) return bootstrapFailure(obtained.error);
  if (obtained.value.document === undefined) {
    const { looked } = obtained.value;
    reporter.emit({
      state: "idle",
      message: "waiting for a document with an install section",
      looked,
    });
    return { ok: true };
  }
  if (obtained.value.document.install === undefined) {
    const message = `the document from ${obtained.value.found.origin} has no install section, and a live system cannot run as a node`;
    reporter.emit({ state: "idle", message });
    return { ok: true };
  }
  if ((await waitForDisks(services, obtained.value)) === "new-document") return installFromLive(services);
  const run = await startOrResumeBootstrapOperation(services, "install");
  if (!run.ok) return bootstrapFailure(run.error);
  const installed = await install(services, obtained.value, run.value);
  if (!installed.ok) return bootstrapFailure(installed.error, run.value);
  const disks = installed.value.steps
    .flatMap((step) => (step.kind === "install:boot" ? step.disks : []))
    .map(({ device, espPartUuid }) => ({ path: device.path, espPartUuid }));
  // The entry comes last, so that the firmware never prefers a half-installed disk to the installer.
  const registered = await registerUefiBootEntries(services.host, { disks, removesStaleEntries: true });
  run.value.succeed();
  const warning = registered.ok ? undefined : formatError(registered.error);
  await rebootLiveSystem(services, "installed; rebooting from the disk", warning);
  return { ok: true };
}

const WARNING_DISPLAY_MS = 30_000;

/** Reports success and reboots. A warning delays the reboot, because the live system's log does not survive it. */
export async function rebootLiveSystem(
  { host, reporter, signal }: BootstrapServices,
  message: string,
  warning: string | undefined,
): Promise<void> {
  if (warning !== undefined) reporter.warn(warning);
  const delay = warning === undefined ? "" : ` in ${WARNING_DISPLAY_MS / 1000} seconds`;
  reporter.emit({ state: "done", message: `${message}${delay}` });
  await reporter.flush();
  if (warning !== undefined) await host.clock.sleep(WARNING_DISPLAY_MS, signal);
  // A reboot would replace a power-off that was requested during the delay.
  if (signal?.aborted !== true) await host.exec({ argv: ["systemctl", "--no-block", "reboot"] });
}

async function install(
  services: BootstrapServices,
  obtained: ValidatedBootstrapDocument,
  run: OperationHandle,
): Promise<Result<InstallPlan, AppError>> {
  const { host, state, reporter, paths } = services;
  reporter.emit({ state: "running", message: "inspecting the machine" });
  await unmountInstallLeftovers(host);
  const closed = await closeLeftoverSystemVolumes(host);
  if (!closed.ok) return closed;
  const kept = await persistSiteCa(services);
  if (!kept.ok) return kept;
  const planned = await inspectAndPlanInstall(services, obtained);
  if (!planned.ok) return planned;
  const plan = planned.value;
  for (const finding of plan.findings) if (finding.severity === "warning") reporter.warn(formatFinding(finding));
  const confirmed = checkConfirmedDisks(state, obtained.found.sha256, plan.disks, plan.findings);
  if (!confirmed.ok) return confirmed;
  if (hasErrors(plan.findings)) return { ok: false, error: planFindingsToError(plan.findings) };
  const recoveryKey = await findRecoveryKey(services, obtained.document);
  if (!recoveryKey.ok) return recoveryKey;
  const images = plan.steps.find((step) => step.kind === "install:images");
  if (images !== undefined) {
    reporter.emit({ state: "running", message: "checking the image bundles" });
    const checked = await verifySeedImageBundles(host, images, services.boot);
    if (!checked.ok) return checked;
  }
  const storedAtMs = recordActiveDocument(services, obtained.found);
  const tables = new Set(plan.steps.flatMap(({ kind, id }) => (kind === "install:partition" ? [id] : [])));
  const carryOver = createLiveStateCopier({
    host,
    stateDir: paths.stateDir,
    snapshotTo: (path) => state.snapshotTo(path),
    documentText: obtained.found.text,
    operation: run.id,
    writeUnlockRecord: (root, headerPath) => writeFirstUnlockRecord(services, obtained.document, root, headerPath),
  });
  const executed = await runBootstrapSteps(services, {
    run,
    steps: plan.steps,
    disks: plan.disks,
    executors: services.installExecutors(carryOver, recoveryKey.value),
    secrets: new Map(),
    isSuperseded: (intent) => isStepIntentSuperseded(intent, storedAtMs),
    onStep: (step, stepState) => {
      if (stepState !== "done" && stepState !== "skipped") return;
      // Once all partition tables are written, they identify the disks as this installation's, so a consent limited to
      // those disks is consumed. A broader consent carries over to the installed node.
      const isLast = tables.delete(step.id) && tables.size === 0;
      if (isLast && readWipeOwnConsent(state)?.disks !== undefined) consumeWipeOwnConsent(state, host.clock.nowMs());
    },
  });
  return executed.ok ? planned : executed;
}

/** The planner does not check for the key, because cctl sends it only after a dry run. */
async function findRecoveryKey(
  services: BootstrapServices,
  document: Document,
): Promise<Result<NewRecoveryKey | undefined, AppError>> {
  if (document.install?.encrypt === undefined) return ok(undefined);
  const key = await chooseInstallRecoveryKey(services, document);
  if (key.ok || key.error.code !== "no-recovery-key") return key;
  const { message, hint = "" } = key.error;
  return err(planFindingsToError([errorFinding("no-recovery-key", "install.encrypt", message, hint)]));
}

/** A live system does not apply the document's links, so the record gets the files that the first boot will write. */
async function writeFirstUnlockRecord(
  { host, state }: BootstrapServices,
  document: Document,
  stateRoot: string,
  headerPath: string,
): Promise<Result<void, AppError>> {
  const seedFiles = await readLinkFiles(host);
  if (!seedFiles.ok) return seedFiles;
  const record = await buildUnlockRecord(host, {
    paths: nodePaths(stateRoot),
    document,
    operatorCA: state.claim.get()?.operatorCA,
    linkFiles: [...renderNetworkdFiles(document), ...seedFiles.value],
  });
  return record.ok ? writeUnlockRecord(host, headerPath, record.value) : record;
}

/**
 * Saves the site CA for the installed system. The boot media will be gone by then, and first boot also fetches secrets
 * from the site's servers.
 */
async function persistSiteCa({ host, boot, cmdline }: BootstrapServices): Promise<Result<void, AppError>> {
  const authority = await readConfigCaFromCmdline(host, { boot, cmdline });
  if (!authority.ok)
    return fail("site-authority", "failed to read the CA given in corium.config.ca=", { cause: authority.error });
  return authority.value === undefined
    ? ok(undefined)
    : host.files.write(SITE_CA_PATH, authority.value, { mode: 0o644 });
}

export async function inspectAndPlanInstall(
  services: Pick<BootstrapServices, "host" | "state" | "version" | "cmdline" | "boot" | "readInventory">,
  { document, found }: { readonly document: Document; readonly found: { readonly sha256: string } },
): Promise<Result<InstallPlan & { readonly disks: readonly FirstBootDisk[] }, AppError>> {
  const { host, state, version, cmdline } = services;
  const image = await readLiveImage(services);
  if (!image.ok) return image;
  const inventory = await services.readInventory();
  if (!inventory.ok) return inventory;
  const plan = planInstall({
    document,
    documentSha256: found.sha256,
    inventory: inventory.value,
    image: image.value,
    version,
    args: selectPersistentKernelArguments(cmdline),
    argWarnings: describeDroppedKernelArgs(cmdline),
    uuid: () => host.random.uuid(),
    intents: state.journal.intents(),
    mayGiveUp: createWipeConsentPredicate(state),
    marks: await readInstallMarkers(host, inventory.value),
    firmware: await detectFirmwareType(host),
    ...(document.install?.encrypt !== undefined && { tpm: await probeTpmForInstaller(host) }),
  });
  return ok({ ...plan, disks: listSystemDisks(findInstallTargets(document, inventory.value), plan.findings) });
}

export async function detectFirmwareType(host: Pick<Host, "files">): Promise<FirmwareType> {
  return (await isUefiBoot(host)) ? "uefi" : "bios";
}

/** Locates the OS image that this live system runs, which is also the image it installs. */
export async function readLiveImage({
  host,
  boot,
}: Pick<BootstrapServices, "host" | "boot">): Promise<Result<InstallImageSource, AppError>> {
  const { image, rootHash } = boot;
  if (image === undefined || rootHash === undefined) {
    return fail("no-image", "cannot locate the OS image of this live system", {
      hint: "boot the machine from the ISO or by PXE",
    });
  }
  const release = await readImageRelease(host.files);
  const signed = release?.signedKernelArgs === undefined ? {} : { signedKernelArgs: release.signedKernelArgs };
  for (const name of listCopiedSlotFiles(signed)) {
    const stat = await host.files.stat(`${image.directory}/${name}`);
    if (!stat.ok) return stat;
    if (stat.value === null) return fail("no-image", `OS image file ${image.directory}/${name} not found`);
  }
  const root = await host.files.stat(`${image.directory}/root.img`);
  if (!root.ok) return root;
  if (root.value === null) return fail("no-image", `OS image file ${image.directory}/root.img not found`);
  const { sizeBytes } = root.value;
  return ok({
    directory: image.directory,
    rootBytes: sizeBytes,
    rootHash,
    hashOffsetBytes: image.hashOffsetBytes,
    ...signed,
  });
}

/** Returns the live image together with the versions and kernel arguments needed to renew an installed system. */
export async function readBootMediaRelease(
  live: Pick<BootstrapServices, "host" | "boot" | "version" | "cmdline">,
): Promise<Result<BootMediaRelease, AppError>> {
  const image = await readLiveImage(live);
  if (!image.ok) return image;
  const k0sVersion = (await readImageK0sVersion(live.host)) ?? "none";
  return ok({
    version: live.version,
    k0sVersion,
    image: image.value,
    args: selectPersistentKernelArguments(live.cmdline),
    argWarnings: describeDroppedKernelArgs(live.cmdline),
  });
}
