/**
 * Copies the live system's state to the installed disk: the document, the claim, the node's identity and its history.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { InstallStateCopier } from "../../provision/install/run-steps.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { seedHostnamePath } from "../../provision/first-boot/seed-hostname.ts";
import { listConsoleLinkFiles, listSeedLinkFiles } from "../../provision/seed/set-network.ts";
import { openState } from "../../state/open.ts";
import { listInterruptedOperations, getOperationHandle } from "../../state/runner.ts";
import { NETWORKD_DIRECTORY } from "../../render/network.ts";
import { WIREGUARD_KEY_DIRECTORY } from "../../wireguard/render.ts";
import { sha256Of } from "../../lib/core/sha256.ts";

export interface InstallStateCopyOptions {
  readonly host: Host;
  /** The live system's state directory. */
  readonly stateDir: string;
  /** Writes a consistent snapshot of the live database to `path`. */
  readonly snapshotTo: (path: string) => void;
  /**
   * The document is written to the disk as /etc/corium/config.yaml, the first document source, regardless of where it
   * came from.
   */
  readonly documentText: string;
  /** The ID of the install operation, which is marked as succeeded in the copied database. */
  readonly operation: string;
  /** Writes the unlock record of an encrypted system to `headerPath`, for the state that was copied to `root`. */
  readonly writeUnlockRecord?: (root: string, headerPath: string) => Promise<Result<void, AppError>>;
}

export function createLiveStateCopier({
  host,
  stateDir,
  snapshotTo,
  documentText,
  operation,
  writeUnlockRecord,
}: InstallStateCopyOptions): InstallStateCopier {
  const { files } = host;

  async function copyTree(from: string, to: string): Promise<Result<void, AppError>> {
    const stat = await files.stat(from);
    if (!stat.ok || stat.value === null) return stat.ok ? ok(undefined) : stat;
    const parent = to.slice(0, to.lastIndexOf("/"));
    for (const argv of [
      ["mkdir", "-p", parent],
      ["cp", "-a", "-T", from, to],
    ]) {
      const result = await host.exec({ argv, timeoutMs: 60_000 });
      if (result.exitCode !== 0) return fail("carry-over", `${argv[0]} failed: ${result.stderr.trim()}`);
    }
    return ok(undefined);
  }

  async function copyNetworkdPath(root: string, path: string): Promise<Result<void, AppError>> {
    const stat = await files.stat(path);
    if (!stat.ok || stat.value === null) return stat.ok ? ok(undefined) : stat;
    // Every boot copies the parent's mode to /etc. With this process's umask, networkd could not read its directory.
    const created = await files.mkdir(`${root}${NETWORKD_DIRECTORY}`, { mode: 0o755 });
    return created.ok ? copyTree(path, `${root}${path}`) : created;
  }

  /**
   * Copies the database and updates the copy to show a finished installation, regardless of what then happens to the
   * live system.
   */
  async function copyDatabase(root: string, installation: string): Promise<Result<void, AppError>> {
    const path = `${root}/corium.db`;
    for (const suffix of ["", "-wal", "-shm"]) {
      const removed = await files.remove(`${path}${suffix}`);
      if (!removed.ok) return removed;
    }
    snapshotTo(path);
    const opened = openState({ database: path, marker: `${root}/bootstrapped` });
    if (!opened.ok) return opened;
    const copy = opened.value;
    try {
      const atMs = host.clock.nowMs();
      copy.meta.set("installation", installation);
      copy.meta.raiseTimeFloor(atMs);
      // No process owns the install operation in the copy, so finish it here. Its remaining steps count as done.
      const inCopy = { host, state: copy };
      for (const { id } of listInterruptedOperations(copy))
        if (id !== operation)
          getOperationHandle(inCopy, id).end({
            phase: "cancelled",
            failureReason: "the live system was replaced by the installed system",
          });
      if (copy.operations.running()?.id === operation) getOperationHandle(inCopy, operation).succeed();
    } finally {
      copy.close();
    }
    return ok(undefined);
  }

  return {
    async isComplete(root, step) {
      const id = await files.readText(`${root}/installation`);
      if (!id.ok || id.value !== `${step.installation}\n`) return ok(false);
      const document = await files.read(`${root}/etc/corium/config.yaml`);
      return ok(document.ok && sha256Of(document.value) === step.documentSha256);
    },
    async copy(root, step) {
      const removed = await files.remove(`${root}/installation`);
      if (!removed.ok) return removed;
      const trees = [
        // Tokens and keys that the document refers to may be stored next to it.
        ["/etc/corium", `${root}/etc/corium`],
        ["/etc/machine-id", `${root}/etc/machine-id`],
        [`${stateDir}/api`, `${root}/api`],
        // Recording the hardware identity lets each clone of a never-booted disk detect the new machine and generate
        // its own machine-id.
        [nodePaths(stateDir).board, nodePaths(root).board],
        // After an unattended installation, cctl has not yet asked for the proof.
        [nodePaths(stateDir).mediaClaim, nodePaths(root).mediaClaim],
        [seedHostnamePath(stateDir), seedHostnamePath(root)],
      ] as const;
      for (const [from, to] of trees) {
        const copied = await copyTree(from, to);
        if (!copied.ok) return copied;
      }
      const seedFiles = await listSeedLinkFiles(host);
      if (!seedFiles.ok) return seedFiles;
      const consoleFiles = await listConsoleLinkFiles(host);
      if (!consoleFiles.ok) return consoleFiles;
      // The peers' documents already name the overlay keys that were generated before the installation.
      for (const path of [WIREGUARD_KEY_DIRECTORY.path, ...seedFiles.value, ...consoleFiles.value]) {
        const copied = await copyNetworkdPath(root, path);
        if (!copied.ok) return copied;
      }
      const document = await files.write(`${root}/etc/corium/config.yaml`, documentText, { mode: 0o600 });
      if (!document.ok) return document;
      const database = await copyDatabase(root, step.installation);
      if (!database.ok) return database;
      if (step.stateHeaderPath !== undefined) {
        const recorded = await writeUnlockRecord?.(root, step.stateHeaderPath);
        if (recorded?.ok === false) return recorded;
      }
      const synced = await host.exec({ argv: ["sync", "-f", root], timeoutMs: 600_000 });
      if (synced.exitCode !== 0) return fail("carry-over", `sync failed: ${synced.stderr.trim()}`);
      return files.write(`${root}/installation`, `${step.installation}\n`, { mode: 0o644 });
    },
  };
}
