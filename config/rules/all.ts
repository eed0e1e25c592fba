import { checkAddons, checkRepositories } from "./addons.ts";
import { checkApi } from "./api.ts";
import { checkBackup, checkBackupStore } from "./backup.ts";
import { checkClaims } from "./claims.ts";
import { checkDisks } from "./disks.ts";
import { checkHa } from "./ha.ts";
import { checkHandover } from "./handover.ts";
import { checkImages } from "./images.ts";
import { checkHost } from "./host.ts";
import { checkJoin } from "./join.ts";
import { checkPatch } from "./k0s.ts";
import { checkVersion } from "./kubernetes.ts";
import { checkLinks } from "./links.ts";
import { checkLuks } from "./luks.ts";
import { checkManifests } from "./manifests.ts";
import { checkMounts } from "./mounts.ts";
import { checkLabels, checkTaints } from "./node.ts";
import { checkNotYet } from "./not-yet.ts";
import { checkProxy, checkRegistries } from "./outbound.ts";
import { checkRaid } from "./raid.ts";
import { checkRanges, checkVirtualIp } from "./ranges.ts";
import { checkRole } from "./role.ts";
import type { Rule } from "./rule.ts";
import { checkStorage } from "./storage.ts";
import { checkTunnels } from "./tunnel.ts";
import { checkUpgrades } from "./upgrades.ts";
import { checkWireguard } from "./wireguard.ts";
import { checkZfs } from "./zfs.ts";

/** Lists all cross-field validation rules. Their order decides the order of findings at the same position. */
export const RULES: readonly Rule[] = [
  checkRole,
  checkRanges,
  checkVirtualIp,
  checkHandover,
  checkHa,
  checkStorage,
  checkBackup,
  checkBackupStore,
  checkUpgrades,
  checkNotYet,
  checkJoin,
  checkApi,
  checkProxy,
  checkRegistries,
  checkLabels,
  checkTaints,
  checkHost,
  checkAddons,
  checkRepositories,
  checkManifests,
  checkImages,
  checkPatch,
  checkVersion,
  checkDisks,
  checkRaid,
  checkLuks,
  checkZfs,
  checkClaims,
  checkMounts,
  checkLinks,
  checkWireguard,
  checkTunnels,
];
