/** A first boot that goes on from a backup: two more steps, around those that start k0s. */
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

/** Where the API tells bootstrap which part of the staged backup is k0s's. The file is in RAM, since it holds the key. */
export const givenArchive = (paths: Swap["paths"]): string => `${workFolder(paths)}/k0s.json`;

/** Asked before the first step too: without its backup the machine must neither wipe disks nor found a cluster. */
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
        const given = await host.files.readText(givenArchive(paths));
        if (!given.ok) return given;
        const k0s = readStaged(host.files, ACCEPTED, stagedSchema.parse(parseJson(given.value)));
        const config = await host.files.read(K0S_CONFIG);
        if (!config.ok) return config;
        const archive = archiveFor(k0s, config.value, keepEntries(K0S_STACKS), { host, warn });
        const unpacked = await inTurn([
          () => setAside(restoring),
          () => removeStacksExcept(host.files, stacks),
          () => unpack(restoring, archive),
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
          () => host.files.remove(ACCEPTED),
          () => host.files.remove(workFolder(paths), { recursive: true }),
        ]);
        isTidy = tidied.ok;
        return tidied;
      },
    },
  };
}
