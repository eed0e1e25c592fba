/**
 * Watches the add-ons of the cluster on a controller that has some: tells what is wrong with one, and gets k0s out of what it
 * can't get out of by itself (docs/adr/0409-add-ons.md).
 */
import { pollCharts, readAsked, readRefused } from "../../k0s/charts/ask.ts";
import { freeHeldUp, letGo } from "../../k0s/charts/mend.ts";
import { type ChartState, isStuckLeaving } from "../../k0s/charts/parse.ts";
import { isHeldUp } from "../../k0s/charts/pending.ts";
import { type AddonReport, reportAddons } from "../../k0s/charts/report.ts";
import { remembered, tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";

export interface AddonWatch extends WatchPorts<"operations"> {
  /** In service, and with a control plane to ask. */
  readonly isController: () => boolean;
}

export interface AddonWatcher extends Watcher {
  /** Undefined until the cluster has answered. */
  readonly addons: () => readonly AddonReport[] | undefined;
}

const POLL_MS = 60_000;
/** While one of them is not released. */
const SOON_MS = 20_000;
/** Longer than helm waits for anything. */
const LATE_MS = 15 * 60_000;

const LATE =
  "k0s has done nothing for it for a quarter of an hour: it makes what is missing when it starts (`cctl restart CONTROLLER k0scontroller`, of the controller that leads), and its log says what hinders it";

function withoutProblem(report: AddonReport): AddonReport {
  const { problem: _, ...known } = report;
  return known;
}

export function addonWatcher(watch: AddonWatch): AddonWatcher {
  const { host, state, isController, say } = watch;
  let reports: readonly AddonReport[] | undefined;
  /** The add-ons whose trouble was told. */
  const memory = remembered<readonly string[]>(watch, []);
  /** Wrong at the last look: a first try may fail, and the next one succeed a second later. */
  let suspects: ReadonlySet<string> = new Set();
  const pendingSinceMs = new Map<string, number>();

  const event = (severity: "info" | "error", message: string): void => {
    tell(watch, { kind: "addon", severity, message });
  };

  const tellNews = async (found: readonly AddonReport[]): Promise<void> => {
    const now = found.filter(({ problem }) => problem !== undefined).map(({ name }) => name);
    const sure = now.filter((name) => suspects.has(name) || memory.value.includes(name));
    suspects = new Set(now);
    reports = found.map(({ problem, ...report }) =>
      problem !== undefined && sure.includes(report.name) ? { ...report, problem } : report,
    );
    for (const { name, problem } of reports) {
      if (problem !== undefined && !memory.value.includes(name)) event("error", `add-on ${name}: ${problem}`);
    }
    for (const name of memory.value.filter((each) => !sure.includes(each))) {
      const isGone = !found.some((report) => report.name === name);
      event("info", `add-on ${name} is ${isGone ? "gone" : "well again"}`);
    }
    memory.value = sure;
    // Before the mending, which may take long.
    await memory.save();
  };

  /** Whatever keeps k0s from it, in whatever words. */
  const withLate = (found: readonly AddonReport[]): readonly AddonReport[] => {
    const nowMs = host.clock.monotonicMs();
    for (const name of pendingSinceMs.keys()) {
      if (!found.some((report) => report.name === name && report.state === "pending")) pendingSinceMs.delete(name);
    }
    return found.map((report) => {
      if (report.state !== "pending") return report;
      const sinceMs = pendingSinceMs.get(report.name) ?? nowMs;
      pendingSinceMs.set(report.name, sinceMs);
      return nowMs - sinceMs < LATE_MS ? report : { ...report, problem: LATE };
    });
  };

  const mend = async (name: string, chart: ChartState): Promise<void> => {
    if (isStuckLeaving(chart)) {
      const gone = await letGo(host, name, chart);
      if (gone.ok) event("info", `add-on ${name} never was installed, and k0s could not let go of it: it was helped`);
      else say(gone.error.message);
    } else if (isHeldUp(chart)) {
      const freed = await freeHeldUp(host, name, chart);
      if (!freed.ok) say(freed.error.message);
      else if (freed.value) event("info", `an upgrade of add-on ${name} was cut off, and is begun anew`);
    }
  };

  const look = async (): Promise<void> => {
    // Whoever changes them looks after them.
    if (!isController() || state.operations.running()?.phase === "running") return;
    const asked = await readAsked(host);
    if (asked.size === 0 && reports?.length === 0) return;
    const charts = await pollCharts(host);
    // k0s is down or starting, which its own check tells.
    if (!charts.ok) return;
    const refused = asked.size === 0 ? undefined : await readRefused(host);
    await tellNews(withLate(reportAddons(charts.value, asked, { refused, nowMs: host.clock.nowMs() })));
    for (const [name, chart] of charts.value) await mend(name, chart);
  };

  const pollMs = (): number => {
    const isWell = reports?.every((report) => report.state === "released" && report.problem === undefined) ?? true;
    return isWell && suspects.size === 0 ? POLL_MS : SOON_MS;
  };
  const loop = watcher(watch, { look, memory, pollMs, failure: "add-ons could not be watched" });
  return {
    ...loop,
    addons: () => reports,
    // What was wrong before an operation may be well after it.
    wake() {
      reports = reports?.map(withoutProblem);
      suspects = new Set();
      loop.wake();
    },
  };
}
