import type { Route, SenderRoute } from "../route.ts";
import { ACCESS_ROUTES } from "./access.ts";
import { ANNOUNCE_ROUTES } from "./announce.ts";
import { ADDON_ROUTES } from "./addons.ts";
import { ARRAY_START_ROUTES } from "./array-start.ts";
import { BACKUP_ROUTES } from "./backup.ts";
import { SENDER_ROUTES } from "./backup-store.ts";
import { BASELINE_ROUTES } from "./baseline.ts";
import { CA_ROUTES } from "./ca.ts";
import { CONFIG_ROUTES } from "./config.ts";
import { CORDON_ROUTES } from "./cordon.ts";
import { DISK_ROUTES } from "./disks.ts";
import { EVENT_ROUTES } from "./events.ts";
import { FORMER_ROUTES } from "./former.ts";
import { HANDOVER_ROUTES } from "./handover.ts";
import { IMAGE_ROUTES } from "./images.ts";
import { INSTALL_ROUTES } from "./install.ts";
import { LIFECYCLE_ROUTES } from "./lifecycle.ts";
import { LOG_ROUTES } from "./logs.ts";
import { MEMBER_ROUTES } from "./members.ts";
import { METRICS_ROUTES } from "./metrics.ts";
import { MOVED_ROUTES } from "./moved.ts";
import { OPENAPI_ROUTE } from "./openapi.ts";
import { OPERATION_ROUTES } from "./operations.ts";
import { REGISTRY_ROUTES } from "./registries.ts";
import { REMOVE_NODE_ROUTES } from "./remove-node.ts";
import { RESET_ROUTES } from "./reset.ts";
import { RESTORE_ROUTES } from "./restore.ts";
import { REVOKE_ROUTES } from "./revoke.ts";
import { SERVICE_ROUTES } from "./services.ts";
import { STATUS_ROUTES } from "./status.ts";
import { SUPPORT_ROUTES } from "./support.ts";
import { TIME_ROUTES } from "./time.ts";
import { UPGRADE_ROUTES } from "./upgrade.ts";
import { UPGRADE_CLUSTER_ROUTES } from "./upgrade-cluster.ts";
import { VOLUME_ROUTES } from "./volumes.ts";

/** Every route that operators can call. */
export const ROUTES: readonly Route[] = [
  ...STATUS_ROUTES,
  ...CONFIG_ROUTES,
  ...BASELINE_ROUTES,
  ...OPERATION_ROUTES,
  ...CA_ROUTES,
  ...REVOKE_ROUTES,
  ...EVENT_ROUTES,
  ...SERVICE_ROUTES,
  ...LOG_ROUTES,
  ...SUPPORT_ROUTES,
  ...LIFECYCLE_ROUTES,
  ...UPGRADE_ROUTES,
  ...IMAGE_ROUTES,
  ...REGISTRY_ROUTES,
  ...TIME_ROUTES,
  ...CORDON_ROUTES,
  ...MEMBER_ROUTES,
  ...REMOVE_NODE_ROUTES,
  ...ANNOUNCE_ROUTES,
  ...UPGRADE_CLUSTER_ROUTES,
  ...HANDOVER_ROUTES,
  ...ADDON_ROUTES,
  ...ACCESS_ROUTES,
  ...BACKUP_ROUTES,
  ...RESET_ROUTES,
  ...RESTORE_ROUTES,
  ...FORMER_ROUTES,
  ...MOVED_ROUTES,
  ...INSTALL_ROUTES,
  ...VOLUME_ROUTES,
  ...DISK_ROUTES,
  ...ARRAY_START_ROUTES,
  ...METRICS_ROUTES,
  OPENAPI_ROUTE,
];

/** Every route except enrollment, which is for unauthenticated callers. */
export const ALL_ROUTES: readonly (Route | SenderRoute)[] = [...ROUTES, ...SENDER_ROUTES];
