/** The units of a node as they are typed, and which one was probably meant. */
import { nearest } from "../../config/names.ts";
import type { ServiceAnswer, ServicesAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { Client } from "./client.ts";

export const K0S_UNITS = ["k0scontroller", "k0sworker"];
/** What `cctl logs` takes on every node, beside those of k0s. */
export const OTHER_LOGS = ["corium-apid", "corium-bootstrap", "kernel", "boot"];

const short = (unit: string): string => unit.replace(/\.service$/, "");

async function servicesOf(client: Client): Promise<Result<readonly ServiceAnswer[], AppError>> {
  const answer = await client.get("/v1/services");
  return answer.ok ? ok((answer.value.json as ServicesAnswer).services) : answer;
}

/** What the node would answer to a restart of it, with the same exit status. */
export async function checkRestartable(client: Client, unit: string): Promise<Result<void, AppError>> {
  const services = await servicesOf(client);
  if (!services.ok) return services;
  const found = services.value.find((each) => short(each.unit) === short(unit));
  if (found?.isRestartable === true) return ok(undefined);
  const hint = restartHint(client, unit, services.value);
  return found === undefined
    ? fail("unknown-unit", `${client.label} has no service ${unit}`, { hint })
    : fail("not-authorised", `${unit} can't be restarted on ${client.label}; only k0s can`, { hint });
}

function restartHint({ name }: Client, unit: string, services: readonly ServiceAnswer[]): string {
  const possible = services.filter(({ isRestartable }) => isRestartable).map((each) => short(each.unit));
  const near = nearest(short(unit), possible);
  if (near !== undefined) return `did you mean ${near}?`;
  const [own] = possible;
  return own === undefined
    ? `cctl services ${name} says which can be restarted`
    : `its k0s: cctl restart ${name} ${own}`;
}

/** Adds the journal that was probably meant to the node's refusal of this one. */
export async function withNearLog(client: Client, unit: string, error: AppError): Promise<AppError> {
  const services = await servicesOf(client);
  const own = services.ok ? services.value.map((each) => short(each.unit)) : [];
  const near = nearest(short(unit), [...own, ...OTHER_LOGS]);
  return near === undefined || near === short(unit) ? error : { ...error, hint: `did you mean ${near}?` };
}
