import { validateAddonsConfig, validateHelmRepositories } from "./addons.ts";
import { validateApiConfig } from "./api.ts";
import { validateBackupConfig, validateBackupStoreConfig } from "./backup.ts";
import { validateBridges } from "./bridges.ts";
import { validateNoDiskUsedTwice } from "./claims.ts";
import { requireEncryptedLogUpload, requireVolumesPathBesideMount } from "./exposure.ts";
import { validateFirewallConfig } from "./firewall.ts";
import { validateHaConfig } from "./ha.ts";
import { validateHandoverConfig } from "./handover.ts";
import { validateImageBundlesConfig } from "./images.ts";
import { checkHostSettings } from "./host.ts";
import { validateJoinConfig } from "./join.ts";
import { checkK0sPatch } from "./k0s.ts";
import { checkKubeletDataEncrypted } from "./kubelet-directory.ts";
import { checkApiServerFields, checkKubernetesVersion } from "./kubernetes.ts";
import { validateLinksConfig } from "./links.ts";
import { checkServerAddresses, checkWildcardPaths } from "./locations.ts";
import { validateLuksConfig } from "./luks.ts";
import { validateManifests } from "./manifests.ts";
import { validateMountPoints } from "./mounts.ts";
import { checkNetworkKernelArgs } from "./network-args.ts";
import { checkNodeAddresses, checkNodeLabels, checkNodeTaints } from "./node.ts";
import { validateProxyConfig, validateRegistriesConfig, validateUpsConfig } from "./outbound.ts";
import { validateRaidConfig } from "./raid.ts";
import { checkIpRangeOverlaps, validateVipOutsideRanges, checkNodeAddressesOutsideRanges } from "./ranges.ts";
import { requireNodeRoleIfApiDisabled } from "./role.ts";
import { type ValidationRule, checkUniqueNames } from "./rule.ts";
import { checkScheduleWindows } from "./schedules.ts";
import { checkUnfilledSecrets } from "./secrets.ts";
import { checkDatastoreType } from "./storage.ts";
import { checkTrustedCertificates } from "./trust.ts";
import { validateWireguardAllowedIps } from "./tunnel.ts";
import { validateUpgradesConfig } from "./upgrades.ts";
import { validateVolumeBackupConfig } from "./volume-backup.ts";
import { validateWireguardConfig } from "./wireguard.ts";
import { refuseZfsPools } from "./zfs.ts";

/** Lists all cross-field validation rules. Their order decides the order of findings at the same position. */
export const VALIDATION_RULES: readonly ValidationRule[] = [
  requireNodeRoleIfApiDisabled,
  checkIpRangeOverlaps,
  validateVipOutsideRanges,
  validateHandoverConfig,
  validateHaConfig,
  checkDatastoreType,
  validateBackupConfig,
  validateVolumeBackupConfig,
  validateBackupStoreConfig,
  validateUpgradesConfig,
  checkScheduleWindows,
  validateJoinConfig,
  validateApiConfig,
  validateProxyConfig,
  validateRegistriesConfig,
  validateUpsConfig,
  checkTrustedCertificates,
  checkNodeLabels,
  checkNodeTaints,
  checkNodeAddresses,
  checkNodeAddressesOutsideRanges,
  checkHostSettings,
  validateAddonsConfig,
  validateHelmRepositories,
  validateManifests,
  validateImageBundlesConfig,
  checkK0sPatch,
  checkKubernetesVersion,
  checkApiServerFields,
  (context) => checkUniqueNames(context, ["disks"], context.draft.disks, "disks"),
  validateRaidConfig,
  validateLuksConfig,
  checkKubeletDataEncrypted,
  refuseZfsPools,
  validateNoDiskUsedTwice,
  validateMountPoints,
  requireVolumesPathBesideMount,
  requireEncryptedLogUpload,
  validateLinksConfig,
  validateBridges,
  checkNetworkKernelArgs,
  checkServerAddresses,
  checkWildcardPaths,
  validateWireguardConfig,
  validateWireguardAllowedIps,
  validateFirewallConfig,
  checkUnfilledSecrets,
];
