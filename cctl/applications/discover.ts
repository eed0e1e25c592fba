/** Gathers what the cluster knows about the applications that an apply changes, and plans what happens to their data. */
import type { ApplicationRecord } from "../../api/application-changes.ts";
import type { ApplicationAnswer } from "../../api/applications.ts";
import type { ApplyAnswer } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { ok } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient, ApiResponse } from "../client/client.ts";
import type { Known, LiveNode } from "../engine/model.ts";
import { callAnyController } from "../engine/quorum.ts";
import { type ApplicationFacts, type ApplicationPlan, type ApplicationRequest, isUnfinished } from "./model.ts";
import { planApplications } from "./plan.ts";
import { type CopyOptions, listChangedApplications, selectCopies, selectSettings } from "./select.ts";

export interface ApplicationSearch extends CopyOptions, Pick<ApplicationRequest, "rollBack"> {
  readonly controllers: readonly LiveNode[];
  /** A controller's document, before and after the apply. */
  readonly current: Document;
  readonly next: Document;
  readonly answers: readonly Pick<ApplyAnswer, "fields">[];
  /** Returns the machine in service that has this Kubernetes Node. */
  readonly findMachine: (node: string) => Promise<LiveNode | undefined> | LiveNode | undefined;
}

export async function discoverApplications(
  context: CctlContext,
  { controllers, current, next, answers, findMachine, ...request }: ApplicationSearch,
): Promise<readonly ApplicationPlan[]> {
  if (current.volumes === undefined && request.rollBack.size === 0) return [];
  async function query<T>(get: (client: NodeClient) => Promise<Known<ApiResponse<T>>>): Promise<Known<T>> {
    const response = await callAnyController({ context, controllers }, get);
    return response.ok ? ok(response.value.json) : response;
  }
  const listed = await query((client) => client.get("/v1/application-changes"));
  const records: Known<readonly ApplicationRecord[]> = listed.ok ? ok(listed.value.applications) : listed;
  const changedOrNew = listChangedApplications(answers);
  const changed = changedOrNew.filter((name) => selectSettings(current, name) !== undefined);
  const unfinished = records.ok ? records.value.filter(({ changes }) => changes.some(isUnfinished)) : [];
  const applications: ApplicationFacts[] = [];
  for (const name of new Set([...request.rollBack, ...changed, ...unfinished.map((record) => record.name)])) {
    const found: Known<ApplicationAnswer> = await query((client) =>
      client.get(`/v1/applications/${encodeURIComponent(name)}`),
    );
    const [from, to] = [selectSettings(current, name), selectSettings(next, name)];
    applications.push({ name, from, to, isChanging: changed.includes(name), found });
  }
  const recorded = (records.ok ? records.value : [])
    .filter(({ name }) => request.rollBack.has(name))
    .flatMap(({ changes }) => changes.flatMap(({ copies, rollback }) => [...copies, ...(rollback?.copies ?? [])]));
  const volumes = [...applications.flatMap(({ found }) => (found.ok ? found.value.volumes : [])), ...recorded];
  const machines = new Map<string, LiveNode>();
  for (const node of new Set(volumes.map((volume) => volume.node))) {
    const machine = await findMachine(node);
    if (machine !== undefined) machines.set(node, machine);
  }
  const mayRunHooks = next.addons.some(({ name }) => changedOrNew.includes(name) || request.rollBack.has(name));
  const copies = selectCopies(request, [...machines.values()]);
  const plans = planApplications(
    { request: { copies, rollBack: request.rollBack }, applications, records, machines },
    context.clock.nowMs(),
  );
  return plans.map((plan) => ({ ...plan, mayRunHooks }));
}
