/** Warns about a misspelled value of the health label, which is ignored. */
import { type InvalidHealthLabel, listInvalidHealthLabels } from "../../k0s/workload/invalid-labels.ts";
import { HEALTH_LABEL } from "../../k0s/workload/model.ts";
import {
  createWatcher,
  createWatcherStateStore,
  recordWatcherEvents,
  type Watcher,
  type WatcherDependencies,
} from "../node/watch/watch-loop.ts";

export interface HealthLabelWatchDependencies extends WatcherDependencies {
  /** Returns true while this node checks the cluster's workloads. */
  readonly isNeeded: () => boolean;
}

const POLL_MS = 5 * 60_000;
/** Limits the events, because one chart may put the same misspelled label on hundreds of objects. */
const MAX_WARNINGS = 10;

const describeLabel = ({ object, value }: InvalidHealthLabel): string =>
  `${object}: the label ${HEALTH_LABEL} has the invalid value '${value}' and is ignored; set it to include or exclude`;

export function createHealthLabelWatcher(watch: HealthLabelWatchDependencies): Watcher {
  /** Holds the warnings that have been recorded and still apply. */
  const memory = createWatcherStateStore<readonly string[]>(watch, []);

  async function poll(): Promise<void> {
    const invalid = watch.isNeeded() ? await listInvalidHealthLabels(watch.host) : undefined;
    // The workload watch reports an API server that does not respond.
    if (invalid?.ok !== true) return;
    const messages = invalid.value.slice(0, MAX_WARNINGS).map(describeLabel);
    for (const message of messages.filter((each) => !memory.value.includes(each)))
      recordWatcherEvents(watch, { kind: "workload", severity: "warning", message });
    memory.value = messages;
  }

  return createWatcher(watch, {
    poll,
    memory,
    pollMs: POLL_MS,
    failure: "failed to check the health labels",
    isSlow: true,
  });
}
