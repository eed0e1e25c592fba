/** Lists and removes the node's own files during a reset. */
import { isUnitActiveOrStarting } from "../../k0s/service/control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import {
  type NodePaths,
  UPGRADE_BUNDLE_DIRECTORY,
  PENDING_IMAGES_DIRECTORY,
  serverIdentityPath,
} from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { StepContext, StepState } from "../../lib/core/step.ts";
import { NETWORKD_DIRECTORY } from "../../render/network.ts";
import { isUplinkFileName } from "../seed/render.ts";
import type { ResetStepDependencies } from "./model.ts";
import { overlayNameOfNetdevPath } from "../../wireguard/render.ts";
import { findBlockingMounts } from "./unmount.ts";

const API_UNIT = "corium-apid.service";
/** This delay lets clients that follow the operation receive its last message before the API stops. */
const FINAL_MESSAGE_DELAY_MS = 2_000;

/**
 * Removes the node's files. Only the persistent copy of /etc is cleaned, because the live one is discarded at reboot
 * and also shows the image's own files. The API is stopped first, because it would write some of the files again.
 */
export async function removeNodeFilesForReset(
  { host, report }: StepContext,
  paths: NodePaths,
  ports: ResetStepDependencies,
): Promise<Result<void, AppError>> {
  const mounted = await findBlockingMounts(host, paths.stateDir);
  if (!mounted.ok) return mounted;
  const [found] = mounted.value;
  if (found !== undefined) {
    return fail("mounted", `${found} is still mounted, and erasing the node's records would delete the data on it`, {
      hint: "unmount it, or reboot the machine",
    });
  }
  report(
    `stopping the API; the node will reboot ${ports.isKeepingClaim ? "and wait for a document" : "unclaimed and show a new claim code"}`,
  );
  await host.clock.sleep(FINAL_MESSAGE_DELAY_MS);
  const stopped = await host.systemd.stop(API_UNIT);
  if (!stopped.ok && stopped.error.code !== "unit-not-found") return stopped;
  const networks = await listDirectory(host, `${paths.keptEtc}/systemd/network`);
  for (const name of networks.ok ? networks.value : []) {
    const overlay = overlayNameOfNetdevPath(name);
    // Deleting the interface also drops its keys. networkctl fails if the interface does not exist, which is ignored.
    if (overlay !== undefined) await host.exec({ argv: ["networkctl", "delete", overlay], timeoutMs: 20_000 });
  }
  const files = await listFilesToRemoveOnReset(host, paths, ports);
  if (!files.ok) return files;
  for (const path of files.value) {
    const removed = await host.files.remove(path, { recursive: true });
    if (!removed.ok) return removed;
  }
  return ok(undefined);
}

/** Checks whether the node's files are gone. */
export async function checkNodeFilesRemoved(
  host: Host,
  paths: NodePaths,
  ports: ResetStepDependencies,
): Promise<Result<StepState, AppError>> {
  const files = await listFilesToRemoveOnReset(host, paths, ports);
  if (!files.ok) return files;
  if (files.value.length > 0) return ok("todo");
  if (!ports.isKeepingClaim) return ok("done");
  // A running API usually shows itself by its key file. Here that file stays, and the API must be stopped all the same.
  const api = await host.systemd.status(API_UNIT);
  return api.ok ? ok(isUnitActiveOrStarting(api.value) ? "todo" : "done") : api;
}

/**
 * Lists the files to remove. The state partition keeps the records (erased by the next step), this reset's own files
 * and the machine's identity.
 */
async function listFilesToRemoveOnReset(
  host: Host,
  paths: NodePaths,
  { isClone, isKeepingClaim }: ResetStepDependencies,
): Promise<Result<readonly string[], AppError>> {
  const keptPaths = [
    ...["", "-wal", "-shm", "-journal"].map((suffix) => `${paths.database}${suffix}`),
    paths.marker,
    paths.resetIntent,
    paths.resetErasing,
    paths.keptEtc,
    // This running program was unpacked there. The directory is emptied at every boot.
    paths.tmpDir,
    `${paths.stateDir}/lost+found`,
    ...(isKeepingClaim ? [serverIdentityPath(paths)] : []),
  ];
  const state = await listAllExcept(host, paths.stateDir, keptPaths);
  if (!state.ok) return state;
  const links = await listDirectory(host, persistentCopyPath(NETWORKD_DIRECTORY, paths));
  if (!links.ok) return links;
  // The link files are kept so that the machine stays reachable and can be claimed again. A clone drops them, because
  // they are the original's.
  const linkFiles = links.value.filter(isUplinkFileName).map((name) => `${NETWORKD_DIRECTORY}/${name}`);
  const kept = isClone ? [] : ["/etc/machine-id", ...linkFiles].map((path) => persistentCopyPath(path, paths));
  const etc = await listAllExcept(host, paths.keptEtc, kept);
  if (!etc.ok) return etc;
  const bundles = await listDirectory(host, UPGRADE_BUNDLE_DIRECTORY);
  if (!bundles.ok) return bundles;
  const images = await listDirectory(host, PENDING_IMAGES_DIRECTORY);
  if (!images.ok) return images;
  // A claimed node starts from its own document, so even the live copy must not outlast the records.
  const liveDocument = isKeepingClaim ? await host.files.stat(paths.config) : ok(null);
  if (!liveDocument.ok) return liveDocument;
  // The order matters: the machine-id and overlay must be gone before the hardware record, which keeps a clone from
  // starting.
  return ok([
    ...bundles.value.map((name) => `${UPGRADE_BUNDLE_DIRECTORY}/${name}`),
    ...images.value.map((name) => `${PENDING_IMAGES_DIRECTORY}/${name}`),
    ...(liveDocument.value === null ? [] : [paths.config]),
    ...etc.value,
    ...state.value,
  ]);
}

/** Lists the paths to remove so that only `kept` remains in a directory. */
async function listAllExcept(
  host: Host,
  directory: string,
  kept: readonly string[],
): Promise<Result<readonly string[], AppError>> {
  const names = await listDirectory(host, directory);
  if (!names.ok) return names;
  const found: string[] = [];
  for (const path of names.value.map((name) => `${directory}/${name}`).filter((each) => !kept.includes(each))) {
    const below = kept.some((each) => each.startsWith(`${path}/`)) ? await listAllExcept(host, path, kept) : ok([path]);
    if (!below.ok) return below;
    found.push(...below.value);
  }
  return ok(found);
}

/** Removes a directory's contents but not the directory, because the image mounts some of these directories. */
export async function emptyDirectory(host: Host, directory: string): Promise<Result<void, AppError>> {
  const names = await listDirectory(host, directory);
  if (!names.ok) return names;
  for (const name of names.value) {
    const removed = await host.files.remove(`${directory}/${name}`, { recursive: true });
    if (!removed.ok) return removed;
  }
  return ok(undefined);
}

export const persistentCopyPath = (path: string, paths: NodePaths): string =>
  `${paths.keptEtc}${path.slice("/etc".length)}`;

export async function listDirectory(host: Host, directory: string): Promise<Result<readonly string[], AppError>> {
  const names = await host.files.list(directory);
  return names.ok || names.error.code !== "ENOENT" ? names : ok([]);
}
