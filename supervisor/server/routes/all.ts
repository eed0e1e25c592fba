import type { Route, BackupStoreUploaderRoute } from "../route.ts";
import { CLUSTER_CREDENTIAL_ROUTES } from "./access.ts";
import { KUBECONFIG_GRANT_ROUTES } from "./kubeconfigs.ts";
import { VIP_ANNOUNCE_ROUTES } from "./announce.ts";
import { ADDON_ROUTES } from "./addons.ts";
import { APPLICATION_ROUTES } from "./applications.ts";
import { KUBELET_CERTIFICATE_ROUTES } from "./kubelet-certificate.ts";
import { ARRAY_START_ROUTES } from "./array-start.ts";
import { AWAITED_RESTORE_ROUTES } from "./awaited-restore.ts";
import { BACKUP_ROUTES } from "./backup.ts";
import { APPLICATION_CHANGE_ROUTES } from "./application-changes.ts";
import { VOLUME_BACKUP_ROUTES } from "./volume-backup.ts";
import { BACKUP_STORE_UPLOADER_ROUTES } from "./backup-store.ts";
import { BASELINE_ROUTES } from "./baseline.ts";
import { BOOTLOADER_ROUTES } from "./bootloader.ts";
import { CA_ROTATION_ROUTES } from "./ca.ts";
import { CONFIG_ROUTES } from "./config.ts";
import { CORDON_ROUTES } from "./cordon.ts";
import { DATASTORE_ROUTES } from "./datastore.ts";
import { DISK_ROUTES } from "./disks.ts";
import { SYSTEM_ENCRYPTION_ROUTES } from "./encryption.ts";
import { EVENT_ROUTES } from "./events.ts";
import { UNFENCE_CONTROLLER_ROUTES } from "./fencing.ts";
import { FIREWALL_ROUTES } from "./firewall.ts";
import { CNI_HANDOVER_ROUTES } from "./handover.ts";
import { HA_PASSWORD_ROUTES } from "./ha-password.ts";
import { HARDWARE_ROUTES } from "./hardware.ts";
import { IMAGE_BUNDLE_ROUTES } from "./images.ts";
import { INSTALL_ROUTES } from "./install.ts";
import { POWER_ROUTES } from "./lifecycle.ts";
import { POD_VOLUME_ROUTES } from "./pod-volumes.ts";
import { LOG_ROUTES } from "./logs.ts";
import { MEDIA_ROUTES } from "./media.ts";
import { ETCD_JOIN_CLEANUP_ROUTES } from "./members.ts";
import { METRICS_ROUTES } from "./metrics.ts";
import { RECORD_MACHINE_MOVE_ROUTES } from "./moved.ts";
import { RELEASE_ADDRESS_ROUTES } from "./release-address.ts";
import { OPENAPI_ROUTE } from "./openapi.ts";
import { OPERATION_ROUTES } from "./operations.ts";
import { OVERLAY_KEY_ROUTES } from "./overlay-key.ts";
import { REGISTRY_LOGIN_ROUTES } from "./registries.ts";
import { MOVE_MEMBER_ROUTES } from "./move-member.ts";
import { REMOVE_NODE_ROUTES } from "./remove-node.ts";
import { RESET_ROUTES } from "./reset.ts";
import { RESTORE_ROUTES } from "./restore.ts";
import { VOLUME_RESTORE_ROUTES } from "./volume-restore.ts";
import { CERTIFICATE_REVOCATION_ROUTES } from "./revoke.ts";
import { SERVICE_ROUTES } from "./services.ts";
import { SPACE_ROUTES } from "./space.ts";
import { STATUS_ROUTES } from "./status.ts";
import { SUPPORT_ARCHIVE_ROUTES } from "./support.ts";
import { TAINT_ROUTES } from "./taints.ts";
import { NETWORK_ROUTES } from "./network.ts";
import { TIME_ROUTES } from "./time.ts";
import { UPGRADE_ROUTES } from "./upgrade.ts";
import { UPGRADE_CLUSTER_ROUTES } from "./upgrade-cluster.ts";
import { ENCRYPTED_VOLUME_ROUTES } from "./volumes.ts";

/** Every route that operators can call. */
export const ALL_OPERATOR_ROUTES: readonly Route[] = [
  ...STATUS_ROUTES,
  ...CONFIG_ROUTES,
  ...BASELINE_ROUTES,
  ...OPERATION_ROUTES,
  ...CA_ROTATION_ROUTES,
  ...CERTIFICATE_REVOCATION_ROUTES,
  ...EVENT_ROUTES,
  ...SERVICE_ROUTES,
  ...LOG_ROUTES,
  ...SUPPORT_ARCHIVE_ROUTES,
  ...HARDWARE_ROUTES,
  ...POWER_ROUTES,
  ...POD_VOLUME_ROUTES,
  ...UPGRADE_ROUTES,
  ...BOOTLOADER_ROUTES,
  ...IMAGE_BUNDLE_ROUTES,
  ...REGISTRY_LOGIN_ROUTES,
  ...TIME_ROUTES,
  ...NETWORK_ROUTES,
  ...FIREWALL_ROUTES,
  ...CORDON_ROUTES,
  ...TAINT_ROUTES,
  ...ETCD_JOIN_CLEANUP_ROUTES,
  ...REMOVE_NODE_ROUTES,
  ...MOVE_MEMBER_ROUTES,
  ...DATASTORE_ROUTES,
  ...VIP_ANNOUNCE_ROUTES,
  ...UPGRADE_CLUSTER_ROUTES,
  ...CNI_HANDOVER_ROUTES,
  ...ADDON_ROUTES,
  ...APPLICATION_ROUTES,
  ...KUBELET_CERTIFICATE_ROUTES,
  ...CLUSTER_CREDENTIAL_ROUTES,
  ...KUBECONFIG_GRANT_ROUTES,
  ...HA_PASSWORD_ROUTES,
  ...OVERLAY_KEY_ROUTES,
  ...VOLUME_BACKUP_ROUTES,
  ...APPLICATION_CHANGE_ROUTES,
  ...BACKUP_ROUTES,
  ...RESET_ROUTES,
  ...RESTORE_ROUTES,
  ...AWAITED_RESTORE_ROUTES,
  ...VOLUME_RESTORE_ROUTES,
  ...UNFENCE_CONTROLLER_ROUTES,
  ...RECORD_MACHINE_MOVE_ROUTES,
  ...RELEASE_ADDRESS_ROUTES,
  ...INSTALL_ROUTES,
  ...MEDIA_ROUTES,
  ...ENCRYPTED_VOLUME_ROUTES,
  ...SYSTEM_ENCRYPTION_ROUTES,
  ...DISK_ROUTES,
  ...SPACE_ROUTES,
  ...ARRAY_START_ROUTES,
  ...METRICS_ROUTES,
  OPENAPI_ROUTE,
];

/** Every route except enrollment, which is for unauthenticated callers. */
export const AUTHENTICATED_ROUTES: readonly (Route | BackupStoreUploaderRoute)[] = [
  ...ALL_OPERATOR_ROUTES,
  ...BACKUP_STORE_UPLOADER_ROUTES,
];
