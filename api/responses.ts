/**
 * Maps each API operation id to its success response. The compiler checks the routes against this table, and `./dev
 * generate` builds the OpenAPI document from it. Never reuse an id for something else, because generated clients call
 * operations by id.
 *
 * A numeric key is an HTTP status with a JSON body. The other keys mean status 200 with NDJSON (`lines`), a file
 * (`bytes`) or Prometheus metrics (`text`).
 */
import type { Operation } from "../state/model.ts";
import type { BackupBegun, BackupsAnswer, KeptAnswer, KeptBackupsAnswer } from "./backup.ts";
import type { ImagesAnswer, PushAnswer } from "./images.ts";
import type { GreetingAnswer, OverruleAnswer, RestoreAnswer, RestoreProgress, UploadAnswer } from "./restore.ts";
import type { RevokeAnswer, RevokedAnswer } from "./revocation.ts";
import type { OfferAnswer, PartAnswer, UpgradeAnswer, UpgradeBegun } from "./upgrade.ts";
import type { LeaseAnswer, UpgradeClusterAnswer } from "./upgrade-cluster.ts";
import type * as wire from "./wire.ts";

/** A JSON object whose structure is defined by an external standard, such as JSON Schema or OpenAPI. */
export type Standard = { readonly [key: string]: unknown };
/** A response whose body carries no information. The HTTP status alone reports the outcome. */
export type Done = { readonly [key: string]: unknown };

export interface ResponsesByOperation {
  enroll: { 200: wire.EnrollAnswer };
  getOpenApi: { 200: Standard };

  getHealth: { 200: wire.HealthAnswer };
  getNode: { 200: wire.NodeAnswer };
  getMetrics: { text: string };
  getTime: { 200: wire.TimeAnswer };
  setTime: { 200: wire.TimeAnswer };

  getConfig: { 200: wire.ConfigAnswer };
  getPreviousConfig: { 200: wire.PreviousAnswer };
  getConfigStatus: { 200: wire.ConfigStatusAnswer };
  getConfigSchema: { 200: Standard };
  applyConfig: { 200: wire.ApplyAnswer };
  adoptBaseline: { 200: wire.AdoptAnswer };
  tryRegistryLogin: { 200: wire.LoginAnswer };

  listOperations: { 200: wire.OperationsAnswer };
  getOperation: { 200: wire.OperationAnswer; lines: Operation | wire.StreamMark };
  confirmOperation: { 200: wire.ResumeAnswer };
  cancelOperation: { 200: wire.ResumeAnswer };
  retryOperation: { 200: wire.RetryAnswer };

  listEvents: { lines: wire.EventsLine | wire.StreamMark };
  listAudit: { lines: wire.AuditLine | wire.StreamMark };
  listLogs: { lines: wire.LogLine | wire.StreamMark };
  getSupport: { bytes: string };
  listServices: { 200: wire.ServicesAnswer };
  /** The response is an empty object if systemd cannot be queried after the restart. */
  restartService: { 200: Partial<wire.ServiceAnswer> };

  getCaNonce: { 200: wire.CaNonceAnswer };
  rotateCa: { 200: wire.ApplyAnswer };
  revokeCertificates: { 200: RevokeAnswer };
  listRevoked: { 200: RevokedAnswer };
  getKubeconfig: { 200: wire.KubeconfigAnswer };
  createJoinToken: { 200: wire.JoinTokenAnswer };

  reboot: { 202: wire.RebootAnswer };
  shutdown: { 202: wire.ShutdownAnswer };
  recordMove: { 202: wire.RebootAnswer };
  reset: { 200: wire.ResetAnswer; 202: wire.ResetAnswer };
  cordon: { 200: wire.CordonAnswer };
  drain: { 202: wire.DrainAnswer };
  freeMember: { 200: wire.FreeMemberAnswer };
  removeNode: { 200: wire.RemoveNodeAnswer };
  announce: { 200: wire.AnnounceAnswer };
  handOver: { 200: wire.HandoverAnswer; 202: wire.HandoverAnswer };
  removeAddon: { 200: wire.RemoveAddonAnswer; 202: wire.RemoveAddonAnswer };

  listInstallOffers: { 200: wire.InstallOffersAnswer };
  install: { 200: wire.InstallAnswer };
  listDisks: { 200: wire.DisksAnswer };
  replaceDisk: { 200: wire.ReplaceAnswer; 202: wire.ReplaceAnswer };
  addStorage: { 200: wire.AddStorageAnswer; 202: wire.AddStorageAnswer };
  listStoppedArrays: { 200: wire.StoppedArraysAnswer };
  startArray: { 200: wire.ArrayStartAnswer };
  createRecoveryKey: { 200: wire.RecoveryAnswer };
  unlockVolume: { 200: wire.UnlockAnswer };

  getUpgrade: { 200: UpgradeAnswer };
  offerUpgrade: { 200: OfferAnswer };
  uploadUpgrade: { 200: UpgradeBegun | PartAnswer; 202: UpgradeBegun };
  stageUpgrade: { 200: UpgradeBegun; 202: UpgradeBegun };
  applyUpgrade: { 200: UpgradeBegun; 202: UpgradeBegun };
  rollbackUpgrade: { 200: UpgradeBegun; 202: UpgradeBegun };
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
