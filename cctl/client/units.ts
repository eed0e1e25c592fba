/** Checks systemd unit names typed on the command line, and suggests the intended one after a typo. */
import { nearest } from "../../config/names.ts";
import type { ServiceAnswer, ServicesAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { Client } from "./client.ts";

export const K0S_UNITS = ["k0scontroller", "k0sworker"];
/** The log sources that `cctl logs` accepts on every node, besides the k0s units. */
export const OTHER_LOGS = ["corium-apid", "corium-bootstrap", "kernel", "boot"];

const withoutServiceSuffix = (unit: string): string => unit.replace(/\.service$/, "");

async function fetchServices(client: Client): Promise<Result<readonly ServiceAnswer[], AppError>> {
  const response = await client.get("/v1/services");
  return response.ok ? ok((response.value.json as ServicesAnswer).services) : response;
}

/** Fails if the node would refuse to restart the unit, with the same exit status that the refusal would cause. */
export async function checkRestartable(client: Client, unit: string): Promise<Result<void, AppError>> {
  const services = await fetchServices(client);
  if (!services.ok) return services;
  const found = services.value.find((each) => withoutServiceSuffix(each.unit) === withoutServiceSuffix(unit));
  if (found?.isRestartable === true) return ok(undefined);
  const hint = restartHint(client, unit, services.value);
  return found === undefined
    ? fail("unknown-unit", `${client.label} has no service ${unit}`, { hint })
    : fail("not-authorised", `${unit} can't be restarted on ${client.label}; only k0s can`, { hint });
}

function restartHint({ name }: Client, unit: string, services: readonly ServiceAnswer[]): string {
  const restartable = services
    .filter(({ isRestartable }) => isRestartable)
    .map((each) => withoutServiceSuffix(each.unit));
  const near = nearest(withoutServiceSuffix(unit), restartable);
  if (near !== undefined) return `did you mean ${near}?`;
  const [own] = restartable;
  return own === undefined
    ? `cctl services ${name} says which can be restarted`
    : `its k0s: cctl restart ${name} ${own}`;
}

/** Adds a "did you mean" hint to a node's error about an unknown log unit. */
export async function withNearLog(client: Client, unit: string, error: AppError): Promise<AppError> {
  const services = await fetchServices(client);
  const own = services.ok ? services.value.map((each) => withoutServiceSuffix(each.unit)) : [];
  const near = nearest(withoutServiceSuffix(unit), [...own, ...OTHER_LOGS]);
  return near === undefined || near === withoutServiceSuffix(unit)
    ? error
    : { ...error, hint: `did you mean ${near}?` };
}
