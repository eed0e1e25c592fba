/** Creates the real services of the API daemon and its watches. This is the only file that knows all of them. */
import { parseDocument } from "../../config/load.ts";
import { redactRawDocument } from "../../config/secrets/redact.ts";
import { ensureFingerprintKey } from "../../apply/fingerprint-key.ts";
import { fingerprintSecret } from "../../diff/fingerprint.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import { confirmOnNewCaConnection, confirmOrCancelApply } from "../../apply/waiting.ts";
import { adoptBaseline } from "../../apply/adopt.ts";
import type { ApplyDependencies } from "../../apply/service/model.ts";
import { readDiskInventory } from "../../disks/read-inventory.ts";
import { checkDiskUsability } from "../../disks/select.ts";
import { createHardwareReader } from "../../lib/host/hardware.ts";
import { withGcForLargeText } from "../../lib/host/heap.ts";
import { createBootloaderService } from "../upgrade/bootloader/service.ts";
import { createUpgradeService } from "../upgrade/service.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { watchPaths } from "../../lib/host/watch.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { createLastValueCache } from "../../lib/core/memoize.ts";
import type { BootFacts, NodePaths } from "../../lib/core/paths.ts";
import type { GrpcClient } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { version } from "../../lib/core/version.ts";
import { createBootstrapControl } from "../node/lifecycle/bootstrap-control.ts";
import { createStatusCollectors } from "../status/collectors.ts";
import { createSystemEncryptionService } from "../encryption/service.ts";
import { createInstallPreflight } from "../first-boot/installer.ts";
import { createFirstBootPlanner } from "../first-boot/preview.ts";
import { createDiskIdentityReader } from "../node/storage/disk-identities.ts";
import { createResetService } from "../operations/reset-service.ts";
import { createRestoreUploadReceiver } from "../restore/upload.ts";
import { CONTAINERD_SOCKET_PATH } from "../../k0s/pods/cri.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { withPausedBackups } from "../space/layout.ts";
import { createSpaceService } from "../space/service.ts";
import { createNodeStatusService } from "../status/status.ts";
import type { ConfigStatus } from "../status/config-status.ts";
import { createDaemonWatches } from "../watches/all.ts";
import { createEncryptedVolumeService } from "../node/storage/volumes.ts";
import { createGrantStore } from "../../k0s/access/grant-store.ts";
import { createCaChallengeService } from "./ca-challenge.ts";
import type { ClaimCodeVerifier } from "./enrollment.ts";
import type { ApiServices } from "./services.ts";
import { stringify } from "yaml";
import { createKeylessSlot } from "../upgrade/keyless-slot.ts";
import { otherSlot } from "../../boot/bootenv.ts";
import { readStoredSlotReleases } from "../upgrade/records.ts";

const RESPONSE_GRACE_MS = 1_000;

/** What the daemon has opened and found out by the time that it creates its services. */
export interface DaemonStart {
  readonly gate: ApplyDependencies & { readonly paths: NodePaths };
  readonly isNode: boolean;
  /** True if files under /etc persist, as they do on an installed node. */
  readonly isKeptEtc: boolean;
  readonly boot: BootFacts | undefined;
  readonly diskMove: ApiServices["diskMove"];
  readonly stateProblem: AppError | undefined;
  readonly enrollment: ClaimCodeVerifier | undefined;
  readonly connections: ApiServices["connections"];
  readonly findOwn: ApiServices["config"]["findOwn"];
  readonly emit: (text: string) => void;
  /** Restarts the daemon. It is undefined unless the node has lost its baseline and may adopt one. */
  readonly onAdopted: (() => void) | undefined;
}

export function createDaemonServices(start: DaemonStart) {
  const { isNode, isKeptEtc, boot, diskMove, stateProblem } = start;
  const gate = {
    ...start.gate,
    keylessSlot: boot && createKeylessSlot({ ...start.gate, boot }),
    findOtherRelease: () =>
      boot?.slot && readStoredSlotReleases(start.gate.state)?.slots[otherSlot(boot.slot)]?.version,
  };
  const { enrollment, connections, findOwn, emit, onAdopted } = start;
  const { host, paths, state, parse } = gate;
  const booted = boot === undefined ? {} : { boot };
  const bootstrap = createBootstrapControl(host, paths);
  const inventoryOf = () => readDiskInventory(host, boot ?? { mode: "disk" });
  const volumes = createEncryptedVolumeService(host, state);
  const encrypted = isNode ? boot?.encryption : undefined;
  const encryption = encrypted && createSystemEncryptionService(gate, encrypted);
  const bootloader =
    isNode && boot?.partUuids !== undefined ? createBootloaderService({ ...gate, boot, emit }) : undefined;
  const identities = createDiskIdentityReader(host);
  // HTTP/2 is loaded on first use, so that it takes no memory on a node without containerd.
  const containerd: GrpcClient = async (...call) =>
    (await import("../../lib/host/grpc.ts")).createGrpcClient(CONTAINERD_SOCKET_PATH)(...call);
  const watches = createDaemonWatches({
    ...gate,
    containerd,
    emit,
    inventory: inventoryOf,
    identities,
    ...(boot?.isMirrored === true ? { mirrored: boot.installation ?? "" } : {}),
    encryption,
    bootloader,
    config: {
      watchPaths: (watched, wake) =>
        watchPaths(watched, () => {
          status.invalidate();
          wake();
        }),
      read: (): Promise<ConfigStatus> => status.config(),
      ...(isKeptEtc ? { keptConfig: `${paths.keptEtc}/corium/config.yaml` } : {}),
    },
  });
  const backups = { host, state, paths, version, openBucket: openS3Bucket };
  const upgrades = isNode && boot?.mode === "disk" ? createUpgradeService({ ...gate, boot, backups }) : undefined;
  const readKnown = createCurrentDocumentReader(state);
  const space = isKeptEtc
    ? createSpaceService({
        host,
        state,
        document: () => withPausedBackups(readKnown()),
        containerd,
        onFreed: watches.space.wake,
      })
    : undefined;
  const status = createNodeStatusService({
    space,
    upgrades,
    bootloader,
    encryption,
    host,
    paths,
    state,
    version,
    bootstrap,
    diskMove,
    addons: watches.addons.addons,
    workloads: watches.workloads.report,
    workerProfile: watches.workerProfile.status,
    secretEncryption: watches.secretEncryption.status,
    etcd: watches.etcd.health,
    datastore: watches.datastore.datastore,
    isK0sDown: watches.k0s.isDown,
    healthProblems: watches.healthProblems,
    watchedChecks: watches.watchedChecks,
    collectors: createStatusCollectors(host, state, {
      hardware: createHardwareReader(),
      volumes,
      identities,
      peers: watches.overlays.memory,
      vip: watches.vip.memory,
      ...booted,
    }),
    ...booted,
    ...(stateProblem === undefined ? {} : { stateProblem }),
  });
  const redacted = createLastValueCache<string>();
  const services: ApiServices = {
    host,
    paths,
    version,
    state,
    emit,
    bootstrap,
    ...(stateProblem === undefined ? {} : { stateProblem }),
    ...(enrollment === undefined ? {} : { enrollment }),
    config: {
      parse: (text, nowMs = host.clock.nowMs()) => parse(text, nowMs),
      findOwn,
      redact(text) {
        const key = ensureFingerprintKey(state.meta, host.random);
        return redacted(`${key} ${text}`, () => withGcForLargeText(text, () => redactForReaders(text, key)));
      },
    },
    status: {
      ...status,
      refreshWatches: watches.workerProfile.refresh,
      invalidate() {
        status.invalidate();
        // A request may have changed the operator CA without starting an operation.
        watches.unlockRecord?.wake();
      },
      async disks() {
        const inventory = await inventoryOf();
        if (!inventory.ok) return inventory;
        return ok(inventory.value.disks.map((disk) => ({ ...disk, ...checkDiskUsability(disk, inventory.value) })));
      },
    },
    apply: {
      apply: (request) => handleApplyRequest(gate, request),
      greet: (connection) => confirmOnNewCaConnection(gate, connection),
      resume: (operation, decision) => confirmOrCancelApply(gate, operation, decision),
    },
    ...(boot?.mode === "live" && isNode
      ? { install: createInstallPreflight({ host, state, version, boot, readInventory: inventoryOf }) }
      : {}),
    ...(isNode && {
      repositories: { openBucket: openS3Bucket },
      planFirstBoot: createFirstBootPlanner({
        ...gate,
        boot: boot ?? { mode: "disk" },
        readInventory: (shouldProbe) => readDiskInventory(host, boot ?? { mode: "disk" }, { shouldProbe }),
      }),
    }),
    diskMove,
    upgrades,
    bootloader,
    isInstalled: upgrades !== undefined,
    ...(isKeptEtc ? { backups } : {}),
    ...(diskMove === undefined ? { kubeconfigs: createGrantStore(host) } : {}),
    caChallenge: createCaChallengeService(host),
    connections,
    volumes,
    encryption,
    space,
    disks: watches.arrays.disks,
    ...(isKeptEtc ? { diskAdditions: watches.arrays.additions } : {}),
    arrayStarts: watches.arrays.starts,
    unfinishedJoins: watches.unfinishedJoins,
    ...(isKeptEtc && stateProblem === undefined && diskMove === undefined ? { standDown: watches.standDown } : {}),
    ...(onAdopted === undefined ? {} : { adopt: adoptThenRestart(gate, onAdopted) }),
    ...(boot?.mode === "live"
      ? {}
      : {
          reset: createResetService({ host, paths, state, version, readInventory: inventoryOf }),
          restore: {
            ...gate,
            emit,
            readInventory: inventoryOf,
            freeBytes: (path) => host.large.freeBytes(path),
            upload: createRestoreUploadReceiver(host),
          },
        }),
  };
  return { services, watches, inventoryOf };
}

/**
 * After an adoption the state is complete. The daemon restarts once the response is sent, to start the parts that
 * needed the state.
 */
function adoptThenRestart(gate: ApplyDependencies, restart: () => void): NonNullable<ApiServices["adopt"]> {
  return async (request) => {
    const outcome = await adoptBaseline(gate, request);
    if (outcome.kind === "answer" && outcome.answer.status === "adopted") setTimeout(restart, RESPONSE_GRACE_MS);
    return outcome;
  };
}

/**
 * Replaces secrets, add-on values, patches and Secret manifests with keyed fingerprints, which reveal nothing about the
 * values.
 */
function redactForReaders(text: string, key: string): string {
  const { raw } = parseDocument(text, { nowMs: 0 });
  const mark = (_path: string, value: unknown): string =>
    fingerprintSecret(key, typeof value === "string" ? value : JSON.stringify(value));
  return stringify(redactRawDocument(raw, { isForReadonlyRole: true, mark }));
}
