/** Implements the two extra steps of a first boot that restores a backup: one before k0s starts and one after. */
import { K0S_STACKS } from "../../../config/names.ts";
import { K0S_CONFIG, shownK0s } from "../../../k0s/paths.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { parseJson } from "../../../lib/core/json.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { inTurn } from "./in-turn.ts";
import type { Executors } from "../../../lib/core/step.ts";
import type { State } from "../../../state/open.ts";
import { dateRestore, readRestored, recordRestored } from "../../../state/restored.ts";
import { archiveFor } from "./archive.ts";
import { forgetFormer, refuseAnswering, whoAnswers } from "./former.ts";
import type { RestoreStep } from "../../../provision/first-boot/restore-plan.ts";
import { keepEntries, removeStacksExcept } from "./stacks.ts";
import { ACCEPTED, readStaged, stagedSchema } from "./staged.ts";
import { commit, discard, setAside, type Swap, unpack, workFolder } from "./swap.ts";

/**
 * Returns the path of the file in which the API tells bootstrap where the k0s archive is within the staged backup. The
 * file is in RAM because it holds the decryption key.
 */
export const givenArchive = (paths: Swap["paths"]): string => `${workFolder(paths)}/k0s.json`;

/**
 * Fails if a restore is pending but a reboot has lost the staged backup's key. This runs before the first step, because
 * without its backup the machine must neither wipe disks nor create a cluster.
 */
export async function refuseLostBackup({ host, paths, state }: Restoring): Promise<Result<void, AppError>> {
  if (readRestored(state.meta)?.firstBoot?.isUnpacked !== false) return ok(undefined);
  const found = await host.files.stat(givenArchive(paths));
  if (!found.ok || found.value !== null) return found.ok ? ok(undefined) : found;
  return fail(
    "backup-gone",
    "the machine was restarted before the backup was restored, and kept its key in memory only",
    {
      hint: "`cctl restore` it again; to found a new cluster instead, `cctl reset` it first",
    },
  );
}

export interface Restoring extends Swap {
  readonly state: Pick<State, "meta" | "handover">;
}

export function restoreExecutors(ports: Restoring, warn: (message: string) => void): Executors<RestoreStep> {
  const { host, paths, state } = ports;
  let isTidy = false;
  return {
    "restore:unpack": {
      argv: () => [shownK0s("restore", "-")],
      check: async () => ok(readRestored(state.meta)?.firstBoot?.isUnpacked === true ? "done" : "todo"),
      run: async ({ restored, stacks }) => {
        // Check again, because controllers behind an overlay network are reachable only now.
        const noOldControllers = refuseAnswering(await whoAnswers(host, restored));
        if (!noOldControllers.ok) return noOldControllers;
        const archiveInfo = await host.files.readText(givenArchive(paths));
        if (!archiveInfo.ok) return archiveInfo;
        const k0s = readStaged(host.files, ACCEPTED, stagedSchema.parse(parseJson(archiveInfo.value)));
        const config = await host.files.read(K0S_CONFIG);
        if (!config.ok) return config;
        const archive = archiveFor(k0s, config.value, keepEntries(K0S_STACKS), { host, warn });
        const unpacked = await inTurn([
          () => setAside(ports),
          () => removeStacksExcept(host.files, stacks),
          () => unpack(ports, archive),
        ]);
        if (!unpacked.ok) return unpacked;
        recordRestored(state.meta, { ...restored, firstBoot: { ...restored.firstBoot, isUnpacked: true } });
        return ok(undefined);
      },
    },
    "restore:tidy": {
      argv: () => [],
      check: async () => ok(isTidy ? "done" : "todo"),
      run: async ({ restored, hostname }) => {
        for (const warning of await forgetFormer(host, restored, hostname)) warn(warning);
        const handedOver = restored.firstBoot?.handedOver;
        if (handedOver !== undefined) state.handover.finish(handedOver);
        dateRestore(state.meta, host.clock.nowMs());
        const tidied = await inTurn([
          () => commit(ports),
          () => discard(ports),
          () => host.files.remove(ACCEPTED),
          () => host.files.remove(workFolder(paths), { recursive: true }),
        ]);
        isTidy = tidied.ok;
        return tidied;
      },
    },
  };
}
