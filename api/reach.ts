/**
 * `api.listen` and `api.allowFrom`. Each request is judged by the rendered file as it is then, and the port is never opened
 * anew: so a change and its undo are in effect with the write, and there is no address that could fail to be bound.
 */
import type { Document } from "../config/document.ts";
import { contains, parseCidr, parseIp } from "../config/ip.ts";
import type { Files } from "../kit/ports.ts";
import { isSameAddress } from "../provision/addresses.ts";
import { linesOf, REACH_FILE } from "../provision/host-files.ts";
import { GREETING_PATH } from "../supervisor/restore/greeting.ts";
import type { Handle, Wire } from "./http-server.ts";
import { problem } from "./problem.ts";

/** An upgrade's trial asks there whether the daemon answers. */
const OWN = "127.0.0.1";

/** Without a range everybody is allowed. */
function isAllowed(ranges: readonly string[], address: string): boolean {
  const ip = parseIp(address.replace(/%.*/, ""));
  const has = (range: string): boolean => {
    const cidr = parseCidr(range);
    return ip !== undefined && cidr !== undefined && contains(cidr, ip);
  };
  return ranges.length === 0 || ranges.some(has);
}

const notInReach = (why: string): Response => problem(403, why, { reason: "not-in-reach" });

export interface ReachPorts {
  readonly files: Files;
  readonly ownAddresses: () => readonly string[];
  /** Somebody at the console has asked to be let in: the limits rest until they have let an operator in themselves. */
  readonly wasReKeyed: boolean;
}

/** For the port alone: the local socket is served whatever the document says. */
export function withinReach(handle: Handle, { files, ownAddresses, wasReKeyed }: ReachPorts): Handle {
  let isResting = wasReKeyed;
  return async (request, wire) => {
    const file = await files.readText(REACH_FILE);
    if (!file.ok && file.error.code !== "ENOENT") return problem(503, `${REACH_FILE} can't be read; try again`);
    const lines = linesOf(file.ok ? file.value : "").map((line) => line.split(" "));
    const valuesOf = (key: string): readonly string[] =>
      lines.flatMap(([name, value = ""]) => (name === key ? value : []));
    const listen = valuesOf("listen");
    const isListed = (address: string): boolean => listen.some((one) => isSameAddress(one, address));
    const isRightCaller = isAllowed(valuesOf("allowFrom"), wire.address);
    const isRightAddress = listen.length === 0 || (wire.calledAt !== undefined && isListed(wire.calledAt));
    if (isRightCaller && isRightAddress) {
      if (wire.caller.kind === "operator") isResting = false;
      return handle(request, { ...wire, isInReach: true });
    }
    // Other nodes prove who they are with keys of their own, and nobody knows the address of a restored controller beforehand.
    const isNode = wire.caller.kind === "sender" || new URL(request.url).pathname === GREETING_PATH;
    if (isNode || isResting || wire.address === OWN) return handle(request, wire);
    if (!isRightCaller) return notInReach(`api.allowFrom does not have ${wire.address}, which this call comes from`);
    // A node that has lost its addresses is not left without its API.
    if (!ownAddresses().some(isListed)) return handle(request, wire);
    return notInReach("api.listen does not have the address that was called; call the node at one that it has");
  };
}

/** Nothing takes a first boot back, so its document must let in whoever sends it. */
export function refuseLockOut(
  document: Document | undefined,
  { address }: Wire,
  cure = "add it",
): Response | undefined {
  if (address === "" || address === OWN || isAllowed(document?.api?.allowFrom ?? [], address)) return undefined;
  const error = `api.allowFrom does not have ${address}, which this call comes from, so the node would lock you out; ${cure}, and take it out with an apply once the node is in service`;
  return problem(409, error, { reason: "not-in-reach" });
}
