/** Helm releases as k0s's Chart objects tell of them: read, and waited for after a change and before a restart. */
import { parse } from "yaml";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { callK0s } from "../call.ts";
import { askAs } from "../membership/ask.ts";
import { ADMIN_KUBECONFIG, K0S_CONFIG } from "../paths.ts";
import { failureOf, service, waitFor, type Waiting } from "../service/control.ts";
import { freeHeldUp, letGo, readPending } from "./mend.ts";
import { type ChartState, chartRef, isStuckLeaving, parseCharts } from "./parse.ts";
import { isHeldUp, isOf } from "./pending.ts";
import { type AskedChart, askedCharts, chartProgress } from "./progress.ts";
import { refusedCharts, type RefusedCharts, tellRefused } from "./refused.ts";

/** Helm's own timeout is ten minutes; it may have to try twice. */
export const CHARTS_TIMEOUT_MS = 12 * 60_000;
/** A repository may be out of reach for a moment, and k0s tries again by itself. */
const CHART_ERROR_MS = 60_000;
/** Between two looks at what hinders a release. */
const HELP_MS = 10_000;
/** k0s says what it refuses once a minute, among the lines of all its parts. */
const JOURNAL_LINES = 1_000;
/** An upgrade that is not over by then may be one that never will be. */
const BUSY_LIMIT_MS = 2 * 60_000;

/** Every chart by name; empty while the API does not know of charts yet. */
export async function readCharts(host: Host): Promise<Result<ReadonlyMap<string, ChartState>, AppError>> {
  const { resource, namespace } = chartRef("");
  const result = await callK0s(host, ["kubectl", "get", resource, "-n", namespace, "-o", "json"]);
  if (result.exitCode !== 0) return fail("charts", `k0s kubectl get charts: ${failureOf(result)}`);
  const charts = parseCharts(result.stdout);
  return charts === undefined ? fail("charts", "k0s kubectl get charts printed something else") : ok(charts);
}

/** Like `readCharts`, for a watch: one HTTPS request costs far less than starting kubectl, which runs only if that fails. */
export async function pollCharts(host: Host): ReturnType<typeof readCharts> {
  const path = `/apis/helm.k0sproject.io/v1beta1/namespaces/${chartRef("").namespace}/charts`;
  const response = await askAs(host, ADMIN_KUBECONFIG, path, { timeoutMs: 10_000, maxBytes: 8 * 1024 * 1024 });
  const isListed = response?.ok === true && response.value.status === 200;
  const charts = isListed ? parseCharts(new TextDecoder().decode(response.value.body)) : undefined;
  return charts === undefined ? readCharts(host) : ok(charts);
}

/** What keeps k0s from touching any add-on at all. */
export async function readRefused(host: Host): Promise<RefusedCharts | undefined> {
  const journal = await host.systemd.journalTail(service("k0scontroller"), JOURNAL_LINES);
  return journal.ok ? refusedCharts(journal.value) : undefined;
}

/** By name, as the configuration in place asks for them. */
export async function readAsked(host: Host): Promise<ReadonlyMap<string, AskedChart>> {
  const text = await host.files.readText(K0S_CONFIG);
  if (!text.ok) return new Map();
  try {
    return askedCharts(parse(text.value, { uniqueKeys: false }));
  } catch {
    return new Map();
  }
}

interface WantedCharts {
  readonly names: readonly string[];
  readonly before: ReadonlyMap<string, ChartState>;
}

/** Waits until helm is through with each of them; the first that keeps failing is the error, in helm's words. */
export async function waitForCharts(context: Waiting, wanted: WantedCharts): Promise<Result<void, AppError>> {
  const { host } = context;
  const judge = chartJudge(host, wanted.before, await readAsked(host));
  let helpedAtMs = Number.NEGATIVE_INFINITY;
  return waitFor(context, {
    what: `helm to release ${wanted.names.join(", ")}`,
    timeoutMs: CHARTS_TIMEOUT_MS,
    probe: async () => {
      const nowMs = host.clock.monotonicMs();
      const isHelping = nowMs - helpedAtMs >= HELP_MS;
      if (isHelping) {
        helpedAtMs = nowMs;
        const refused = await readRefused(host);
        if (refused !== undefined) return fail("chart-failed", tellRefused(refused), { hint: CORRECT_IT });
      }
      const charts = await readCharts(host);
      if (!charts.ok) return ok(charts.error.message);
      const open: string[] = [];
      for (const name of wanted.names) {
        const judged = await judge(name, charts.value.get(name), isHelping);
        if (!judged.ok) return judged;
        if (judged.value !== undefined) open.push(judged.value);
      }
      return ok(open.length === 0 ? undefined : open.join(", "));
    },
  });
}

/** For each look at a chart: why it is not released yet; undefined when it is. */
function chartJudge(host: Host, before: WantedCharts["before"], asked: ReadonlyMap<string, AskedChart>) {
  const failingSince = new Map<string, number>();
  return async (
    name: string,
    now: ChartState | undefined,
    isHelping: boolean,
  ): Promise<Result<string | undefined, AppError>> => {
    const progress = chartProgress(before.get(name), now, asked.get(name));
    const isHindered = now !== undefined && isHeldUp(now);
    if (progress.is !== "failing" || isHindered) failingSince.delete(name);
    if (progress.is === "released") return ok(undefined);
    if (isHindered) {
      if (isHelping) await freeHeldUp(host, name, now);
      return ok(`${name} waits for an earlier upgrade of it, which is cleared away if it was cut off`);
    }
    if (progress.is !== "failing") return ok(`${name} is pending`);
    const nowMs = host.clock.monotonicMs();
    const since = failingSince.get(name) ?? nowMs;
    failingSince.set(name, since);
    if (nowMs - since < CHART_ERROR_MS) return ok(`${name} fails (${progress.error})`);
    return fail("chart-failed", `chart ${name} fails: ${progress.error}`, { hint: CORRECT_IT });
  };
}

const CORRECT_IT = "the document is applied and nothing was undone; correct the add-on and apply again";

/**
 * Before a restart of k0s: it would cut off what helm is at, which holds up every later upgrade; and what is still leaving then
 * is not made anew when k0s starts. Two minutes at most.
 */
export async function waitForHelm(context: Waiting): Promise<void> {
  const { host } = context;
  let busy: readonly string[] = [];
  const helped = new Set<string>();
  const waited = await waitFor(context, {
    what: "helm before k0s restarts, two minutes at most",
    timeoutMs: BUSY_LIMIT_MS,
    probe: async () => {
      busy = [];
      const charts = await readCharts(host);
      if (!charts.ok || charts.value.size === 0) return ok(undefined);
      const pending = await readPending(host);
      const records = pending.ok ? pending.value : [];
      for (const [name, state] of charts.value) {
        if (!isStuckLeaving(state) || helped.has(name)) continue;
        helped.add(name);
        await letGo(host, name, state);
      }
      busy = [...charts.value].flatMap(([name, state]) => {
        if (state.leavingSinceMs !== undefined) return [`uninstalls ${name}`];
        return !isHeldUp(state) && records.some((record) => isOf(record, state)) ? [`upgrades ${name}`] : [];
      });
      return ok(busy.length === 0 ? undefined : `it ${busy.join(", ")}`);
    },
  });
  if (!waited.ok) context.report(`helm still ${busy.join(", ")}; k0s restarts all the same`);
}
