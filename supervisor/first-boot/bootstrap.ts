/** Runs first boot, which turns a document into a running node or, on a live system, into an installed disk. */
import { createJoinCniHandoverDependencies } from "../../apply/handover/joining.ts";
import type { Document } from "../../config/document.ts";
import type { SecretField } from "../../config/secrets/secrets.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { SecretReference } from "../../provision/first-boot/plan.ts";
import type { RecordAppliedConfigStep } from "../../provision/first-boot/model.ts";
import type { NodeStepDependencies } from "../../provision/first-boot/steps.ts";
import type { BootstrapServices } from "./bootstrap-services.ts";
import type { ValidatedBootstrapDocument } from "./load-document.ts";
import { checkResolvedSecret, listSecretFields } from "../../config/secrets/secrets.ts";
import { ensureFingerprintKey } from "../../apply/fingerprint-key.ts";
import { startLabelHistory } from "../../apply/labels/own-node.ts";
import { buildConfigBaseline } from "../../apply/new-baseline.ts";
import { appError, fail, formatError } from "../../lib/core/app-error.ts";
import { formatFinding, hasErrors } from "../../lib/core/finding.ts";
import { pickFirstBootChoices } from "../../lib/core/first-boot-choices.ts";
import { ok } from "../../lib/core/result.ts";
import { runUntilStopped, withStoppableWaits } from "../../lib/wait/stoppable-host.ts";
import { luksPassphrasePath } from "../../luks/argv.ts";
import { K0S_JOIN_TOKEN_PATH } from "../../k0s/paths.ts";
import type { SecretSourceField } from "../../provision/first-boot/read-inputs.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { readImageBuildTimeMs } from "../../provision/machine/read-clock.ts";
import { createBootstrapRemoteWait, isSupersededError } from "./remote-wait.ts";
import { waitForPlanNames } from "../../provision/first-boot/probe-network.ts";
import { ensureBootEnvExists } from "../../boot/run-bootstate.ts";
import { finishInterruptedInstall } from "../../provision/install/write-table.ts";
import { readSystemMirror } from "../../boot/mirror/read.ts";
import { getStatePartitionPath } from "../../boot/mirror/parse.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import { storedJoinTokenMatchesSource, JOIN_TOKEN_FROM_FIELD, recordJoinTokenSource } from "./join-token.ts";
import {
  describeHoldAfterReset,
  isAwaitingDocumentAfterReset,
  preparationNetworkDependencies,
  findAndValidateDocument,
  waitUntilProvisioningAllowed,
  planFindingsToError,
} from "./load-document.ts";
import { removeUnverifiedNetworkFiles, verifyKeptNetworkOrRevert } from "../../provision/first-boot/network.ts";
import { hasNetworkSettings } from "../../render/network.ts";
import { installFromLive } from "./install.ts";
import { renewOsFromLiveMedia } from "./renew.ts";
import { parseCmdline } from "../../config/kernel/cmdline.ts";
import { readNodeWideWipeConsentTimeMs, consumeWipeOwnConsent } from "../node/storage/wipe-own-consent.ts";
import { syncRevokedSshKeys } from "../../apply/revoked-ssh-keys.ts";
import { decideLateClaim } from "../node/identity/late-claim.ts";
import { recordRevocations } from "../../state/revocations.ts";
import {
  startOrResumeBootstrapOperation,
  closeFinishedBootstrapOperation,
  reportBootstrapOutcome,
  bootstrapFailure,
  IN_SERVICE_EVENT,
  isStepIntentSuperseded,
  type BootstrapOutcome,
  recordActiveDocument,
  runBootstrapSteps,
} from "./run-operation.ts";
import { checkStagedBackupAvailable, createRestoreExecutors } from "../restore/datastore/first-boot.ts";
import type { OperationHandle } from "../../state/runner.ts";
import { listDataDisks } from "../../provision/first-boot/disk-plan.ts";
import { applySeedSettings } from "./seed-settings.ts";
import { checkConfirmedDisks } from "./confirmed-disks.ts";
import { waitForDisks } from "./wait-for-disks.ts";
import { waitForUploads } from "./wait-for-uploads.ts";
import { checkCopiesSurviveFirstBoot } from "../volume-restore/first-boot.ts";
import { hasStartedK0sInstall, inspectAndPlanBootstrap, listSecretsWithSource } from "./inspect.ts";
import { hasK0sConsentFor } from "../../state/k0s-consent.ts";
import { inheritBeforePlan, inheritFromJoinToken } from "./inherit.ts";
import { isSameJson } from "../../lib/core/canonical-json.ts";

/**
 * Runs first boot, installation or renewal, and returns the process exit code. Any failure has already been reported on
 * the console and through the API. The signal ends every wait, and leaves the operation open for the next run to resume.
 */
export async function runBootstrap(services: BootstrapServices): Promise<number> {
  const { host, signal = new AbortController().signal } = services;
  const stoppable = { ...services, host: withStoppableWaits(host, signal) };
  const outcome = await runUntilStopped(signal, () => bootstrapOrInstall(stoppable));
  return reportBootstrapOutcome(services, outcome ?? bootstrapFailure(appError("stopped", "stopped during a wait")));
}

function bootstrapOrInstall(services: BootstrapServices): Promise<BootstrapOutcome> {
  if (services.boot.mode !== "live") return bootstrapUntilNotSuperseded(services);
  const renewArgument = parseCmdline(services.cmdline).findLast(({ name }) => name === "corium.renew");
  return renewArgument ? renewOsFromLiveMedia(services, renewArgument.value ?? "") : installFromLive(services);
}

/** Starts again whenever the operator replaces the document or a secret while bootstrap waits for the network. */
async function bootstrapUntilNotSuperseded(services: BootstrapServices): Promise<BootstrapOutcome> {
  for (;;) {
    const outcome = await bootstrapFromDisk(services);
    if (outcome.ok || !isSupersededError(outcome.error)) return outcome;
    outcome.run?.fail(formatError(outcome.error));
    services.reporter.emit({ state: "running" });
  }
}

async function bootstrapFromDisk(services: BootstrapServices): Promise<BootstrapOutcome> {
  const { host, paths, reporter } = services;
  const marker = await host.files.stat(paths.marker);
  if (!marker.ok) return bootstrapFailure(marker.error);
  if (marker.value !== null) {
    closeFinishedBootstrapOperation(services);
    reporter.emit({ state: "done" });
    return { ok: true };
  }
  await completeInterruptedInstall(services);
  // Once k0s is being installed, the node's name and address may be in certificates and in etcd.
  const seeded = hasStartedK0sInstall(services) ? undefined : await applySeedSettings(services);
  if (seeded?.ok === false) return bootstrapFailure(seeded.error);
  const linkCheck = (await isAwaitingDocumentAfterReset(services))
    ? await verifyKeptNetworkOrRevert(preparationNetworkDependencies(services))
    : undefined;
  if (linkCheck?.ok === false) reporter.warn(linkCheck.error.message);
  // Check the hold again, because verifying the network takes minutes if a link is down and a document may have arrived
  // in that time.
  if (await isAwaitingDocumentAfterReset(services)) {
    reporter.emit({ state: "idle", message: describeHoldAfterReset(services.state) });
    return { ok: true };
  }
  const dropped = await removeUnverifiedNetworkFiles(preparationNetworkDependencies(services));
  if (!dropped.ok) return bootstrapFailure(dropped.error);
  const first = await findAndValidateDocument(services);
  if (!first.ok) return bootstrapFailure(first.error);
  if (first.value.document === undefined) {
    const { looked } = first.value;
    reporter.emit({ state: "idle", message: "waiting for a document", looked });
    return { ok: true };
  }
  const passed = await waitUntilProvisioningAllowed(services, first.value);
  if (!passed.ok) return bootstrapFailure(passed.error);
  for (const wait of [waitForDisks, waitForUploads])
    if ((await wait(services, passed.value)) === "new-document") return bootstrapFromDisk(services);
  const run = await startOrResumeBootstrapOperation(services, "bootstrap");
  if (!run.ok) return bootstrapFailure(run.error);
  decideLateClaim(services.state, passed.value.document, services.boot);
  const synced = await syncRevokedSshKeys(services);
  const provisioned = synced.ok ? await provision(services, passed.value, run.value) : synced;
  if (!provisioned.ok) return bootstrapFailure(provisioned.error, run.value);
  // A revocation may name the host name, which a document without node.name leaves open until now.
  const named = await syncRevokedSshKeys(services);
  if (!named.ok) reporter.warn(formatError(named.error));
  run.value.succeed(IN_SERVICE_EVENT);
  reporter.emit({ state: "done" });
  return { ok: true };
}

async function completeInterruptedInstall({ host, boot, state, reporter }: BootstrapServices): Promise<void> {
  for (const partition of await listStatePartitions(host, boot)) {
    const completed = await finishInterruptedInstall(host, partition, () => ensureBootEnvExists(host, boot));
    if (!completed.ok) reporter.warn(`failed to complete the interrupted installation: ${completed.error.message}`);
    else if (completed.value) {
      const message = "completed the installation, which lost power during its last step";
      state.events.add({ atMs: host.clock.nowMs(), kind: "install-completed", severity: "info", message });
    }
  }
}

async function listStatePartitions(host: BootstrapServices["host"], boot: BootFacts): Promise<readonly string[]> {
  if (boot.partUuids === undefined) return [];
  if (boot.isMirrored !== true) return [`/dev/disk/by-partuuid/${boot.partUuids.state}`];
  const mirror = await readSystemMirror(host, boot.installation ?? "");
  return mirror.ok ? mirror.value.disks.filter(({ isInSync }) => isInSync).map(getStatePartitionPath) : [];
}

/** `fetched` has the secrets of an earlier plan, because a source may provide a secret only once. */
async function provision(
  services: BootstrapServices,
  validated: ValidatedBootstrapDocument,
  run: OperationHandle,
  fetched?: Map<string, Secret>,
): Promise<Result<void, AppError>> {
  const { host, state, reporter } = services;
  const [{ found }, document] = [validated, inheritBeforePlan(state, validated)];
  const inherited = state.baseline.inherited();
  reporter.emit({ state: "running", message: "inspecting the machine" });
  const hasBackup = await checkStagedBackupAvailable(services);
  if (!hasBackup.ok) return hasBackup;
  const secrets = listSecretFields(document);
  // Forget any recorded CNI handover. The join step asks this document's cluster for it again.
  if (!hasStartedK0sInstall(services) && state.handover.done() !== undefined) state.handover.forget();
  const waitForRemote = await createBootstrapRemoteWait(services, document, run);
  const unresolved = await waitForPlanNames(host, document, waitForRemote);
  if (!unresolved.ok) return unresolved;
  for (const name of unresolved.value)
    reporter.warn(`${name} does not resolve, so its address was not checked against the overlay's allowedIPs`);
  const planned = await inspectAndPlanBootstrap(services, document, found.sha256, secrets, { waitForRemote });
  if (!planned.ok) return planned;
  const { plan, k0sVersion } = planned.value;
  for (const finding of plan.findings) if (finding.severity === "warning") reporter.warn(formatFinding(finding));
  const disks = listDataDisks(document, plan);
  const confirmed = checkConfirmedDisks(state, found.sha256, disks, plan.findings);
  if (!confirmed.ok) return confirmed;
  const hasCopies = checkCopiesSurviveFirstBoot(state, document, disks);
  if (!hasCopies.ok) return hasCopies;
  if (hasErrors(plan.findings))
    return { ok: false, error: planFindingsToError(plan.findings, hasNetworkSettings(document)) };
  // The drift check and a later apply compare this file with the plain text that the node runs.
  if (found.isWrapped === true && found.origin === services.paths.config) {
    const rewritten = await host.files.write(found.origin, found.text, { mode: 0o600 });
    if (!rewritten.ok) return rewritten;
  }
  const storedAtMs = recordActiveDocument(services, found);
  const resolvedSecrets = fetched ?? inlineSecrets(secrets);
  const ports = {
    ...createNodePorts(services, document, secrets, resolvedSecrets, k0sVersion),
    // This wait is a new one, because the document's file may have just been rewritten.
    waitForRemote: await createBootstrapRemoteWait(services, document, run),
    hasK0sConsent: hasK0sConsentFor(state.meta, found.sha256),
  };
  const owned = [...plan.owned];
  const lossSinceMs = readNodeWideWipeConsentTimeMs(state);
  const storage = new Set(plan.steps.filter(({ kind }) => /^(disk|raid|luks):/.test(kind)).map(({ id }) => id));
  const done = await runBootstrapSteps(services, {
    run,
    steps: plan.steps,
    disks,
    executors: { ...services.executors(ports), ...createRestoreExecutors(services, document, ports.warn) },
    secrets: resolvedSecrets,
    isSuperseded: (intent) =>
      isStepIntentSuperseded(intent, storedAtMs) || (lossSinceMs !== undefined && intent.openedAtMs < lossSinceMs),
    onStep: (step, stepState) => {
      if (stepState !== "done" && stepState !== "skipped") return;
      storage.delete(step.id);
      // Record the storage as owned once all of it exists. From then on it is reused, even if the document says `wipe`.
      if (storage.size > 0) return;
      for (const each of owned.splice(0)) state.owned.put(each);
      consumeWipeOwnConsent(state, host.clock.nowMs());
    },
  });
  if (!done.ok && fetched === undefined && !isSameJson(state.baseline.inherited(), inherited))
    return provision(services, validated, run, resolvedSecrets);
  if (done.ok && state.meta.get("held") !== undefined) state.meta.remove("held");
  return done;
}

const inlineSecrets = (secrets: readonly SecretField[]): Map<string, Secret> =>
  new Map(secrets.flatMap(({ path, inline }) => (inline === undefined ? [] : [[path, inline] as const])));

function createNodePorts(
  services: BootstrapServices,
  document: Document,
  documentSecrets: readonly SecretField[],
  secrets: Map<string, Secret>,
  k0sVersion: string,
): Omit<NodeStepDependencies, "waitForRemote" | "hasK0sConsent"> {
  const { host, state, reporter } = services;
  return {
    clockFloor: async () => ({ imageMs: await readImageBuildTimeMs(host), lastSeenMs: state.meta.timeFloorMs() }),
    // Only a confirmed clock raises the time floor. An unconfirmed clock may be years ahead, which would make every
    // certificate look expired to this node.
    clockConfirmed: () => state.meta.raiseTimeFloor(host.clock.nowMs()),
    warn: (message) => {
      reporter.warn(message);
      state.events.add({ atMs: host.clock.nowMs(), kind: "bootstrap", severity: "warning", message });
    },
    document,
    secretSources: new Map(
      listSecretsWithSource(documentSecrets).map((secret) => [secret.path, withFallback(secret, services)]),
    ),
    checkSecret: (path, secret) => {
      const role = document.role === undefined ? {} : { role: document.role };
      const endpoint = document.cluster.endpoint === undefined ? {} : { endpoint: document.cluster.endpoint };
      return checkResolvedSecret(path, secret, { ...role, ...endpoint, nowMs: host.clock.nowMs() });
    },
    noteSecret: (path, secret) => {
      const source = document.join?.tokenFrom;
      if (path === JOIN_TOKEN_FROM_FIELD && source !== undefined)
        recordJoinTokenSource(state.meta, host.random, source, secret);
    },
    inheritFromToken: ({ revoked, restoredAtMs }) => {
      recordRevocations(state, revoked, host.clock.nowMs());
      if (restoredAtMs === undefined) state.meta.remove("joined-after-restore");
      else state.meta.set("joined-after-restore", String(restoredAtMs));
      return syncRevokedSshKeys(services);
    },
    inheritSettings: (token) => inheritFromJoinToken(state, token),
    secrets,
    handover: createJoinCniHandoverDependencies(host, state),
    baseline: {
      isRecorded: (step) => isRecorded(services, step),
      record: (step, rendered) => {
        const stored = state.documents.list().find(({ sha256 }) => sha256 === step.documentSha256);
        if (stored === undefined)
          return fail("document-gone", "the document was not found in the node's document history");
        const fingerprintKey = ensureFingerprintKey(state.meta, host.random);
        const atMs = host.clock.nowMs();
        const node = { hostname: step.hostname, machineId: step.machineId, ...pickFirstBootChoices(step) };
        const isHandedOver = state.handover.done() !== undefined;
        const baselineFields = { document, stored, secrets, k0sVersion, rendered, atMs, fingerprintKey, isHandedOver };
        // From now on the node reports if it disappears from the cluster. A node that has not registered yet does not
        // count as missing.
        state.meta.set("node-seen", "no");
        startLabelHistory(state);
        state.baseline.set(buildConfigBaseline({ ...node, ...baselineFields }));
        return ok(undefined);
      },
    },
    recordMarker: (atMs) => state.meta.set("in-service-at-ms", String(atMs)),
  };
}

/**
 * Adds the stored copy of a secret as a fallback. The source's current value is preferred, but a source may provide a
 * secret only once.
 */
function withFallback(
  secret: SecretReference,
  { state, host }: Pick<BootstrapServices, "state" | "host">,
): SecretSourceField {
  const volume = /^luks\[(.+)\]\.passphraseFrom$/.exec(secret.path)?.[1];
  if (volume !== undefined) return { ...secret, fallbackFile: luksPassphrasePath(volume) };
  if (secret.path !== JOIN_TOKEN_FROM_FIELD) return secret;
  const isFromSource = (stored: string): boolean =>
    storedJoinTokenMatchesSource(state.meta, host.random, secret.source, stored);
  return { ...secret, fallbackFile: K0S_JOIN_TOKEN_PATH, isFromSource };
}

function isRecorded({ state }: BootstrapServices, step: RecordAppliedConfigStep): boolean {
  const found = state.baseline.get();
  return (
    found?.document.sha256 === step.documentSha256 &&
    found.hostname === step.hostname &&
    found.machineId === step.machineId &&
    found.k0sVersion === step.k0sVersion
  );
}
