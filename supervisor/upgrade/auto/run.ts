/** One run of the upgrade timer: attempts until one gets through, or the hours after the schedule are over. */
import { upgradeDutyOf } from "../../../config/upgrade-duty.ts";
import type { PostponedFor } from "../../../api/automatic.ts";
import { closeCutOff } from "../../../state/runner.ts";
import { documentReader } from "../../node/known-document.ts";
import { attempt } from "./attempt.ts";
import { type Automatic, TIMER, type TimerPorts } from "./model.ts";
import { changeRecord } from "./records.ts";
import { tellPostponed } from "./tell.ts";
import { handOverTurn } from "./turn.ts";

const MINUTE_MS = 60_000;
/** Who schedules Sunday at four does not expect a restart on Monday at noon. */
export const WINDOW_MS = 240 * MINUTE_MS;

/** Soon where something passes by itself and a try costs little; undefined where no try before the next schedule can help. */
const RETRY_MINUTES: Readonly<Record<PostponedFor, number | undefined>> = {
  busy: 2,
  lease: 2,
  cluster: 10,
  controllers: 10,
  source: 15,
  index: 60,
  stage: 60,
  drain: 60,
  start: 60,
  "no-source": undefined,
  "other-staged": undefined,
  "failed-elsewhere": undefined,
  late: undefined,
};

/** The document is read before each attempt: an apply that takes the timer away ends the run. */
export async function runTimer(automatic: Automatic): Promise<void> {
  const { host, state, signal } = automatic;
  const readKnown = documentReader(state);
  const untilMs = host.clock.monotonicMs() + WINDOW_MS;
  while (!signal.aborted) {
    const [baseline, document] = [state.baseline.get(), readKnown()?.document];
    if (baseline === undefined || document === undefined || upgradeDutyOf(document.upgrades) === undefined) return;
    const isLate = host.clock.monotonicMs() > untilMs;
    const { outcome, release } = await attempt(automatic, { document, hostname: baseline.hostname, isLate });
    if (outcome.ok) {
      if (outcome.value === "staged") continue;
      return changeRecord(state, { postponed: undefined });
    }
    const minutes = RETRY_MINUTES[outcome.error.reason];
    // Up to a minute more, so that the nodes of one schedule do not stay in step.
    const waitMs = minutes === undefined ? Infinity : (minutes + (host.random.bytes(1)[0] ?? 0) / 256) * MINUTE_MS;
    const isLast = host.clock.monotonicMs() + waitMs > untilMs;
    tellPostponed(automatic, outcome.error, { release, retryAtMs: isLast ? undefined : host.clock.nowMs() + waitMs });
    if (isLast) return;
    await host.clock.sleep(waitMs, signal);
  }
}

/** After the timer's process has ended, however: what it left open would block every operation until the daemon starts anew. */
export async function afterTimer(ports: TimerPorts): Promise<void> {
  closeCutOff(ports.state, ports.host.clock.nowMs(), {
    isResetting: false,
    only: ({ kind, requester }) => requester.kind === TIMER.kind && ["stage", "drain", "upgrade"].includes(kind),
  });
  await handOverTurn(ports);
}
