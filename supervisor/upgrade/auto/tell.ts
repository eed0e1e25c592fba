/** The events of the timer. Each is told once, in one transaction with the record that says so. */
import type { Listed } from "../../../lib/bundle/index-model.ts";
import type { Choice } from "../../../lib/bundle/index-select.ts";
import { inOneLine } from "../../../lib/core/app-error.ts";
import type { NewEvent } from "../../../state/model.ts";
import { type Obstacle, type TimerPorts } from "./model.ts";
import { type AutomaticRecord, changeRecord, readRecord } from "./records.ts";

type Teller = Pick<TimerPorts, "host" | "state">;

function record({ host, state }: Teller, change: AutomaticRecord, events: readonly NewEvent[]): void {
  state.transaction(() => {
    changeRecord(state, change);
    for (const event of events) state.events.add({ atMs: host.clock.nowMs(), ...event });
  });
}

export function tellChoice(teller: Teller, { release, withheld }: Choice): void {
  const news: NewEvent[] = [];
  if (release !== undefined) {
    const message = `release ${release.version} is available, with k0s ${release.k0sVersion}`;
    news.push({ kind: "upgrade-available", severity: "info", message });
  }
  if (withheld !== undefined) {
    const message = `the node does not take ${withheld.version} by itself: ${withheld.reason}`;
    news.push({ kind: "upgrade-withheld", severity: "info", message });
  }
  const { told = [] } = readRecord(teller.state);
  const untold = news.filter(({ message }) => !told.includes(message));
  record(teller, { told: news.map(({ message }) => message) }, untold);
}

/** The same reason for the same release is one postponement, however often it is tried. */
export function tellPostponed(
  teller: Teller,
  { reason, error }: Obstacle,
  { release, retryAtMs }: { readonly release: Listed | undefined; readonly retryAtMs: number | undefined },
): void {
  const before = readRecord(teller.state).postponed;
  const isSame = before?.reason === reason && before.code === error.code && before.digest === release?.digest;
  const message = inOneLine(error);
  const postponed = {
    reason,
    message,
    code: error.code,
    since: isSame ? before.since : new Date(teller.host.clock.nowMs()).toISOString(),
    ...(release && { digest: release.digest }),
    ...(retryAtMs === undefined ? {} : { retryAt: new Date(retryAtMs).toISOString() }),
  };
  const what = release === undefined ? "the look for releases" : `the upgrade to ${release.version}`;
  // Waiting for another node's turn is what a cluster does every time.
  const severity = reason === "lease" || reason === "busy" ? "info" : "warning";
  const event = { kind: "upgrade-postponed", severity, message: `${what} is postponed: ${message}` } as const;
  record(teller, { postponed }, isSame ? [] : [event]);
}
