import { checkAddons, checkRepositories } from "./addons.ts";
import { checkApi } from "./api.ts";
import { checkBackup, checkBackupStore } from "./backup.ts";
import { checkDiskClaims } from "./claims.ts";
import { checkHa } from "./ha.ts";
import { checkHandover } from "./handover.ts";
import { checkImages } from "./images.ts";
import { checkHostSettings } from "./host.ts";
import { checkJoin } from "./join.ts";
import { checkK0sPatch } from "./k0s.ts";
import { checkKubernetesVersion } from "./kubernetes.ts";
import { checkNetworkLinks } from "./links.ts";
import { checkLuks } from "./luks.ts";
import { checkManifests } from "./manifests.ts";
import { checkMountPoints } from "./mounts.ts";
import { checkNodeLabels, checkNodeTaints } from "./node.ts";
import { checkUnimplementedFields } from "./not-implemented.ts";
import { checkProxy, checkRegistries } from "./outbound.ts";
import { checkRaid } from "./raid.ts";
import { checkIpRangeOverlaps, checkVirtualIp } from "./ranges.ts";
import { checkRole } from "./role.ts";
import { type ValidationRule, checkUniqueNames } from "./rule.ts";
import { checkDatastoreType } from "./storage.ts";
import { checkTunnelRoutes } from "./tunnel.ts";
import { checkUpgrades } from "./upgrades.ts";
import { checkWireguard } from "./wireguard.ts";
import { checkZfs } from "./zfs.ts";

/** Lists all cross-field validation rules. Their order decides the order of findings at the same position. */
export const VALIDATION_RULES: readonly ValidationRule[] = [
  checkRole,
  checkIpRangeOverlaps,
  checkVirtualIp,
  checkHandover,
  checkHa,
  checkDatastoreType,
  checkBackup,
  checkBackupStore,
  checkUpgrades,
  checkUnimplementedFields,
  checkJoin,
  checkApi,
  checkProxy,
  checkRegistries,
  checkNodeLabels,
  checkNodeTaints,
  checkHostSettings,
  checkAddons,
  checkRepositories,
  checkManifests,
  checkImages,
  checkK0sPatch,
  checkKubernetesVersion,
  (context) => checkUniqueNames(context, ["disks"], context.draft.disks, "disks"),
  checkRaid,
  checkLuks,
  checkZfs,
  checkDiskClaims,
  checkMountPoints,
  checkNetworkLinks,
  checkWireguard,
  checkTunnelRoutes,
];
