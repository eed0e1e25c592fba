import { k0sUnitFilePath } from "../../../k0s/paths.ts";
import { isSqliteError } from "../../../state/sqlite.ts";
import { HARDWARE_REPORT_TIMEOUT_MS, requestHardwareReport } from "../../hardware/request.ts";
import { buildSupportArchive } from "../../support/archive.ts";
import type { SupportArchivePart } from "../../support/model.ts";
import { listMachineSupportParts, listDatabaseSupportParts, listConfigFileSupportParts } from "../../support/parts.ts";
import { fileResponse, problem, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import type { ApiServices } from "../services.ts";

export const SUPPORT_ARCHIVE_ROUTES: readonly Route[] = [
  {
    id: "getSupport",
    method: "GET",
    path: "/v1/support",
    role: "admin",
    summary:
      "Download a support archive (tar.zst) of status, records, journals, rendered files and tool output, without secrets",
    refuses: { 409: "another support archive is being created" },
    needsNoState: true,
    run: handleGetSupport,
  },
];

const archivesInProgress = new WeakSet<ApiServices>();

async function handleGetSupport({ services, requester }: RouteContext): Promise<RouteResult<"getSupport">> {
  if (archivesInProgress.has(services)) {
    return problem(409, "another support archive is being created; try again in two minutes", { reason: "busy" });
  }
  archivesInProgress.add(services);
  try {
    const { host, state } = services;
    ignoreDatabaseErrors(() =>
      state.audit.add({ atMs: host.clock.nowMs(), requester, route: "GET /v1/support", status: 200, outcome: "done" }),
    );
    return fileResponse(await buildSupportArchive(services, await listSupportParts(services)));
  } finally {
    archivesInProgress.delete(services);
  }
}

/**
 * Database errors must not fail the request, because a full or failing state disk is a common reason to request the
 * archive.
 */
function ignoreDatabaseErrors<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch (thrown) {
    if (isSqliteError(thrown)) return undefined;
    throw thrown;
  }
}

const failingPart = (name: string, reason: string): SupportArchivePart => ({
  name,
  read: () => Promise.reject(new Error(reason)),
});

async function listSupportParts(services: ApiServices): Promise<readonly SupportArchivePart[]> {
  const { status, stateProblem, host } = services;
  const disks: SupportArchivePart["read"] = async () => {
    const found = await status.disks();
    if (!found.ok) throw new Error(formatErrorForResponse(found.error));
    return { json: found.value };
  };
  const hardware: SupportArchivePart["read"] = async () => {
    const report = await requestHardwareReport(host);
    if (!report.ok) throw new Error(formatErrorForResponse(report.error));
    return { json: report.value, note: report.value.problems.join("; ") || undefined };
  };
  // The substitute for an unopenable database lacks its history, so report the error instead of incomplete records.
  const records = listDatabaseSupportParts(services).map((part) =>
    stateProblem !== undefined && part.name.endsWith(".json")
      ? failingPart(part.name, formatErrorForResponse(stateProblem))
      : part,
  );
  const rendered =
    stateProblem === undefined ? ignoreDatabaseErrors(() => listConfigFileSupportParts(services)) : undefined;
  const unit = await host.files.stat(k0sUnitFilePath("k0scontroller"));
  return [
    { name: "status.json", read: async () => ({ json: await status.node() }) },
    ...records,
    ...(rendered ?? [failingPart("files", "failed to read the list of rendered files from the state database")]),
    ...listMachineSupportParts(services, unit.ok && unit.value !== null),
    { name: "config-status.json", read: async () => ({ json: await status.config() }) },
    { name: "disks.json", read: disks },
    { name: "hardware.json", read: hardware, timeoutMs: HARDWARE_REPORT_TIMEOUT_MS },
  ];
}
