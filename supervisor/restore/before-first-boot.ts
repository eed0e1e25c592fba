/**
 * Copies the parts of a backup, other than the document, onto a machine that has not had its first boot. The machine
 * keeps its own claim, keys and disks.
 */
import type { BackedUpNodeFile } from "../../lib/archive/model.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { findConfigPartForPath } from "../../render/parts.ts";
import { stagedArchiveInfoPath } from "./datastore/first-boot.ts";
import { runInSequence } from "./datastore/run-in-sequence.ts";
import { restoreRuntimeDirectory } from "./datastore/swap.ts";
import { writeRestoreRecord } from "../../state/restored.ts";
import {
  WIREGUARD_KEY_DIRECTORY,
  WIREGUARD_KEY_MODE,
  generatedWgKeyMarkerPath,
  NETWORKD_FILE_OWNER,
  overlayPrivateKeyPath,
} from "../../wireguard/render.ts";
import type { PlannedRestore, RestoreDependencies } from "./model.ts";
import { parseBackupDocument } from "./fit.ts";
import { readAwaitedBackup } from "../../state/awaited.ts";
import { readOverlayPublicKey } from "../../wireguard/run-steps.ts";

const PRIVATE = { mode: 0o600 } as const;

/**
 * Matches files that an operator gave to the backed-up machine. Files rendered from its document are excluded, because
 * the new document decides whether to render them.
 */
const isOperatorProvidedFile = (path: string): boolean =>
  /^\/etc\/corium(?:\/[^./][^/]*)+$/.test(path) && findConfigPartForPath(path) === undefined;

/**
 * Prepares the next first boot to restore the backup. After this returns, first boot never creates a new cluster on
 * this machine, regardless of its document.
 */
export async function stageRestoreForFirstBoot(
  ports: RestoreDependencies,
  planned: PlannedRestore,
): Promise<Result<void, AppError>> {
  const { host, paths, state } = ports;
  const { files, k0s } = planned.backup;
  const keyPaths = await listOverlayKeyPaths(ports, planned);
  const keys = files.filter(({ path }) => keyPaths.includes(path));
  const secrets = files.filter(({ path }) => isOperatorProvidedFile(path) && path !== paths.config);
  return runInSequence([
    () => host.files.mkdir(restoreRuntimeDirectory(paths), { mode: 0o700 }),
    () => host.files.write(stagedArchiveInfoPath(paths), JSON.stringify(k0s), PRIVATE),
    ...secrets.map((file) => () => restoreFileIfAbsent(ports, file)),
    ...(keys.length === 0 ? [] : [() => host.files.mkdir(WIREGUARD_KEY_DIRECTORY.path, WIREGUARD_KEY_DIRECTORY)]),
    ...keys.map(
      ({ path, content }) =>
        () =>
          host.files.write(path, content, { mode: WIREGUARD_KEY_MODE, owner: NETWORKD_FILE_OWNER }),
    ),
    () => ok(writeRestoreRecord(state.meta, planned.restored)),
  ]);
}

/** Never overwrites a file, because one that this machine was already given is newer than the backup. */
async function restoreFileIfAbsent(
  { host }: RestoreDependencies,
  file: BackedUpNodeFile,
): Promise<Result<void, AppError>> {
  const existing = await host.files.stat(file.path);
  if (!existing.ok || existing.value !== null) return existing.ok ? ok(undefined) : existing;
  return host.files.write(file.path, file.content, PRIVATE);
}

/**
 * Returns the self-generated WireGuard keys to restore. Peers know the node by its key, so a key is restored only to an
 * interface with the same name and overlay address.
 */
async function listOverlayKeyPaths(
  { host, state }: RestoreDependencies,
  { backup, document }: PlannedRestore,
): Promise<readonly string[]> {
  const before = parseBackupDocument(backup)?.wireguard ?? [];
  const paths: string[] = [];
  for (const { name, address } of document.wireguard) {
    if (!before.some((old) => old.name === name && String(old.address) === String(address))) continue;
    // `cctl cluster apply` has already put the new key into the peers' documents.
    const isKnownToPeers = readAwaitedBackup(state.meta) && (await readOverlayPublicKey(host, name));
    if (!isKnownToPeers) paths.push(overlayPrivateKeyPath(name), generatedWgKeyMarkerPath(name));
  }
  return paths;
}
