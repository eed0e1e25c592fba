/**
 * Runs one round of SMART checks, trims and RAID scrubs. It takes a few seconds, or as long as a scrub runs
 * (docs/adr/0320-disk-care.md).
 */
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
/**
 * This matches the timer's interval. The timer does not fire while a scrub keeps the service running, so the loop
 * repeats the checks itself.
 */
const TIMER_INTERVAL_MS = 3_600_000;

export async function careForDisks(
  context: Care,
  boot: Pick<BootFacts, "isMirrored" | "installation">,
  identities: ReadIdentities,
): Promise<void> {
  const { host, state, signal } = context;
  const readDocument = documentReader(state);
  const uuids = boot.isMirrored === true ? systemArrays(boot.installation ?? "").map(({ uuid }) => uuid) : [];
  const systemTargets: ScrubTarget[] = uuids.length === 0 ? [] : [{ array: SYSTEM_ARRAY, uuids, isAssumedClean: true }];
  let nextRoundMs = 0;
  while (!signal.aborted) {
    if (host.clock.monotonicMs() >= nextRoundMs) {
      await tendSmart(context, await identities());
      if (signal.aborted) return;
      const document = state.baseline.get() === undefined ? undefined : readDocument()?.document;
      await tendTrims(context, [...SYSTEM_MOUNTS, ...(document === undefined ? [] : mountPointsOf(document))]);
      nextRoundMs = host.clock.monotonicMs() + TIMER_INTERVAL_MS;
    }
    const dataArrays = storageInUse(state).flatMap(({ kind, name, uuid }) =>
      kind === "raid" ? [{ array: name, uuids: [uuid] }] : [],
    );
    if (signal.aborted || !(await tendScrubs(context, [...systemTargets, ...dataArrays]))) return;
    await host.clock.sleep(POLL_MS, signal);
  }
}
