/** Puts the kept address on its link, and takes it off again. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { runCommand } from "../network/hooks.ts";
import { readNetwork } from "../network/read.ts";
import { formatCidr, type LeaseRecord } from "./model.ts";

/** Removes the address unless it has become a lease again. */
export async function removeKeptAddress(host: Host, record: LeaseRecord): Promise<Result<void, AppError>> {
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const link = network.value.links.find(({ addresses }) =>
    addresses.some((own) => formatCidr(own) === formatCidr(record) && !own.isDynamic),
  );
  if (link === undefined) return ok(undefined);
  return runCommand(host, ["ip", "address", "delete", formatCidr(record), "dev", link.name]);
}
