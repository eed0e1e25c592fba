import { formatOperationBusyMessage } from "../../../state/model.ts";
import type { ServiceAnswer, ServicesAnswer } from "../../../api/wire.ts";
import { FIREWALL_UNIT } from "../../../render/firewall/model.ts";
import { jsonResponse, problem, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";

interface KnownUnit {
  readonly unit: string;
  readonly isRestartable: boolean;
  /** If true, the unit is listed even when systemd does not know it. */
  readonly isAlwaysListed: boolean;
}

/**
 * The systemd units that the API exposes. The list is fixed, because the API is not a general remote control for
 * systemd.
 */
export const EXPOSED_SYSTEMD_UNITS: readonly KnownUnit[] = [
  { unit: "k0scontroller.service", isRestartable: true, isAlwaysListed: false },
  { unit: "k0sworker.service", isRestartable: true, isAlwaysListed: false },
  { unit: FIREWALL_UNIT, isRestartable: true, isAlwaysListed: false },
  { unit: "corium-apid.service", isRestartable: false, isAlwaysListed: true },
  { unit: "corium-bootstrap.service", isRestartable: false, isAlwaysListed: true },
  { unit: "systemd-networkd.service", isRestartable: false, isAlwaysListed: false },
  { unit: "systemd-resolved.service", isRestartable: false, isAlwaysListed: false },
  { unit: "systemd-timesyncd.service", isRestartable: false, isAlwaysListed: false },
];

/** Finds an exposed unit by name, with or without the `.service` suffix. */
export const findExposedUnit = (name: string): KnownUnit | undefined =>
  EXPOSED_SYSTEMD_UNITS.find(({ unit }) => unit === name || unit === `${name}.service`);

export const SERVICE_ROUTES: readonly Route[] = [
  {
    id: "listServices",
    method: "GET",
    path: "/v1/services",
    role: "readonly",
    summary: "List the node's main services",
    needsNoState: true,
    run: async ({ services }) => {
      const found = await Promise.all(EXPOSED_SYSTEMD_UNITS.map((known) => readService(services.host.systemd, known)));
      return jsonResponse(200, { services: found.filter((service) => service !== undefined) } satisfies ServicesAnswer);
    },
  },
  {
    id: "restartService",
    method: "POST",
    path: "/v1/services/:unit/restart",
    role: "operator",
    summary: "Restart a k0s service, or load the firewall rules again",
    refuses: { 404: "unit not found" },
    run: handleRestartService,
  },
];

async function readService(
  systemd: RouteContext["services"]["host"]["systemd"],
  known: KnownUnit,
): Promise<ServiceAnswer | undefined> {
  const status = await systemd.status(known.unit);
  if (!status.ok || (status.value.loadState === "not-found" && !known.isAlwaysListed)) return undefined;
  const { activeState, subState, restarts } = status.value;
  return { unit: known.unit, activeState, subState, restarts, isRestartable: known.isRestartable };
}

async function handleRestartService({ services, params }: RouteContext): Promise<RouteResult<"restartService">> {
  const name = params["unit"] ?? "";
  const known = findExposedUnit(name);
  if (known === undefined)
    return problem(404, `${name} is not one of this node's services`, { reason: "unknown-unit" });
  if (!known.isRestartable) {
    return problem(403, `${known.unit} cannot be restarted through the API; only k0s and the firewall can`, {
      reason: "not-restartable",
    });
  }
  const { systemd } = services.host;
  const status = await systemd.status(known.unit);
  if (!status.ok) return problem(503, formatErrorForResponse(status.error), { reason: "systemd" });
  if (status.value.loadState === "not-found") {
    return problem(404, `${known.unit} is not installed on this node`, { reason: "unknown-unit" });
  }
  const running = services.state.operations.running();
  if (running !== undefined) {
    return problem(409, formatOperationBusyMessage(running), {
      reason: "busy",
      operation: running.id,
    });
  }
  const restarted = await systemd.restart(known.unit);
  if (!restarted.ok) return problem(503, formatErrorForResponse(restarted.error), { reason: "systemd" });
  const service = await readService(systemd, known);
  return jsonResponse(200, service ?? {});
}
