import { requestHardwareReport } from "../../hardware/request.ts";
import { formatErrorForResponse, jsonResponse, problem } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";

export const HARDWARE_ROUTES: readonly Route[] = [
  {
    id: "getHardware",
    method: "GET",
    path: "/v1/hardware",
    role: "readonly",
    summary: "Collect a report of the machine's hardware, with missing drivers and firmware",
    refuses: { 503: "collecting the report failed or timed out" },
    needsNoState: true,
    run: handleGetHardware,
  },
];

async function handleGetHardware({ services }: RouteContext): Promise<RouteResult<"getHardware">> {
  const report = await requestHardwareReport(services.host);
  return report.ok
    ? jsonResponse(200, report.value)
    : problem(503, formatErrorForResponse(report.error), { reason: report.error.code });
}
