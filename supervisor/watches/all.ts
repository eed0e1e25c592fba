/** Wires up all of the daemon's watches: their dependencies, their memory files, and where each one runs. */
import type { HealthSource } from "../node/watch/check-watch.ts";
import type { KeylessSlot } from "../../apply/service/model.ts";
import { canHaveMultipleControllers } from "../../diff/cluster-content.ts";
import { SYSTEM_ARRAY_NAME } from "../../boot/mirror/report.ts";
import { createGrantStore } from "../../k0s/access/grant-store.ts";
import { createSnapshotStore } from "../../k0s/pods/snapshots.ts";
import { listManifestStacks } from "../../k0s/volumes/render.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { GrpcClient } from "../../lib/core/ports.ts";
import { layerRecordPath } from "../../provision/images/damaged-layers.ts";
import { type UnlockRecordWatchDependencies, createUnlockRecordWatcher } from "../encryption/record-watch.ts";
import { readRehearsalRecord } from "../../state/restored.ts";
import { createNodeSecretMasker } from "../logs/node-secrets.ts";
import { createDnsWatcher } from "../network/dns-watch.ts";
import { createCachedNetworkReader } from "../network/cached-network.ts";
import { createAddressConflictWatcher } from "../network/conflict-watch.ts";
import { createControllerReachabilityWatcher } from "../network/controller-watch.ts";
import { createEtcdSourceWatcher } from "../network/etcd-source-watch.ts";
import { createLinkFlapWatcher } from "../network/flap-watch.ts";
import { createGatewayWatcher } from "../network/gateway-watch.ts";
import { createLeaseFollower } from "../network/follow-lease-watch.ts";
import { createLeaseWatcher } from "../network/lease-watch.ts";
import { createPodNetworkWatcher } from "../network/pod-network-watch.ts";
import { readCertificateExpiries } from "../node/identity/certificates.ts";
import { findKubeletIdentity } from "../node/lifecycle/first-start.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import type { DiskAddDependencies } from "../operations/disk-add/model.ts";
import type { DiskReplaceDependencies } from "../operations/disk-replace.ts";
import { createAddonWatcher } from "../applications/addon-watch.ts";
import { createAddressWatcher } from "../network/address-watch.ts";
import { createRaidArrayService } from "../storage/array-service.ts";
import { createMissingBalancerWatcher } from "../virtual-ip/balancer-watch.ts";
import { createBalancerReachabilityWatcher } from "../virtual-ip/balancer-reach-watch.ts";
import { createCertificateRenewalWatcher } from "../certificates/renewal-watch.ts";
import { createCertificateWatcher } from "../certificates/certificate-watch.ts";
import { type CniHandoverWatchDependencies, createCniHandoverReconciler } from "../applications/cni-handover.ts";
import { type ConfigWatchDependencies, createConfigDriftWatcher } from "../system/config-watch.ts";
import { createClockWatcher } from "../system/clock-watch.ts";
import { createDatastoreWatcher } from "../cluster/datastore-watch.ts";
import { createEthernetWatcher } from "../network/ethernet-watch.ts";
import { createEtcdWatcher } from "../cluster/etcd-watch.ts";
import { createClusterSplitWatcher } from "../cluster/split-watch.ts";
import { createStaleControllerWatcher } from "../cluster/stale-controller-watch.ts";
import { createUnfinishedJoinWatcher } from "../cluster/unfinished-join-watch.ts";
import { createHealthLabelWatcher } from "../applications/health-label-watch.ts";
import { createHookWatcher } from "../applications/hook-watch.ts";
import { createImageBundleOrderReconciler } from "../applications/image-order-watch.ts";
import { createK0sWatcher } from "../system/k0s-watch.ts";
import { createKubeconfigWatcher } from "../certificates/kubeconfig-watch.ts";
import { createLabelsWatcher } from "../cluster/labels-watch.ts";
import { createLateDiskWatcher } from "../storage/late-disk-watch.ts";
import { createLayerWatcher } from "../applications/layer-watch.ts";
import { createLogUploadWatcher } from "../logs/log-upload-watch.ts";
import { createManifestStackReconciler } from "../applications/manifest-watch.ts";
import { createNodeMembershipWatcher } from "../cluster/membership-watch.ts";
import { createSystemMirrorWatcher } from "../storage/mirror-watch.ts";
import { createEtcdPeerAddressWatcher } from "../cluster/move-watch.ts";
import { createOverlayWatcher } from "../network/overlay-watch.ts";
import { createKernelPanicWatcher } from "../system/panic-watch.ts";
import { createControllerAddressWatcher } from "../cluster/controller-addresses-watch.ts";
import { createPidWatcher } from "../pressure/pid-watch.ts";
import { createDatabasePruneWatcher } from "../system/prune-watch.ts";
import { createRestoredWorkloadWatcher } from "../restore/workload-watch.ts";
import { createRestoreFenceWatcher } from "../restore/fence-watch.ts";
import { createUpgradeLockGrantWatcher } from "../upgrade/auto/grant-watch.ts";
import { createRollbackNetworkWatcher } from "../upgrade/network-blame.ts";
import { createStoppedPodWatcher } from "../pressure/stopped-pod-watch.ts";
import { createSpaceWatcher } from "../space/watch.ts";
import { createDiskWriteWatcher } from "../space/write-watch.ts";
import { createDeletedVolumeWatcher } from "../space/deleted-watch.ts";
import { createKeptVolumeWatcher } from "../volumes/keep-watch.ts";
import { createMissingVolumeWatcher } from "../volumes/missing-watch.ts";
import { createVolumePlacementWatcher } from "../volumes/placement-watch.ts";
import { createStageWatcher } from "../volume-backup/stage-cleanup.ts";
import { createSecretEncryptionWatcher } from "../cluster/secret-encryption-watch.ts";
import { createServiceWatcher } from "../applications/service-watch.ts";
import { createUpsWatcher } from "../system/ups-watch.ts";
import { createVipInterfaceWatcher } from "../virtual-ip/vip-interface-watch.ts";
import { createVipWatcher } from "../virtual-ip/vip-watch.ts";
import { createWorkloadWatcher } from "../applications/workload-watch.ts";
import { createWorkerProfileWatcher } from "../cluster/worker-profile-watch.ts";
import { type Watcher, recordWatcherEvents } from "../node/watch/watch-loop.ts";

type DaemonDependencies = CniHandoverWatchDependencies &
  DiskAddDependencies &
  DiskReplaceDependencies & {
    readonly paths: NodePaths;
    readonly containerd: GrpcClient;
    readonly keylessSlot?: KeylessSlot | undefined;
    /** Present only on a node that was installed with `install.encrypt`. */
    readonly encryption?: UnlockRecordWatchDependencies["encryption"] | undefined;
    readonly bootloader?: Watcher | undefined;
    readonly config: Pick<ConfigWatchDependencies, "read" | "watchPaths" | "keptConfig">;
  };

/** A periodic check is needed because units, arrays, mounts and links change without any file or operation changing. */
const CONFIG_POLL_MS = 300_000;

export function createDaemonWatches(daemon: DaemonDependencies) {
  const { host, state, paths, emit, mirrored, encryption } = daemon;
  const ports = (file: string) => ({ host, state, emit, memoryPath: `${paths.runDir}/${file}` });
  const readKnown = createCurrentDocumentReader(state);
  const document = () => readKnown()?.document;
  /** Returns undefined until the node is in service, because there is no cluster to watch before that. */
  const inServiceDocument = () => (state.meta.get("in-service-at-ms") === undefined ? undefined : document());
  const node = () => findKubeletIdentity(state, document()?.role);
  const isController = () => (inServiceDocument()?.role ?? "worker") !== "worker";
  const stacks = () =>
    listManifestStacks(inServiceDocument())
      .map(({ name }) => name)
      .filter((name) => name !== state.handover.done()?.stack);
  const mayHavePeers = (): boolean => {
    const known = inServiceDocument();
    return known !== undefined && canHaveMultipleControllers(known);
  };

  const config = createConfigDriftWatcher({
    ...ports("config-state.json"),
    ...daemon.config,
    paths,
    document,
    pollMs: CONFIG_POLL_MS,
  });
  const arrays = createRaidArrayService({ ...daemon, ...ports("arrays.json") });
  const unlockRecord = encryption && createUnlockRecordWatcher({ host, state, paths, emit, encryption });
  const balancerReach = createBalancerReachabilityWatcher({
    ...ports("balancer-reach.json"),
    controllersPath: `${paths.runDir}/balancer-controllers.json`,
    node,
  });
  const datastoreType = () => (isController() ? document()?.storage.type : undefined);
  const etcd = createEtcdWatcher({ ...ports("etcd.json"), hasEtcd: () => datastoreType() === "etcd" });
  const datastore = createDatastoreWatcher({ ...ports("datastore.json"), type: datastoreType, etcd: etcd.health });
  const space = createSpaceWatcher({ ...ports("space.json"), document: inServiceDocument });
  const stoppedPods = createStoppedPodWatcher(ports("stopped-pods.cursor"));
  const addons = createAddonWatcher({ ...ports("addons.json"), isController });
  /** A rehearsal cuts the node off from the network on purpose. */
  const connectedDocument = () => (readRehearsalRecord(state.meta) ? undefined : inServiceDocument());
  const site = {
    readNetwork: createCachedNetworkReader(host),
    node() {
      const known = connectedDocument();
      return known && { document: known, recorded: state.baseline.get()?.addresses ?? {} };
    },
  };
  const network = {
    gateway: createGatewayWatcher({ ...ports("gateway.json"), ...site, provenPath: `${paths.stateDir}/gateways.json` }),
    lease: createLeaseWatcher({ ...ports("lease.json"), ...site, paths }),
    addressConflict: createAddressConflictWatcher({ ...ports("address-conflict.json"), ...site }),
    linkFlaps: createLinkFlapWatcher({ ...ports("link-flaps.json"), ...site }),
    controllerReach: createControllerReachabilityWatcher({
      ...ports("controller-reach.json"),
      isWorker: () => connectedDocument()?.role === "worker",
    }),
    podNetwork: createPodNetworkWatcher({
      ...ports("pod-network.json"),
      node: () => connectedDocument() && node(),
      provenPath: `${paths.stateDir}/cluster-dns.json`,
    }),
  };
  const manifests = createManifestStackReconciler({
    ...ports("manifests.json"),
    stateDir: paths.stateDir,
    stacks,
    isController,
  });
  const workloads = createWorkloadWatcher({
    ...ports("workloads.json"),
    document: inServiceDocument,
    stacks,
    addons: addons.addons,
    areManifestsUnchecked: manifests.isOutdated,
  });
  const ownMachineWatches = {
    ...network,
    followLease: createLeaseFollower({
      ...daemon,
      ...ports("pod-address.json"),
      ...site,
      lastAddressPath: `${paths.stateDir}/state/k0s-address.json`,
      pollLease: network.lease.round,
    }),
    etcdSource: createEtcdSourceWatcher({ ...ports("etcd-source.json"), ...site, mayHavePeers }),
    space,
    diskWrites: createDiskWriteWatcher({ ...ports("disk-writes.json"), document: inServiceDocument }),
    missingVolumes: createMissingVolumeWatcher({ host, state, emit, document, node }),
    deletedVolumes: createDeletedVolumeWatcher({ host, state, emit, document: inServiceDocument }),
    keptVolumes: createKeptVolumeWatcher({
      ...ports("kept-volumes.json"),
      isNeeded: () => isController() && document()?.volumes !== undefined,
    }),
    volumePlacement: createVolumePlacementWatcher({
      host,
      state,
      emit,
      isNeeded: () => mayHavePeers() && document()?.volumes !== undefined,
    }),
    stages: createStageWatcher({ host, state, emit }),
    lateDisks: createLateDiskWatcher({ ...daemon, ...ports("late-disks.json"), document: inServiceDocument }),
    overlays: createOverlayWatcher({ ...ports("overlays.json"), overlays: () => document()?.wireguard ?? [] }),
    vip: createVipWatcher({ ...ports("vip.json"), document: inServiceDocument }),
    vipInterface: createVipInterfaceWatcher({ ...daemon, document: inServiceDocument }),
    ups: createUpsWatcher({ ...ports("ups.json"), ups: () => inServiceDocument()?.ups }),
    logUpload: createLogUploadWatcher({ ...ports("log-upload.json"), url: () => connectedDocument()?.logs?.upload }),
    addresses: createAddressWatcher({
      ...ports("addresses.json"),
      recorded: () => state.baseline.get()?.addresses ?? {},
      isChanging: () => state.operations.running()?.kind === "apply",
      describeOutage: async () => {
        const { outage, reasons } = await daemon.config.read();
        return reasons.some(({ code }) => code === "address-changed") ? undefined : outage;
      },
      onChange: config.wake,
    }),
    dns: createDnsWatcher({
      ...ports("dns.json"),
      serversPath: `${paths.stateDir}/dns-servers.json`,
      document: connectedDocument,
    }),
    pids: createPidWatcher(ports("pids.json")),
    stoppedPods,
    k0s: createK0sWatcher({ host, emit, document: inServiceDocument }),
    clock: createClockWatcher(ports("clock.json")),
    rollbackNetwork: createRollbackNetworkWatcher({ host, state, paths, emit }),
    ethernet: createEthernetWatcher({ host, state, emit }),
    move: createEtcdPeerAddressWatcher({ host, state, emit }),
    certificates: createCertificateWatcher({
      host,
      state,
      emit,
      read: () => readCertificateExpiries(host, paths, state),
    }),
    renewal: createCertificateRenewalWatcher({
      ...daemon,
      ...ports("certificate-renewal.json"),
      document: inServiceDocument,
      readConfig: daemon.config.read,
    }),
    handover: createCniHandoverReconciler(daemon),
    imageOrder: createImageBundleOrderReconciler({ host, emit }),
    layers: createLayerWatcher({
      host,
      state,
      emit,
      store: createSnapshotStore(daemon.containerd, host.random),
      recordPath: layerRecordPath(paths),
    }),
    membership: createNodeMembershipWatcher({
      ...ports("membership.json"),
      node,
      onPressure: (conditions) => [space, stoppedPods].forEach((each) => each.reportPressure(conditions)),
      onNoResponse: network.controllerReach.wake,
    }),
    labels: createLabelsWatcher({ host, state, emit, document: inServiceDocument }),
    kubeconfigs: createKubeconfigWatcher({ host, state, emit, store: createGrantStore(host), isController }),
    addons,
    hooks: createHookWatcher({
      ...ports("hooks.json"),
      isController,
      readMask: createNodeSecretMasker({ host, paths, state }),
      onSettled: addons.wake,
    }),
    workloads,
    services: createServiceWatcher({
      ...ports("services.json"),
      servedPath: `${paths.stateDir}/services.json`,
      workloads: workloads.listed,
    }),
    healthLabels: createHealthLabelWatcher({
      ...ports("health-labels.json"),
      isNeeded: () => workloads.listed() !== undefined,
    }),
    unfinishedJoins: createUnfinishedJoinWatcher({ ...ports("half-members.json"), mayHavePeers }),
    etcd,
    datastore,
    split: createClusterSplitWatcher({
      ...ports("split.json"),
      document: () => (mayHavePeers() ? document() : undefined),
    }),
    former: createStaleControllerWatcher({ ...ports("former.json"), paths }),
    peers: createControllerAddressWatcher({ host, paths, emit, document: inServiceDocument }),
    standDown: createRestoreFenceWatcher({ host, paths, state, emit, document: inServiceDocument }),
    turns: createUpgradeLockGrantWatcher({
      host,
      emit,
      mayHaveWorkers: () => isController() && inServiceDocument()?.role !== "single",
    }),
    balancer: createMissingBalancerWatcher({ ...ports("balancer.json"), node }),
    balancerReach,
    workerProfile: createWorkerProfileWatcher({ ...ports("worker-profile.json"), node }),
    secretEncryption: createSecretEncryptionWatcher({
      ...ports("secret-encryption.json"),
      document: inServiceDocument,
      keylessSlot: daemon.keylessSlot,
    }),
    restore: createRestoredWorkloadWatcher({ host, state, emit, node, stacks, isBalancerDown: balancerReach.isDown }),
    manifests,
  };

  const healthSources: readonly HealthSource[] = Object.values(ownMachineWatches).filter(
    (each) => "healthProblems" in each,
  );

  return {
    ...ownMachineWatches,
    arrays,
    unlockRecord,
    healthProblems: () => healthSources.flatMap((each) => each.healthProblems()),
    watchedChecks: () => healthSources.flatMap((each) => each.watchedChecks?.() ?? []),
    /** Wakes the watches that an operation may have affected. Call it when an operation ends. */
    wake: (): void =>
      [
        config,
        addons,
        ownMachineWatches.hooks,
        ownMachineWatches.k0s,
        workloads,
        ownMachineWatches.dns,
        ...Object.values(network),
        ownMachineWatches.ethernet,
        etcd,
        datastore,
        manifests,
        ownMachineWatches.membership,
        ownMachineWatches.restore,
        ownMachineWatches.kubeconfigs,
        ownMachineWatches.keptVolumes,
        ownMachineWatches.workerProfile,
        ownMachineWatches.secretEncryption,
        unlockRecord,
      ].forEach((each) => each?.wake()),
    /** Runs the watches that apply to this machine until the signal aborts. */
    async watch(
      where: Readonly<Record<"hasState" | "isNode" | "isOwnBoard", boolean>>,
      signal: AbortSignal,
    ): Promise<void> {
      if (mirrored !== undefined) startMirrorWatch(daemon, mirrored, signal);
      if (!where.hasState) return;
      // On a machine that is not a Corium node, arrays and overlays belong to someone else. A clone must not run the
      // cluster watches, because it would act under the original's identity.
      const onNode = where.isNode
        ? [
            arrays,
            createKernelPanicWatcher(daemon),
            ...(where.isOwnBoard ? [...Object.values(ownMachineWatches), daemon.bootloader] : []),
          ]
        : [];
      await Promise.all(
        [...onNode, config, unlockRecord, createDatabasePruneWatcher(daemon)].map(async (each) => each?.watch(signal)),
      );
    },
  };
}

function startMirrorWatch(daemon: DaemonDependencies, installation: string, signal: AbortSignal): void {
  void createSystemMirrorWatcher({
    emit: daemon.emit,
    host: daemon.host,
    installation,
    tell: (severity, message) =>
      signal.aborted ? undefined : recordWatcherEvents(daemon, { kind: "mirror", severity, message }),
    isReplaced: () => daemon.state.replacements.open()?.array === SYSTEM_ARRAY_NAME,
  }).watch(signal);
}
