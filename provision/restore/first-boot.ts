/** A first boot that goes on from a backup: two more steps, around those that start k0s. */
import { K0S_STACKS } from "../../config/names.ts";
import { K0S_CONFIG, shownK0s } from "../../k0s/paths.ts";
import { type AppError, fail } from "../../kit/app-error.ts";
import { ok, type Result } from "../../kit/result.ts";
import { inTurn } from "./in-turn.ts";
import type { Executors } from "../../kit/step.ts";
import type { State } from "../../state/open.ts";
import { dateRestore, readRestored, recordRestored } from "../../state/restored.ts";
import { archiveFor } from "./archive.ts";
import { forgetFormer, refuseAnswering, whoAnswers } from "./former.ts";
import type { RestoreStep } from "./plan.ts";
import { keepEntries, removeStacksExcept } from "./stacks.ts";
import { commit, discard, setAside, type Swap, unpack, workFolder } from "./swap.ts";

/** Where the API leaves k0s's part of the backup for bootstrap. It is in RAM, since the keys in it are readable. */
export const givenArchive = (paths: Swap["paths"]): string => `${workFolder(paths)}/k0s.tar.gz`;

/** Asked before the first step too: without its backup the machine must neither wipe disks nor found a cluster. */
export async function refuseLostBackup({ host, paths, state }: Restoring): Promise<Result<void, AppError>> {
  if (readRestored(state.meta)?.firstBoot?.isUnpacked !== false) return ok(undefined);
  const found = await host.files.stat(givenArchive(paths));
  if (!found.ok || found.value !== null) return found.ok ? ok(undefined) : found;
  return fail("backup-gone", "the machine was restarted before the backup was restored, which it kept in memory only", {
    hint: "`cctl restore` it again; to found a new cluster instead, `cctl reset` it first",
  });
}

export interface Restoring extends Swap {
  readonly state: Pick<State, "meta" | "handover">;
}

export function restoreExecutors(restoring: Restoring, warn: (message: string) => void): Executors<RestoreStep> {
  const { host, paths, state } = restoring;
  let isTidy = false;
  return {
    "restore:unpack": {
      argv: () => [shownK0s("restore", "-")],
      check: async () => ok(readRestored(state.meta)?.firstBoot?.isUnpacked === true ? "done" : "todo"),
      run: async ({ restored, stacks }) => {
        // Once more: those behind an overlay can be asked only now.
        const alone = refuseAnswering(await whoAnswers(host, restored));
        if (!alone.ok) return alone;
        const given = await host.files.read(givenArchive(paths));
        if (!given.ok) return given;
        const config = await host.files.read(K0S_CONFIG);
        if (!config.ok) return config;
        const archive = await archiveFor(given.value, config.value, keepEntries(K0S_STACKS));
        if (!archive.ok) return archive;
        const unpacked = await inTurn([
          () => setAside(restoring),
          () => removeStacksExcept(host.files, stacks),
          () => unpack(restoring, archive.value),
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
        for (const left of await forgetFormer(host, restored, hostname)) warn(left);
        const handedOver = restored.firstBoot?.handedOver;
        if (handedOver !== undefined) state.handover.finish(handedOver);
        dateRestore(state.meta, host.clock.nowMs());
        const tidied = await inTurn([
          () => commit(restoring),
          () => discard(restoring),
          () => host.files.remove(workFolder(paths), { recursive: true }),
        ]);
        isTidy = tidied.ok;
        return tidied;
      },
    },
  };
}
