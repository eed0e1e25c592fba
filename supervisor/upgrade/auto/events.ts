/**
 * Emits the upgrade timer's events. Each is emitted once, in the same transaction as the record that marks it as
 * emitted.
 */
import type { IndexedRelease } from "../../../lib/bundle/index-model.ts";
import type { ReleaseSelection } from "../../../lib/bundle/index-select.ts";
import { formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import type { NewEvent } from "../../../state/model.ts";
import { type UpgradePostponementCause, type UpgradeTimerDependencies } from "./model.ts";
import { type AutoUpgradeRecord, updateAutoUpgradeRecord, readAutoUpgradeRecord } from "./records.ts";

type EventPorts = Pick<UpgradeTimerDependencies, "host" | "state">;

function saveWithEvents({ host, state }: EventPorts, change: AutoUpgradeRecord, events: readonly NewEvent[]): void {
  state.transaction(() => {
    updateAutoUpgradeRecord(state, change);
    for (const event of events) state.events.add({ atMs: host.clock.nowMs(), ...event });
  });
}

export function emitReleaseChoiceEvents(
  ports: EventPorts,
  { release, withheld }: ReleaseSelection,
  nextStep: IndexedRelease | undefined,
): void {
  const events: NewEvent[] = [];
  if (release !== undefined) {
    const message = `release ${release.version} is available, with k0s ${release.k0sVersion}`;
    events.push({ kind: "upgrade-available", severity: "info", message });
  }
  if (withheld !== undefined) {
    const next = nextStep && `; the next step is release ${nextStep.version}, with k0s ${nextStep.k0sVersion}`;
    const message = `the node does not take ${withheld.version} by itself: ${withheld.reason}${next ?? ""}`;
    events.push({ kind: "upgrade-withheld", severity: "info", message });
  }
  const { told = [] } = readAutoUpgradeRecord(ports.state);
  const newEvents = events.filter(({ message }) => !told.includes(message));
  saveWithEvents(ports, { told: events.map(({ message }) => message) }, newEvents);
}

/** Repeated attempts with the same reason and release count as one postponement and emit one event. */
export function recordUpgradePostponement(
  ports: EventPorts,
  { reason, error }: UpgradePostponementCause,
  { release, retryAtMs }: { readonly release: IndexedRelease | undefined; readonly retryAtMs: number | undefined },
): void {
  const previous = readAutoUpgradeRecord(ports.state).postponed;
  const isSame = previous?.reason === reason && previous.code === error.code && previous.digest === release?.digest;
  const message = formatErrorOnOneLine(error);
  const postponed = {
    reason,
    message,
    code: error.code,
    since: isSame ? previous.since : new Date(ports.host.clock.nowMs()).toISOString(),
    ...(release && { digest: release.digest }),
    ...(retryAtMs === undefined ? {} : { retryAt: new Date(retryAtMs).toISOString() }),
  };
  const subject = release === undefined ? "the check for new releases" : `the upgrade to ${release.version}`;
  // Waiting for another node's upgrade is normal in a cluster, so it is not a warning.
  const severity = reason === "lease" || reason === "busy" ? "info" : "warning";
  const event = { kind: "upgrade-postponed", severity, message: `${subject} is postponed: ${message}` } as const;
  saveWithEvents(ports, { postponed }, isSame ? [] : [event]);
}
