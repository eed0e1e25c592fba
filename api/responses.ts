/**
 * Maps each API operation id to its success response. The compiler checks the routes against this table, and `./dev
 * generate` builds the OpenAPI document from it. Never reuse an id for something else, because generated clients call
 * operations by id.
 *
 * A numeric key is an HTTP status with a JSON body. The other keys mean status 200 with NDJSON (`lines`), a file
 * (`bytes`) or Prometheus metrics (`text`).
 */
import type { Operation } from "./records.ts";
import type { BackupBegun, BackupsAnswer, KeptAnswer, KeptBackupsAnswer } from "./backup.ts";
import type { ImagesAnswer, PushAnswer } from "./images.ts";
import type { MediaProofAnswer } from "./media.ts";
import type { GreetingAnswer, OverruleAnswer, RestoreAnswer, RestoreProgress, UploadAnswer } from "./restore.ts";
import type { RevokeAnswer, RevokedAnswer } from "./revocation.ts";
import type { BootloaderAnswer, OfferAnswer, PartAnswer, UpgradeAnswer, UpgradeBegun } from "./upgrade.ts";
import type { LeaseAnswer, UpgradeClusterAnswer } from "./upgrade-cluster.ts";
import type { PodVolumesAnswer } from "./volumes.ts";
import type * as requestContext from "./wire.ts";

/** A JSON object whose structure is defined by an external standard, such as JSON Schema or OpenAPI. */
export type Standard = { readonly [key: string]: unknown };
/** A response whose body carries no information. The HTTP status alone reports the outcome. */
export type Done = { readonly [key: string]: unknown };

export interface ResponsesByOperation {
  enroll: { 200: requestContext.EnrollAnswer };
  getOpenApi: { 200: Standard };

  getHealth: { 200: requestContext.HealthAnswer };
  getNode: { 200: requestContext.NodeAnswer };
  getMetrics: { text: string };
  getTime: { 200: requestContext.TimeAnswer };
  setTime: { 200: requestContext.TimeAnswer };
  openApiPort: { 200: requestContext.OpenApiPortAnswer };

  getConfig: { 200: requestContext.ConfigAnswer };
  getPreviousConfig: { 200: requestContext.PreviousAnswer };
  getConfigStatus: { 200: requestContext.ConfigStatusAnswer };
  getConfigSchema: { 200: Standard };
  applyConfig: { 200: requestContext.ApplyAnswer };
  adoptBaseline: { 200: requestContext.AdoptAnswer };
  tryRegistryLogin: { 200: requestContext.LoginAnswer };

  listOperations: { 200: requestContext.OperationsAnswer };
  getOperation: { 200: requestContext.OperationAnswer; lines: Operation | requestContext.StreamMark };
  confirmOperation: { 200: requestContext.ResumeAnswer };
  cancelOperation: { 200: requestContext.ResumeAnswer };
  retryOperation: { 200: requestContext.RetryAnswer };

  listEvents: { lines: requestContext.EventsLine | requestContext.StreamMark };
  listAudit: { lines: requestContext.AuditLine | requestContext.StreamMark };
  listLogs: { lines: requestContext.LogLine | requestContext.StreamMark };
  getSupport: { bytes: string };
  listServices: { 200: requestContext.ServicesAnswer };
  /** The response is an empty object if systemd cannot be queried after the restart. */
  restartService: { 200: Partial<requestContext.ServiceAnswer> };

  getCaNonce: { 200: requestContext.CaNonceAnswer };
  rotateCa: { 200: requestContext.ApplyAnswer };
  revokeCertificates: { 200: RevokeAnswer };
  listRevoked: { 200: RevokedAnswer };
  getKubeconfig: { 200: requestContext.KubeconfigAnswer };
  createJoinToken: { 200: requestContext.JoinTokenAnswer };
  getHaPassword: { 200: requestContext.HaPasswordAnswer };
  ensureOverlayKey: { 200: requestContext.OverlayKeyAnswer };

  reboot: { 202: requestContext.RebootAnswer };
  shutdown: { 202: requestContext.ShutdownAnswer };
  getPodVolumes: { 200: PodVolumesAnswer };
  releasePodVolumes: { 202: Done };
  recordMove: { 202: requestContext.RebootAnswer };
  reset: { 200: requestContext.ResetAnswer; 202: requestContext.ResetAnswer };
  cordon: { 200: requestContext.CordonAnswer };
  drain: { 202: requestContext.DrainAnswer };
  freeMember: { 200: requestContext.FreeMemberAnswer };
  removeNode: { 200: requestContext.RemoveNodeAnswer };
  announce: { 200: requestContext.AnnounceAnswer };
  handOver: { 200: requestContext.HandoverAnswer; 202: requestContext.HandoverAnswer };
  removeAddon: { 200: requestContext.RemoveAddonAnswer; 202: requestContext.RemoveAddonAnswer };

  listInstallOffers: { 200: requestContext.InstallOffersAnswer };
  install: { 200: requestContext.InstallAnswer };
  proveMedia: { 200: MediaProofAnswer };
  listDisks: { 200: requestContext.DisksAnswer };
  replaceDisk: { 200: requestContext.ReplaceAnswer; 202: requestContext.ReplaceAnswer };
  addStorage: { 200: requestContext.AddStorageAnswer; 202: requestContext.AddStorageAnswer };
  listStoppedArrays: { 200: requestContext.StoppedArraysAnswer };
  startArray: { 200: requestContext.ArrayStartAnswer };
  createRecoveryKey: { 200: requestContext.RecoveryAnswer };
  setRecoveryKey: { 200: requestContext.SetRecoveryKeyAnswer };
  unlockVolume: { 200: requestContext.UnlockAnswer };

  getUpgrade: { 200: UpgradeAnswer };
  offerUpgrade: { 200: OfferAnswer };
  uploadUpgrade: { 200: UpgradeBegun | PartAnswer; 202: UpgradeBegun };
  stageUpgrade: { 200: UpgradeBegun; 202: UpgradeBegun };
  applyUpgrade: { 200: UpgradeBegun; 202: UpgradeBegun };
  rollbackUpgrade: { 200: UpgradeBegun; 202: UpgradeBegun };
  kernelArgsUpgrade: { 200: UpgradeBegun; 202: UpgradeBegun };
  updateBootloader: { 200: BootloaderAnswer };
  getUpgradeCluster: { 200: UpgradeClusterAnswer };
  takeUpgradeLease: { 200: LeaseAnswer };
  releaseUpgradeLease: { 200: Done };
  spareController: { 200: Done };

  listImages: { 200: ImagesAnswer };
  offerImages: { 200: PushAnswer };
  uploadImages: { 200: PushAnswer };
  removeImages: { 200: ImagesAnswer };

  listBackups: { 200: BackupsAnswer };
  createBackup: { 202: BackupBegun };
  getBackup: { bytes: string };
  uploadRestore: { 200: UploadAnswer };
  restore: { 200: RestoreAnswer; 202: RestoreAnswer };
  getRestore: { 200: RestoreProgress };
  overruleRestore: { 202: OverruleAnswer };
  greet: { 200: GreetingAnswer };

  listKeptBackups: { 200: KeptBackupsAnswer };
  keepBackup: { 200: KeptAnswer };
  getKeptBackup: { bytes: string };
  removeKeptBackup: { 200: Pick<KeptAnswer, "name"> };
}

export type OperationId = keyof ResponsesByOperation;
