/**
 * Lists every route of the API by its operation id. The compiler checks the server's routes and cctl's requests against
 * this table, and `./dev generate` builds the OpenAPI document from it. Never reuse an id for something else, because
 * generated clients call operations by id.
 *
 * `body` is the JSON request body, or "bytes" for an upload. A numeric key is the HTTP status of a JSON response. The
 * other keys mean status 200 with NDJSON (`lines`), a file (`bytes`) or Prometheus metrics (`text`).
 */
import type { Operation } from "./records.ts";
import type * as applications from "./applications.ts";
import type { BackupBegun, BackupBody, BackupsAnswer, KeptAnswer, KeptBackupsAnswer } from "./backup.ts";
import type { ApplicationChangesAnswer, ApplicationChangesBody, ApplicationRecord } from "./application-changes.ts";
import type { VolumeBackupAnswer, VolumeBackupBody, VolumeBackupStarted } from "./volume-backup.ts";
import type { DefragAnswer, DefragBody, EtcdMemberAnswer } from "./datastore.ts";
import type { HardwareReport } from "./hardware.ts";
import type { ImagesAnswer, OfferImagesBody, PushAnswer } from "./images.ts";
import type * as kubeconfigs from "./kubeconfigs.ts";
import type { MediaProofAnswer, MediaProofBody } from "./media.ts";
import type {
  ConsoleLeaseAnswer,
  ConsoleLeaseBody,
  NetworkAnswer,
  ReleaseAddressAnswer,
  StaticAddressAnswer,
  StaticAddressBody,
} from "./network.ts";
import type { DeleteDataBody, FreedSpaceAnswer, SpaceUsageAnswer } from "./space.ts";
import type {
  PrepareRestoreAnswer,
  PrepareRestoreBody,
  GreetingAnswer,
  GreetingBody,
  OverruleAnswer,
  QuorumAnswer,
  RehearsalPlanAnswer,
  RehearsalPlanBody,
  RestoreAnswer,
  RestoreBody,
  RestoreProgress,
  StoredBackupsBody,
  UploadAnswer,
} from "./restore.ts";
import type {
  ClusterVolumesAnswer,
  PlanVolumeRestoreBody,
  PrepareVolumeRestoreBody,
  RestoreVolumeAnswer,
  RestoreVolumeBody,
  VolumeKeysBody,
  VolumeRestorePlan,
  VolumeRestoreStatus,
  VolumeSnapshotsAnswer,
  VolumeSnapshotsBody,
} from "./volume-restore.ts";
import type { RevokeAnswer, RevokeCertificatesBody, RevokedAnswer } from "./revocation.ts";
import type {
  BootloaderAnswer,
  BootloaderBody,
  OfferAnswer,
  OfferBody,
  PartAnswer,
  StageUpgradeBody,
  TrialBootBody,
  UpgradeAnswer,
  UpgradeBegun,
} from "./upgrade.ts";
import type { LeaseAnswer, LeaseBody, SpareControllerBody, UpgradeClusterAnswer } from "./upgrade-cluster.ts";
import type { PodVolumesAnswer } from "./volumes.ts";
import type * as wire from "./wire.ts";

/** A JSON object whose structure is defined by an external standard, such as JSON Schema or OpenAPI. */
export type Standard = { readonly [key: string]: unknown };
/** A response whose body carries no information. The HTTP status alone reports the outcome. */
export type Done = { readonly [key: string]: unknown };

export interface ApiRoutes {
  enroll: { route: "POST /v1/enroll"; body: wire.EnrollBody; 200: wire.EnrollAnswer };
  getOpenApi: { route: "GET /v1/openapi.json"; 200: Standard };

  getHealth: { route: "GET /v1/health"; 200: wire.HealthAnswer };
  getNode: { route: "GET /v1/node"; 200: wire.NodeAnswer };
  getMetrics: { route: "GET /metrics"; text: string };
  getTime: { route: "GET /v1/time"; 200: wire.TimeAnswer };
  setTime: { route: "POST /v1/time"; body: wire.TimeBody; 200: wire.TimeAnswer };
  getNetwork: { route: "GET /v1/network"; 200: NetworkAnswer };
  setConsoleAddress: { route: "PUT /v1/network/address"; body: StaticAddressBody; 200: StaticAddressAnswer };
  removeConsoleAddress: { route: "DELETE /v1/network/address"; 200: StaticAddressAnswer };
  addConsoleLease: { route: "PUT /v1/network/lease"; body: ConsoleLeaseBody; 200: ConsoleLeaseAnswer };
  removeConsoleLease: { route: "DELETE /v1/network/lease"; 200: ConsoleLeaseAnswer };
  openApiPort: { route: "POST /v1/firewall/open-api-port"; 200: wire.OpenApiPortAnswer };

  getConfig: { route: "GET /v1/config"; 200: wire.ConfigAnswer };
  getPreviousConfig: { route: "GET /v1/config/previous"; 200: wire.PreviousAnswer };
  getConfigStatus: { route: "GET /v1/config/status"; 200: wire.ConfigStatusAnswer };
  getConfigSchema: { route: "GET /v1/config/schema"; 200: Standard };
  applyConfig: { route: "POST /v1/config"; body: wire.ApplyBody; 200: wire.ApplyAnswer };
  adoptBaseline: { route: "POST /v1/baseline"; body: wire.AdoptBaselineBody; 200: wire.AdoptAnswer };
  tryRegistryLogin: { route: "POST /v1/registries/login"; body: wire.LoginBody; 200: wire.LoginAnswer };

  listOperations: { route: "GET /v1/operations"; 200: wire.OperationsAnswer };
  getOperation: { route: "GET /v1/operations/:id"; 200: wire.OperationAnswer; lines: Operation | wire.StreamMark };
  confirmOperation: { route: "POST /v1/operations/:id/confirm"; 200: wire.ResumeAnswer };
  cancelOperation: { route: "POST /v1/operations/:id/cancel"; 200: wire.ResumeAnswer };
  retryOperation: { route: "POST /v1/operations/:id/retry"; 200: wire.RetryAnswer };

  listEvents: { route: "GET /v1/events"; lines: wire.EventsLine | wire.StreamMark };
  listAudit: { route: "GET /v1/audit"; lines: wire.AuditLine | wire.StreamMark };
  listLogs: { route: "GET /v1/logs"; lines: wire.LogLine | wire.StreamMark };
  getSupport: { route: "GET /v1/support"; bytes: string };
  getHardware: { route: "GET /v1/hardware"; 200: HardwareReport };
  listServices: { route: "GET /v1/services"; 200: wire.ServicesAnswer };
  /** The response is an empty object if systemd cannot be queried after the restart. */
  restartService: { route: "POST /v1/services/:unit/restart"; 200: Partial<wire.ServiceAnswer> };

  getCaNonce: { route: "GET /v1/ca/rotate"; 200: wire.CaNonceAnswer };
  rotateCa: { route: "POST /v1/ca/rotate"; body: wire.RotateCaBody; 200: wire.ApplyAnswer };
  revokeCertificates: { route: "POST /v1/ca/revoke"; body: RevokeCertificatesBody; 200: RevokeAnswer };
  listRevoked: { route: "GET /v1/ca/revoked"; 200: RevokedAnswer };
  getKubeconfig: { route: "GET /v1/kubeconfig"; 200: wire.KubeconfigAnswer };
  issueKubeconfig: {
    route: "POST /v1/kubeconfigs";
    body: kubeconfigs.IssueKubeconfigBody;
    200: kubeconfigs.IssuedKubeconfigAnswer;
  };
  listKubeconfigs: { route: "GET /v1/kubeconfigs"; 200: kubeconfigs.KubeconfigGrantsAnswer };
  revokeKubeconfigs: {
    route: "POST /v1/kubeconfigs/revoke";
    body: kubeconfigs.RevokeKubeconfigsBody;
    200: kubeconfigs.RevokedKubeconfigsAnswer;
  };
  createJoinToken: { route: "POST /v1/join-token"; body: wire.JoinTokenBody; 200: wire.JoinTokenAnswer };
  renewKubeletCertificate: {
    route: "POST /v1/kubelet/certificate";
    body: wire.RenewKubeletBody;
    200: wire.RenewKubeletAnswer;
    202: wire.RenewKubeletAnswer;
  };
  getHaPassword: { route: "GET /v1/ha/password"; 200: wire.HaPasswordAnswer };
  ensureOverlayKey: { route: "POST /v1/overlay/:name/key"; 200: wire.OverlayKeyAnswer };

  reboot: { route: "POST /v1/lifecycle/reboot"; 202: wire.RebootAnswer };
  shutdown: { route: "POST /v1/lifecycle/shutdown"; 202: wire.ShutdownAnswer };
  getPodVolumes: { route: "GET /v1/lifecycle/volumes"; 200: PodVolumesAnswer };
  releasePodVolumes: { route: "POST /v1/lifecycle/volumes/release"; 202: Done };
  recordMove: { route: "POST /v1/lifecycle/moved"; 202: wire.RebootAnswer };
  releaseAddress: { route: "POST /v1/lifecycle/release-address"; 200: ReleaseAddressAnswer };
  reset: { route: "POST /v1/lifecycle/reset"; body: wire.ResetBody; 200: wire.ResetAnswer; 202: wire.ResetAnswer };
  cordon: { route: "POST /v1/lifecycle/cordon"; body: wire.CordonBody; 200: wire.CordonAnswer };
  drain: { route: "POST /v1/lifecycle/drain"; body: wire.CordonBody; 202: wire.DrainAnswer };
  freeMember: { route: "POST /v1/lifecycle/free-member"; 200: wire.FreeMemberAnswer };
  removeNode: { route: "POST /v1/lifecycle/remove-node"; body: wire.RemoveNodeBody; 200: wire.RemoveNodeAnswer };
  moveMember: { route: "POST /v1/lifecycle/move-member"; body: wire.MoveMemberBody; 200: wire.MoveMemberAnswer };
  getEtcdMember: { route: "GET /v1/etcd"; 200: EtcdMemberAnswer };
  defragEtcdMember: { route: "POST /v1/etcd/defrag"; body: DefragBody; 202: DefragAnswer };
  setTaints: { route: "POST /v1/lifecycle/taints"; body: wire.SetTaintsBody; 200: wire.KubernetesNodePlan };
  announce: { route: "POST /v1/lifecycle/announce"; 200: wire.AnnounceAnswer };
  handOver: { route: "POST /v1/handover"; 200: wire.HandoverAnswer; 202: wire.HandoverAnswer };
  removeAddon: {
    route: "POST /v1/addons/:name/remove";
    body: wire.RemoveAddonBody;
    200: wire.RemoveAddonAnswer;
    202: wire.RemoveAddonAnswer;
  };
  getApplication: { route: "GET /v1/applications/:name"; 200: applications.ApplicationAnswer };
  stopPods: { route: "POST /v1/pods/stop"; body: applications.StopPodsBody; 200: applications.StopPodsAnswer };
  startPods: { route: "POST /v1/pods/start"; body: applications.StartPodsBody; 200: applications.StartPodsAnswer };

  listInstallOffers: { route: "GET /v1/install"; 200: wire.InstallOffersAnswer };
  install: { route: "POST /v1/install"; body: wire.InstallBody; 200: wire.InstallAnswer };
  proveMedia: { route: "POST /v1/media/proof"; body: MediaProofBody; 200: MediaProofAnswer };
  listDisks: { route: "GET /v1/disks"; 200: wire.DisksAnswer };
  replaceDisk: {
    route: "POST /v1/disks/replace";
    body: wire.ReplaceBody;
    200: wire.ReplaceAnswer;
    202: wire.ReplaceAnswer;
  };
  addStorage: {
    route: "POST /v1/disks/add";
    body: wire.AddStorageBody;
    200: wire.AddStorageAnswer;
    202: wire.AddStorageAnswer;
  };
  getSpaceUsage: { route: "GET /v1/space"; 200: SpaceUsageAnswer };
  freeSpace: { route: "POST /v1/space/free"; 200: FreedSpaceAnswer };
  releaseReserve: { route: "POST /v1/space/release-reserve"; 200: FreedSpaceAnswer };
  deleteData: { route: "POST /v1/space/delete"; body: DeleteDataBody; 200: FreedSpaceAnswer };
  listStoppedArrays: { route: "GET /v1/arrays/stopped"; 200: wire.StoppedArraysAnswer };
  startArray: { route: "POST /v1/arrays/:name/start"; body: wire.ArrayStartBody; 200: wire.ArrayStartAnswer };
  createRecoveryKey: { route: "POST /v1/luks/:name/recovery"; body: wire.RecoveryBody; 200: wire.RecoveryAnswer };
  setRecoveryKey: {
    route: "PUT /v1/encryption/recovery-key";
    body: wire.SetRecoveryKeyRequest;
    200: wire.SetRecoveryKeyAnswer;
  };
  unlockVolume: { route: "POST /v1/luks/:name/unlock"; body: wire.UnlockBody; 200: wire.UnlockAnswer };

  getUpgrade: { route: "GET /v1/upgrade"; 200: UpgradeAnswer };
  offerUpgrade: { route: "POST /v1/upgrade/offer"; body: OfferBody; 200: OfferAnswer };
  uploadUpgrade: { route: "PUT /v1/upgrade/stage"; body: "bytes"; 200: UpgradeBegun | PartAnswer; 202: UpgradeBegun };
  stageUpgrade: { route: "POST /v1/upgrade/stage"; body: StageUpgradeBody; 200: UpgradeBegun; 202: UpgradeBegun };
  applyUpgrade: { route: "POST /v1/upgrade/apply"; body: TrialBootBody; 200: UpgradeBegun; 202: UpgradeBegun };
  rollbackUpgrade: { route: "POST /v1/upgrade/rollback"; body: TrialBootBody; 200: UpgradeBegun; 202: UpgradeBegun };
  kernelArgsUpgrade: {
    route: "POST /v1/upgrade/kernel-args";
    body: TrialBootBody;
    200: UpgradeBegun;
    202: UpgradeBegun;
  };
  updateBootloader: { route: "POST /v1/bootloader/update"; body: BootloaderBody; 200: BootloaderAnswer };
  getUpgradeCluster: { route: "GET /v1/upgrade/cluster"; 200: UpgradeClusterAnswer };
  takeUpgradeLease: { route: "POST /v1/upgrade/lease"; body: LeaseBody; 200: LeaseAnswer };
  releaseUpgradeLease: { route: "POST /v1/upgrade/lease/release"; body: Pick<LeaseBody, "run">; 200: Done };
  spareController: { route: "POST /v1/upgrade/spare"; body: SpareControllerBody; 200: Done };

  listImages: { route: "GET /v1/images"; 200: ImagesAnswer };
  offerImages: { route: "POST /v1/images/:name/offer"; body: OfferImagesBody; 200: PushAnswer };
  uploadImages: { route: "PUT /v1/images/:name"; body: "bytes"; 200: PushAnswer };
  removeImages: { route: "POST /v1/images/:name/remove"; 200: ImagesAnswer };

  getVolumeBackup: { route: "GET /v1/volume-backup"; 200: VolumeBackupAnswer };
  startVolumeBackup: { route: "POST /v1/volume-backup"; body: VolumeBackupBody; 202: VolumeBackupStarted };
  listApplicationChanges: { route: "GET /v1/application-changes"; 200: ApplicationChangesAnswer };
  recordApplicationChanges: {
    route: "PUT /v1/application-changes/:name";
    body: ApplicationChangesBody;
    200: ApplicationRecord;
  };
  listBackups: { route: "GET /v1/backup"; 200: BackupsAnswer };
  createBackup: { route: "POST /v1/backup"; body: BackupBody; 202: BackupBegun };
  getBackup: { route: "GET /v1/backup/:name"; bytes: string };
  uploadRestore: { route: "PUT /v1/restore/backup"; body: "bytes"; 200: UploadAnswer };
  restore: { route: "POST /v1/restore"; body: RestoreBody; 200: RestoreAnswer; 202: RestoreAnswer };
  listStoredBackups: { route: "POST /v1/restore/stored"; body: StoredBackupsBody; 200: BackupsAnswer };
  getStoredBackup: { route: "POST /v1/restore/stored/:name"; body: StoredBackupsBody; bytes: string };
  prepareRestore: { route: "POST /v1/restore/prepare"; body: PrepareRestoreBody; 200: PrepareRestoreAnswer };
  planRehearsal: { route: "POST /v1/restore/rehearsal-plan"; body: RehearsalPlanBody; 200: RehearsalPlanAnswer };
  getRestore: { route: "GET /v1/restore"; 200: RestoreProgress };
  getVolumeRestore: { route: "GET /v1/volume-restore"; 200: VolumeRestoreStatus };
  listClusterVolumes: { route: "GET /v1/volume-restore/claims"; 200: ClusterVolumesAnswer };
  planVolumeRestore: { route: "POST /v1/volume-restore/plan"; body: PlanVolumeRestoreBody; 200: VolumeRestorePlan };
  prepareVolumeRestore: {
    route: "POST /v1/volume-restore/prepare";
    body: PrepareVolumeRestoreBody;
    200: VolumeRestoreStatus;
  };
  unlockVolumeRestore: { route: "POST /v1/volume-restore/unlock"; body: VolumeKeysBody; 200: VolumeRestoreStatus };
  listVolumeSnapshots: {
    route: "POST /v1/volume-restore/snapshots";
    body: VolumeSnapshotsBody;
    200: VolumeSnapshotsAnswer;
  };
  restoreVolume: {
    route: "POST /v1/volume-restore";
    body: RestoreVolumeBody;
    200: RestoreVolumeAnswer;
    202: RestoreVolumeAnswer;
  };
  getQuorum: { route: "GET /v1/restore/quorum"; 200: QuorumAnswer };
  overruleRestore: { route: "POST /v1/restore/overrule"; 202: OverruleAnswer };
  greet: { route: "POST /v1/restore/greeting"; body: GreetingBody; 200: GreetingAnswer };

  listKeptBackups: { route: "GET /v1/backup-store"; 200: KeptBackupsAnswer };
  keepBackup: { route: "PUT /v1/backup-store/:name"; body: "bytes"; 200: KeptAnswer };
  getKeptBackup: { route: "GET /v1/backup-store/:name"; bytes: string };
  removeKeptBackup: { route: "DELETE /v1/backup-store/:name"; 200: Pick<KeptAnswer, "name"> };
}

export type OperationId = keyof ApiRoutes;

/** The success responses of each operation. */
export type ResponsesByOperation = { [I in OperationId]: Omit<ApiRoutes[I], "route" | "body"> };
