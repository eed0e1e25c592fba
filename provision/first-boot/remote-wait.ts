/** Waits for something on the network that a first boot depends on, such as a DNS record, a route or a server. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Clock } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";

/**
 * Repeats `attempt` for as long as `describeWait` returns a message for its result, and then returns that result. It
 * has no time limit of its own, and fails only if the operator replaces what the attempt was based on.
 */
export type RemoteWait = <T>(
  attempt: () => Promise<T>,
  describeWait: (result: T, waitedMs: number) => string | undefined,
) => Promise<Result<T, AppError>>;

export interface RemoteWaitHooks {
  readonly onWait: (message: string) => void;
  /** Called when an attempt is accepted after a wait. */
  readonly onResume?: () => Promise<void>;
  readonly isSuperseded?: () => Promise<boolean>;
}

const POLL_MS = 5_000;

/** How long a first boot waits for a name or a route that it can do without. */
export const OPTIONAL_REMOTE_WAIT = { ms: 5 * 60_000, text: "5 min" } as const;

const SUPERSEDED = fail("superseded", "the node received a new document, secret or claim while it waited");

export const createRemoteWait =
  (clock: Pick<Clock, "monotonicMs" | "sleep">, { onWait, onResume, isSuperseded }: RemoteWaitHooks): RemoteWait =>
  async (attempt, describeWait) => {
    const startedMs = clock.monotonicMs();
    for (let hasWaited = false; ; hasWaited = true) {
      const result = await attempt();
      const message = describeWait(result, clock.monotonicMs() - startedMs);
      if (message === undefined && !hasWaited) return ok(result);
      if (message === undefined) await onResume?.();
      else {
        onWait(message);
        await clock.sleep(POLL_MS);
      }
      if ((await isSuperseded?.()) === true) return SUPERSEDED;
      if (message === undefined) return ok(result);
    }
  };
