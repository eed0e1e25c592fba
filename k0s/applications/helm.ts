/** Keeps Helm and its hooks away from data that is being restored. Releases are given as `NAMESPACE/NAME`. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { createRepositoryErrorFilter, decodeHelmRelease } from "../charts/deployed.ts";
import { isHelmOperationAbandoned } from "../charts/pending.ts";
import { pollChartStates, readConfiguredCharts } from "../charts/query.ts";
import { readPendingHelmOperations } from "../charts/repair.ts";
import { buildAddonReports } from "../charts/report.ts";
import { listAt, textAt } from "../workload/fields.ts";
import { listAllPages } from "../workload/snapshot.ts";
import { formatObjectName, type Workload } from "./model.ts";

const WAIT_HINT = "wait until `cctl status NODE` shows the add-on as released, or its upgrade as not retried";

/** Fails if Helm is changing one of the releases, or if k0s will make it try again. */
export async function checkHelmIdle(host: Host, releases: ReadonlySet<string>): Promise<Result<void, AppError>> {
  if (releases.size === 0) return ok(undefined);
  const read = await pollChartStates(host);
  if (!read.ok) return read;
  const pending = await readPendingHelmOperations(host);
  if (!pending.ok) return pending;
  const charts = await createRepositoryErrorFilter(host)(read.value);
  const nowMs = host.clock.nowMs();
  const running = pending.value.find(
    (each) =>
      releases.has(`${each.namespace}/${each.release}`) &&
      !isHelmOperationAbandoned(each, charts.get(each.release) ?? {}, { nowMs }),
  );
  if (running !== undefined)
    return fail("addon-busy", `helm is changing ${running.release}, and could start its pods or run its hooks`, {
      hint: WAIT_HINT,
    });
  const reports = buildAddonReports(charts, await readConfiguredCharts(host), { refused: undefined, nowMs });
  const unsettled = reports.find(({ name, state, paused }) => {
    const release = charts.get(name)?.released ?? charts.get(name)?.wanted;
    return release !== undefined && releases.has(formatObjectName(release)) && state !== "released" && paused !== true;
  });
  if (unsettled === undefined) return ok(undefined);
  const { name, state } = unsettled;
  return fail("addon-busy", `add-on ${name} is ${state}, so helm could start its pods or run its hooks at any time`, {
    hint: `${WAIT_HINT}; if it keeps failing, first apply settings that work`,
  });
}

const listHookNames = (secret: unknown): readonly string[] =>
  listAt(decodeHelmRelease(secret), "hooks").flatMap((hook) => textAt(hook, "name") ?? []);

/** Finds the hook Jobs that have outlived Helm's timeout. Only Helm's records say which release a hook belongs to. */
export async function findUnfinishedHooks(
  host: Host,
  releases: ReadonlySet<string>,
  workloads: readonly Workload[],
): Promise<Result<readonly Workload[], AppError>> {
  const found: Workload[] = [];
  for (const release of releases) {
    const [namespace, name] = release.split("/");
    const jobs = workloads.filter((each) => each.isHelmHook && !each.isFinished && each.namespace === namespace);
    if (jobs.length === 0) continue;
    const labelSelector = `owner=helm,name=${name}`;
    const hooks = await listAllPages(host, `/api/v1/namespaces/${namespace}/secrets`, listHookNames, { labelSelector });
    if (!hooks.ok) return hooks;
    found.push(...jobs.filter((job) => hooks.value.flat().includes(job.name)));
  }
  return ok(found);
}
