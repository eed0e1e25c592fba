/** One run of the care of disks: a few seconds, or as long as a scrub takes (docs/adr/0320-disk-care.md). */
import { mountPointsOf } from "../../config/mount-points.ts";
import { SYSTEM_ARRAY, systemArrays } from "../../boot/mirror/report.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import type { ReadIdentities } from "../node/disk-identities.ts";
import { documentReader } from "../node/known-document.ts";
import { storageInUse } from "../node/storage-in-use.ts";
import type { Care } from "./records.ts";
import { type ScrubTarget, tendScrubs } from "./scrub.ts";
import { tendSmart } from "./smart.ts";
import { tendTrims } from "./trim.ts";

const SYSTEM_MOUNTS = ["/var", "/var/lib/corium"];
const POLL_MS = 5_000;
/** The timer's interval: it does not fire while a scrub keeps its service running. */
const ROUND_MS = 3_600_000;

export async function careForDisks(
  care: Care,
  boot: Pick<BootFacts, "isMirrored" | "installation">,
  identities: ReadIdentities,
): Promise<void> {
  const { host, state, signal } = care;
  const readKnown = documentReader(state);
  const uuids = boot.isMirrored === true ? systemArrays(boot.installation ?? "").map(({ uuid }) => uuid) : [];
  const system: ScrubTarget[] = uuids.length === 0 ? [] : [{ array: SYSTEM_ARRAY, uuids, isAssumedClean: true }];
  let nextRoundMs = 0;
  while (!signal.aborted) {
    if (host.clock.monotonicMs() >= nextRoundMs) {
      await tendSmart(care, await identities());
      if (signal.aborted) return;
      const document = state.baseline.get() === undefined ? undefined : readKnown()?.document;
      await tendTrims(care, [...SYSTEM_MOUNTS, ...(document === undefined ? [] : mountPointsOf(document))]);
      nextRoundMs = host.clock.monotonicMs() + ROUND_MS;
    }
    const own = storageInUse(state).flatMap(({ kind, name, uuid }) =>
      kind === "raid" ? [{ array: name, uuids: [uuid] }] : [],
    );
    if (signal.aborted || !(await tendScrubs(care, [...system, ...own]))) return;
    await host.clock.sleep(POLL_MS, signal);
  }
}
