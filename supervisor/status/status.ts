/**
 * Collects the node's status on request. Each part is collected independently, so that one that hangs does not hide the
 * others.
 */
import { joinProblems } from "../../api/checks/report.ts";
import type { HealthAnswer, NodeAnswer } from "../../api/wire.ts";
import { createLastValueCache } from "../../lib/core/memoize.ts";
import type { Document } from "../../config/document.ts";
import { readRehearsalRecord } from "../../state/restored.ts";
import { readIdentityStatus } from "./identity.ts";
import { readImageAge } from "./image-age.ts";
import { readSetupStatus } from "./setup.ts";
import type { BootstrapStatus } from "../node/lifecycle/bootstrap-status.ts";
import { needsAttention } from "../node/identity/certificate-validity.ts";
import {
  toCertificateStatus,
  readCertificateExpiries,
  describeCertificateExpiries,
} from "../node/identity/certificates.ts";
import { createAutoUpgradeStatusReader } from "./auto-upgrade-status.ts";
import { createPendingDocumentReader } from "./pending-document.ts";
import { readClusterSettingsDigest } from "./cluster-digest.ts";
import { type ObservedNodeFacts, type ConfigStatus, createConfigStatusReader } from "./config-status.ts";
import { findExampleKeyProblems, findUncopiedVolumeProblems } from "../backup/coverage.ts";
import { createBackupStatusReader } from "../backup/status.ts";
import { createVolumeBackupStatusReader, findVolumeBackupProblems } from "../volume-backup/status.ts";
import { findMissingVolumeProblems } from "../volumes/missing.ts";
import { readSecureBootStatus } from "./secure-boot.ts";
import { findFailingDisks } from "../disk-health/report.ts";
import { readKeptAddress } from "../../provision/kept-address/record.ts";
import { findLostNodeAddresses } from "../../provision/machine/addresses.ts";
import { findClockProblems } from "../node/clock-problem.ts";
import { describeFailedChecks, evaluateNodeHealth } from "./health.ts";
import { findInactiveVolumeGroups } from "./volume-groups.ts";
import { readCniHandoverStatus } from "./handover-status.ts";
import {
  awaitingConfirmationStatus,
  bootedReleaseOf,
  clusterIdentityOf,
  formatConfigReason,
  summarizeOperation,
} from "./fields.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { readKubernetesStatus } from "./kubernetes-status.ts";
import { readImageRelease } from "../../lib/bundle/read-release.ts";
import { createK0sVersionReader, readHostnameAndOsInfo } from "../node/machine.ts";
import type { NodeStatusDependencies } from "./sources.ts";
import { awaitStatusPart } from "./status-timeout.ts";
import { createStatusCache } from "./snapshot-cache.ts";
import { createResourceUsageReader } from "./usage.ts";
import { isResetErasing } from "../node/lifecycle/reset-files.ts";
import { findStateDiskSpaceProblems } from "../node/storage/state-disk.ts";
import { readAwaitedRestore } from "../restore/datastore/awaited.ts";
import { isReportedByCheck } from "../../api/checks/faults.ts";

export interface NodeStatusService {
  /** Returns the node's health. With `withVerdict`, it inspects the machine and includes the verdict of all checks. */
  health(withVerdict?: boolean): Promise<HealthAnswer>;
  /** Returns a status that is at most `maxAgeMs` old. By default it collects a fresh one. */
  node(maxAgeMs?: number): Promise<NodeAnswer>;
  /**
   * Returns a status that is at most a second old, and newer than the last database write and the last call of
   * `invalidate`.
   */
  readonly recent: () => Promise<NodeAnswer>;
  readonly invalidate: () => void;
  config(): Promise<ConfigStatus>;
}

type Phase = NodeAnswer["phase"];

export function createNodeStatusService(input: NodeStatusDependencies): NodeStatusService {
  const { host, paths, state, collectors } = input;
  const readKnown = createCurrentDocumentReader(state);
  const readPendingDocument = createPendingDocumentReader(host, paths.stateDir, state);
  const readBackups = createBackupStatusReader(input);
  const readAutoUpgrades = createAutoUpgradeStatusReader(input);
  const readVolumeBackups = createVolumeBackupStatusReader(input);
  const readUsage = createResourceUsageReader(host, paths);
  const readK0sVersion = createK0sVersionReader(host);
  let pendingSecureBoot: Promise<NodeAnswer["secureBoot"]> | undefined;
  let pendingRelease: ReturnType<typeof readImageRelease> | undefined;
  const isInService = (): boolean =>
    state.baseline.get() !== undefined && state.meta.get("in-service-at-ms") !== undefined;
  const problems = (): readonly string[] => [
    ...(input.stateProblem === undefined ? [] : [input.stateProblem.message]),
    ...(input.boot?.problems ?? []),
    // The document is from a newer release or is damaged. k0s keeps running, but drift can no longer be detected.
    ...(state.baseline.get() !== undefined && readKnown() === undefined
      ? ["this release cannot parse the node's stored document; running services are left unchanged"]
      : []),
  ];
  /** An interrupted reset keeps k0s from starting, and nothing else would explain why. */
  const findInterruptedReset = async (): Promise<readonly string[]> => {
    const erasing = await isResetErasing(host, paths);
    const isUnderWay = state.operations.running()?.kind === "reset";
    if (!erasing.ok || !erasing.value || isUnderWay) return [];
    return ["a reset was interrupted while erasing this node: run `cctl reset` again, or reboot the node"];
  };
  const phaseOf = (bootstrap: BootstrapStatus["state"]): Phase => {
    if (problems().length > 0 || input.diskMove !== undefined) return "degraded";
    if (isInService()) return "in-service";
    if (bootstrap === "running") return "provisioning";
    if (state.claim.get() === undefined) return "maintenance";
    return input.boot?.mode === "live" ? "live" : "provisioning";
  };
  const readOutage = async (document: Document | undefined) =>
    collectors.outage && awaitStatusPart(collectors.outage(document), undefined);
  const readConfig = createConfigStatusReader(input);
  const configStatus = async (facts: Omit<ObservedNodeFacts, "k0sVersion">): Promise<ConfigStatus> => {
    const running = state.operations.running();
    if (running?.phase === "awaiting-confirmation") return awaitingConfirmationStatus(running);
    // The version is needed only once there is a baseline to compare with.
    const k0sVersion =
      state.baseline.get() === undefined ? undefined : await awaitStatusPart(readK0sVersion(), undefined);
    return readConfig({ ...facts, k0sVersion });
  };

  const collect = async (): Promise<NodeAnswer> => {
    const known = readKnown();
    const document = known?.document;
    const machine = await readHostnameAndOsInfo(host);
    const unread: string[] = [];
    const collectList = async <T>(name: string, work: Promise<readonly T[]>): Promise<readonly T[]> => {
      const found = await awaitStatusPart<readonly T[] | undefined>(work, undefined);
      if (found === undefined) unread.push(name);
      return found ?? [];
    };
    const overlays = readPendingDocument().then((awaited) => collectors.overlay(awaited ?? document));
    const rehearsal = readRehearsalRecord(state.meta)?.of;
    // A rehearsal has the original's CA, but no client may take it for a member of that cluster.
    const pendingIdentity = readIdentityStatus(host, isInService() && !rehearsal ? document?.role : undefined);
    const pendingUsage = awaitStatusPart(readUsage(), undefined);
    const pendingSpace = input.space && awaitStatusPart(input.space.filesystems(), undefined);
    const pendingDiskHealth = awaitStatusPart(collectors.care(), null);
    const pendingFirewall = awaitStatusPart(collectors.firewall(document), null);
    const pendingEncryption = input.encryption && awaitStatusPart(input.encryption.status(), null);
    const pendingBackup = awaitStatusPart(readBackups(document), null);
    const pendingVolumeBackup = awaitStatusPart(readVolumeBackups(document), null);
    const pendingOutage = readOutage(document);
    const [
      digest,
      bootstrap,
      kubernetes,
      arrays,
      mounts,
      volumes,
      overlay,
      ha,
      addresses,
      hardware,
      certificateExpiries,
    ] = await Promise.all([
      readClusterSettingsDigest(
        host,
        state.baseline.get() === undefined ? undefined : document,
        state.handover.done()?.stack,
      ),
      isInService() ? ("done" as const) : input.bootstrap.state(),
      readKubernetesStatus(input, document, readK0sVersion, pendingOutage).catch(() => undefined),
      collectList("arrays", collectors.arrays(document)),
      collectList("mounts", collectors.mounts(document)),
      collectList("volumes", collectors.volumes(document)),
      collectList("overlay", overlays),
      awaitStatusPart(collectors.ha(document), undefined),
      awaitStatusPart(collectors.addresses(), undefined),
      awaitStatusPart(collectors.hardware(), undefined),
      collectList("certificates", readCertificateExpiries(host, paths, state)),
    ]);
    const space = await pendingSpace;
    if (input.space !== undefined && space === undefined) unread.push("space");
    const care = await pendingDiskHealth;
    if (care === null) unread.push("disk health");
    const backup = await pendingBackup;
    if (backup === null) unread.push("backup");
    const volumeBackup = await pendingVolumeBackup;
    if (volumeBackup === null) unread.push("volume-backup");
    if ((await pendingFirewall) === null) unread.push("firewall");
    const firewall = (await pendingFirewall) ?? undefined;
    const encryptionResult = await pendingEncryption;
    const encryption = encryptionResult?.ok === true ? encryptionResult.value : undefined;
    if (input.encryption !== undefined && encryption === undefined) unread.push("encryption");
    const outage = await pendingOutage;
    const config = await configStatus({
      hostname: machine.hostname,
      arrays,
      mounts,
      links: overlay,
      firewall,
      addresses,
      outage,
    });
    const setup = isInService() ? undefined : await readSetupStatus(input, bootstrap, await readK0sVersion());
    const restore = await readAwaitedRestore(input, setup);
    const nowMs = host.clock.nowMs();
    const phase = phaseOf(bootstrap);
    const addons = input.addons?.() ?? [];
    const [workloads, workerProfile] = [input.workloads?.(), input.workerProfile?.()];
    const secretEncryption = input.secretEncryption?.();
    // An overlay address never counts as lost. A down overlay has its own check, and a DHCP reservation would not help.
    const overlayAddresses = overlay.flatMap((each) => each.addresses.map((cidr) => cidr.split("/")[0] ?? ""));
    const etcd = input.etcd?.();
    const datastore = input.datastore?.();
    const expiring = certificateExpiries.filter((end) => needsAttention(end, nowMs));
    const keptAddress = await readKeptAddress(host, paths);
    const health = evaluateNodeHealth({
      problems: [...problems(), ...(await findInterruptedReset()), ...(await findStateDiskSpaceProblems(host, paths))],
      stateFix: input.stateProblem?.hint,
      diskMove: input.diskMove,
      isInService: isInService(),
      bootstrap,
      kubernetes,
      unread,
      space,
      arrays,
      mounts,
      volumes,
      encryption,
      overlay,
      firewall,
      ha,
      addons,
      outage,
      keptAddress,
      watchedChecks: input.watchedChecks?.(),
      healthProblems: [
        ...joinProblems(describeCertificateExpiries(expiring, nowMs)),
        ...(input.healthProblems?.() ?? []),
        ...(await findInactiveVolumeGroups(host, document)),
        ...findFailingDisks(care?.disks ?? []),
        ...(backup?.problems ?? []),
        ...findExampleKeyProblems(document),
        ...findVolumeBackupProblems(volumeBackup),
        // A rehearsal holds only copies, and makes no backups.
        ...(rehearsal ? [] : findUncopiedVolumeProblems(document, volumeBackup)),
        ...findMissingVolumeProblems(volumeBackup?.missing),
        ...(await findClockProblems({ host, state })),
      ],
      gone:
        addresses === undefined
          ? []
          : findLostNodeAddresses(state.baseline.get()?.addresses ?? {}, [...addresses, ...overlayAddresses]),
    });
    const claim = state.claim.get();
    const operation = state.operations.running();
    const upgrade = await input.upgrades?.status();
    const automatic = await readAutoUpgrades(document, upgrade?.ok === true ? upgrade.value : undefined);
    const handover = readCniHandoverStatus(state, document);
    const usage = await pendingUsage;
    const secureBoot = await (pendingSecureBoot ??= readSecureBootStatus(host));
    const variant = (await (pendingRelease ??= readImageRelease(host.files)))?.variant;
    const booted = { ...bootedReleaseOf(input, variant), ...(await readImageAge(input)) };
    const bootloader = input.bootloader?.status();
    return {
      hostname: machine.hostname,
      machineID: machine.machineId,
      bootstrapped: isInService(),
      phase,
      ...clusterIdentityOf(known, state.baseline.get()),
      ...(await pendingIdentity),
      ...(rehearsal && { rehearsal }),
      os: { name: machine.osName, kernel: machine.kernel, booted },
      ...(upgrade?.ok === true && { upgrade: upgrade.value }),
      ...(automatic && { automatic }),
      ...(bootloader && { bootloader }),
      ...(hardware === undefined ? {} : { machine: hardware }),
      ...(usage && { usage }),
      ...(kubernetes === undefined ? {} : { kubernetes }),
      ...(etcd && { etcd }),
      ...(datastore && { datastore }),
      health: { verdict: health.verdict, uptimeSeconds: machine.uptimeSeconds, checks: health.checks },
      management: {
        ...(claim === undefined ? {} : { claimedBy: claim.fingerprint }),
        ...(claim?.by === "insecure" ? { unauthenticated: true } : {}),
      },
      storage: {
        arrays,
        mounts,
        ...(volumes.length === 0 ? {} : { volumes }),
        ...(care && { care }),
        ...(space && { space }),
      },
      ...(secureBoot && { secureBoot }),
      ...(encryption && { encryption }),
      overlay,
      ...(keptAddress && { keptAddress }),
      ...(firewall && { firewall }),
      ...(ha === undefined ? {} : { ha }),
      ...(handover === undefined ? {} : { handover }),
      ...(addons.length === 0 ? {} : { addons }),
      ...(workloads && { workloads }),
      ...(workerProfile && { workerProfile }),
      ...(secretEncryption && { secretEncryption }),
      ...(backup && { backup: backup.standing }),
      ...(volumeBackup && { volumeBackup }),
      config: {
        state: config.state,
        reasons: config.reasons.map(formatConfigReason),
        otherReasons: config.reasons.filter((each) => !isReportedByCheck(each, health.checks)).map(formatConfigReason),
        ...(config.state === "unconfigured" && document?.role !== undefined && { givenRole: document.role }),
        ...(digest === undefined ? {} : { clusterDigest: digest }),
      },
      certificates: certificateExpiries.map((end) => toCertificateStatus(end, nowMs)),
      ...(setup && { setup }),
      ...(restore && { restore }),
      ...(operation === undefined ? {} : { operation: summarizeOperation(operation) }),
    };
  };
  /**
   * Collects again if a first boot or an apply was recorded meanwhile, because the result would mix the old and the new
   * state.
   */
  const collectConsistent = async (): Promise<NodeAnswer> => {
    const recorded = (): string => `${isInService()} ${state.baseline.get()?.document.sha256 ?? ""}`;
    const before = recorded();
    const snapshot = await collect();
    return recorded() === before ? snapshot : collectConsistent();
  };
  const snapshots = createStatusCache(collectConsistent, host.clock, () => state.revision());
  const node = (maxAgeMs = 0): Promise<NodeAnswer> => (maxAgeMs > 0 ? snapshots.within(maxAgeMs) : snapshots.now());
  const hasKnownFault = (): boolean => input.isK0sDown?.() === true || (input.healthProblems?.() ?? []).length > 0;
  const recordedHealth = createLastValueCache<{ readonly role: Document["role"]; readonly phase: Phase | undefined }>();

  return {
    async health(withVerdict = false) {
      const { role, phase: recorded } = recordedHealth(state.revision(), () => ({
        role: readKnown()?.document.role,
        phase: isInService() ? phaseOf("done") : undefined,
      }));
      // On a node in service, a plain health check runs no programs, so that it responds under any load.
      const phase = recorded ?? phaseOf(await input.bootstrap.state());
      const evaluated = withVerdict ? (await node()).health : undefined;
      const isDegraded =
        phase === "degraded" ||
        (evaluated === undefined ? phase === "in-service" && hasKnownFault() : evaluated.verdict !== "healthy");
      return {
        status: isDegraded ? "degraded" : phase === "maintenance" ? "maintenance" : "ok",
        ...(role === undefined ? {} : { role }),
        version: input.version,
        ...(evaluated === undefined
          ? {}
          : { verdict: evaluated.verdict, problems: describeFailedChecks(evaluated.checks) }),
      };
    },
    async config() {
      // Without a baseline there is nothing to compare the machine with.
      if (state.baseline.get() === undefined) return { state: "unconfigured", reasons: [] };
      const document = readKnown()?.document;
      const [{ hostname }, arrays, mounts, links, firewall, addresses, outage] = await Promise.all([
        readHostnameAndOsInfo(host),
        awaitStatusPart(collectors.arrays(document), []),
        awaitStatusPart(collectors.mounts(document), []),
        awaitStatusPart(collectors.overlay(document), []),
        awaitStatusPart(collectors.firewall(document), undefined),
        awaitStatusPart(collectors.addresses(), undefined),
        readOutage(document),
      ]);
      return configStatus({ hostname, arrays, mounts, links, firewall, addresses, outage });
    },
    node,
    recent: snapshots.recent,
    invalidate: snapshots.invalidate,
  };
}
