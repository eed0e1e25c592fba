/** The checks of a backup against this machine that need only the backup's manifest and document. */
import { isIP } from "node:net";
import type { PrepareRestoreAnswer, PrepareRestoreBody, BackupSummary } from "../../api/restore.ts";
import type { Document } from "../../config/document.ts";
import { isSameIpAddress } from "../../config/values/ip.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { readK0sVersion } from "../../k0s/service/control.ts";
import { prefixErrorWithFileName } from "../../lib/archive/archive.ts";
import { type RestoreTargetRelease, checkBackupReleaseCompatibility } from "../../lib/archive/compatibility.ts";
import type { RecordedNodeIps } from "../../lib/core/addresses.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Finding, formatFinding, hasErrors } from "../../lib/core/finding.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { lintJoinOnRestore, lintRestore } from "../../provision/first-boot/restore-plan.ts";
import { readNetwork } from "../../provision/network/read.ts";
import { MIGRATIONS } from "../../state/migrations/list.ts";
import type { RestoreRecord } from "../../state/restored.ts";
import { readHostnameAndOsInfo } from "../node/machine.ts";
import { lintRestoreFixedSettings } from "./datastore/fixed-settings.ts";
import { listResourcesLostByRestore } from "./datastore/removals.ts";
import { findReachableStaleControllers } from "./datastore/stale-controllers.ts";
import { type RestoreAddressInput, lintPinnedAddresses } from "./lint-addresses.ts";
import type { PlannedRestore, RestoreDependencies } from "./model.ts";
import { type K0sConsent, checkRestoreK0sChange } from "../../lib/bundle/k0s-change.ts";
import { compareRestore } from "./comparison.ts";
import { toPlannedContents } from "./secret-content.ts";
import { previewDatastore } from "./datastore/preview.ts";
import { readBackedUpSettings } from "../../config/old-defaults.ts";

type Ports = Pick<RestoreDependencies, "host" | "version">;
export type OwnRelease = Required<RestoreTargetRelease>;
type StaleControllers = RestoreRecord["former"];

/** Checks what can be known before the backup is uploaded. This works on a live system too, and changes nothing. */
export async function previewRestore(
  ports: Ports & Pick<RestoreDependencies, "state">,
  document: Document,
  { backup, secretContent, prefer }: Omit<PrepareRestoreBody, "document">,
  consent: K0sConsent | undefined,
): Promise<Result<PrepareRestoreAnswer, AppError>> {
  const [{ host }, { manifest }] = [ports, backup];
  const release = await readOwnRelease(ports);
  if (!release.ok) return release;
  const compatible = checkBackupReleaseCompatibility(manifest, release.value);
  if (!compatible.ok) return err(prefixErrorWithFileName("the backup", compatible.error));
  const versions = planK0sChange(manifest, release.value, consent);
  if (!versions.ok) return versions;
  const before = parseBackupDocument(backup);
  const findings = [
    ...lintRestore(document, manifest),
    ...lintJoinOnRestore(document),
    ...lintRestoreFixedSettings(before, document),
  ];
  if (hasErrors(findings)) return unfitFailure(findings, "correct the document, or choose another backup");
  const pinned = await checkPinnedAddresses(host, { document, manifest, isInService: false });
  if (!pinned.ok) return pinned;
  const { machineId, hostname } = await readHostnameAndOsInfo(host);
  const former = await listStaleControllers(host, manifest, { machineId, addresses: {} });
  if (!former.ok) return former;
  const responding = await findReachableStaleControllers(host, { ...manifest, former: former.value });
  const addons = manifest.addons ?? [];
  const removals = listResourcesLostByRestore({
    before,
    after: document,
    contents: toPlannedContents(secretContent, { before, after: document }),
    addons,
    handedOver: undefined,
    strayStacks: [],
  });
  const datastore = await previewDatastore(ports, document, { clusterId: manifest.cluster.id, at: undefined }, prefer);
  if (!datastore.ok) return datastore;
  return ok({
    ...versions.value,
    ...compareRestore({
      manifest: undefined,
      controllers: manifest.controllers.map(({ name }) => name),
      hostname: document.node.name ?? hostname,
      document,
      removals,
      newerNodes: [],
      datastore: datastore.value,
    }),
    warnings: [...versions.value.warnings, ...removals.warnings, ...pinned.value.map(formatFinding)],
    former: former.value.map((each) => ({ ...each, isAnswering: responding.includes(each) })),
  });
}

export function planK0sChange(
  manifest: BackupSummary,
  { k0sVersion }: OwnRelease,
  consent: K0sConsent | undefined,
): Result<PlannedRestore["versions"], AppError> {
  const warnings = checkRestoreK0sChange(manifest, k0sVersion, consent);
  if (!warnings.ok) return warnings;
  const k0s = { from: manifest.k0sVersion, to: k0sVersion };
  return ok({ ...(k0s.from !== k0s.to && { k0s }), warnings: warnings.value });
}

export async function readOwnRelease({ host, version }: Ports): Promise<Result<OwnRelease, AppError>> {
  const k0sVersion = await readK0sVersion(host);
  if (!k0sVersion.ok) return k0sVersion;
  return ok({ release: version, k0sVersion: k0sVersion.value, stateSchema: MIGRATIONS.at(-1)?.number ?? 0 });
}

export const parseBackupDocument = (backup: Parameters<typeof readBackedUpSettings>[0]): Document | undefined =>
  parseDocument(backup.document, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT, inherited: readBackedUpSettings(backup) })
    .document;

/** Fails if `k0s.patch` pins an address that this machine cannot use. Otherwise it returns the warnings. */
export async function checkPinnedAddresses(
  host: Host,
  input: Omit<RestoreAddressInput, "network">,
): Promise<Result<readonly Finding[], AppError>> {
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const findings = lintPinnedAddresses({ ...input, network: network.value });
  return hasErrors(findings)
    ? unfitFailure(findings, "change k0s.patch, or give this machine the address")
    : ok(findings);
}

/**
 * Returns the backup's controllers plus `additional`, without duplicates. This machine is excluded under any of its
 * current or former addresses.
 */
export async function listStaleControllers(
  host: Host,
  { controllers, machineId }: BackupSummary,
  own: { readonly machineId: string; readonly addresses: RecordedNodeIps },
  additional: StaleControllers = [],
): Promise<Result<StaleControllers, AppError>> {
  const network = await readNetwork(host);
  if (!network.ok) return network;
  // Both sources are needed: no address is recorded if k0s chooses it, and an overlay address is on no interface before
  // first boot.
  const onLinks = network.value.links.flatMap(({ addresses }) => addresses.map(({ address }) => address));
  const addresses = [...onLinks, ...Object.values(own.addresses)];
  const listed = controllers.flatMap(({ name, address, isSelf }) =>
    address === undefined || (isSelf && machineId === own.machineId) ? [] : [{ name, address }],
  );
  const all = new Map([...additional, ...listed].map((one) => [`${one.name} ${one.address}`, one]));
  return ok(
    [...all.values()].filter(
      ({ address }) => isIP(address) !== 0 && !addresses.some((each) => isSameIpAddress(each, address)),
    ),
  );
}

export const unfitFailure = (findings: readonly Finding[], hint: string): Result<never, AppError> =>
  fail("restore-unfit", "the backup cannot be restored onto this node", {
    details: findings.filter(({ severity }) => severity === "error").flatMap((each) => formatFinding(each).split("\n")),
    hint,
  });
