import type { AppError } from "../../lib/core/app-error.ts";
import type { Clock } from "../../lib/core/ports.ts";
import { RESTORE_COPY_HINT } from "../../state/model.ts";
import type { NodeStateStore } from "../../state/open.ts";

const POLL_MS = 10_000;
/** Damage that no call has met is found by a comparison after this many polls. */
const POLLS_PER_CHECK = 30;

/**
 * Compares the database with its copy until the signal aborts. It returns the first damage that the copy can repair, so
 * that the daemon restarts and serves its status from the copy. Without a copy, a restart would only lock out cctl.
 */
export async function waitForDatabaseDamage(
  {
    clock,
    state,
  }: { readonly clock: Pick<Clock, "sleep">; readonly state: Pick<NodeStateStore, "check" | "hasMetDamage"> },
  signal: AbortSignal,
): Promise<AppError | undefined> {
  for (let polls = 1; ; polls += 1) {
    await clock.sleep(POLL_MS, signal);
    if (signal.aborted) return undefined;
    if (polls % POLLS_PER_CHECK !== 0 && !state.hasMetDamage()) continue;
    const checked = state.check();
    if (!checked.ok && checked.error.hint === RESTORE_COPY_HINT) return checked.error;
  }
}
