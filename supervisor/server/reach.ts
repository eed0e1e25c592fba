/**
 * `api.listen` and `api.allowFrom`. Each request is judged by the rendered file as it is then, and the port is never opened
 * anew: so a change and its undo are in effect with the write, and there is no address that could fail to be bound.
 */
import type { Document } from "../../config/document.ts";
import { contains, parseCidr, parseIp } from "../../config/ip.ts";
import { forNow, last } from "../../lib/core/last.ts";
import { isSameAddress } from "../../provision/machine/addresses.ts";
import { linesOf, REACH_FILE } from "../../provision/parts/host-files.ts";
import { GREETING_PATH } from "../restore/greeting.ts";
import type { Handle, Wire } from "./http-server.ts";
import { problem, type Problem } from "./problem.ts";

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

const notInReach = (why: string): Problem => problem(403, why, { reason: "not-in-reach" });

export interface ReachPorts {
  /** The file as it is now: empty where there is none, undefined where it can't be read. */
  readonly readNow: (path: string) => string | undefined;
  readonly ownAddresses: () => readonly string[];
  /** Somebody at the console has asked to be let in: the limits rest until they have let an operator in themselves. */
  readonly wasReKeyed: boolean;
}

function rulesIn(text: string) {
  const lines = linesOf(text).map((line) => line.split(" "));
  const valuesOf = (key: string): readonly string[] =>
    lines.flatMap(([name, value = ""]) => (name === key ? value : []));
  const [listen, allowFrom] = [valuesOf("listen"), valuesOf("allowFrom")];
  const isListed = (address: string): boolean => listen.some((one) => isSameAddress(one, address));
  // Reading addresses costs more than the rest of a request.
  const judged = last<Readonly<Record<"isRightCaller" | "isRightAddress", boolean>>>();
  return {
    isListed,
    judge: ({ address, calledAt }: Wire) =>
      judged(`${address} ${calledAt ?? ""}`, () => ({
        isRightCaller: isAllowed(allowFrom, address),
        isRightAddress: listen.length === 0 || (calledAt !== undefined && isListed(calledAt)),
      })),
  };
}

/** For the port alone: the local socket is served whatever the document says. */
export function withinReach(handle: Handle, { readNow, ownAddresses, wasReKeyed }: ReachPorts): Handle {
  let isResting = wasReKeyed;
  const lastRules = last<ReturnType<typeof rulesIn>>();
  const readRules = forNow(() => readNow(REACH_FILE));
  return (asked, wire) => {
    const text = readRules();
    if (text === undefined) return problem(503, `${REACH_FILE} can't be read; try again`);
    const { isListed, judge } = lastRules(text, () => rulesIn(text));
    const { isRightCaller, isRightAddress } = judge(wire);
    if (isRightCaller && isRightAddress) {
      if (wire.caller.kind === "operator") isResting = false;
      return handle(asked, { ...wire, isInReach: true });
    }
    // Other nodes prove who they are with keys of their own, and nobody knows the address of a restored controller beforehand.
    const isNode = wire.caller.kind === "sender" || asked.path === GREETING_PATH;
    if (isNode || isResting || wire.address === OWN) return handle(asked, wire);
    if (!isRightCaller) return notInReach(`api.allowFrom does not have ${wire.address}, which this call comes from`);
    // A node that has lost its addresses is not left without its API.
    if (!ownAddresses().some(isListed)) return handle(asked, wire);
    return notInReach("api.listen does not have the address that was called; call the node at one that it has");
  };
}

/** Nothing takes a first boot back, so its document must let in whoever sends it. */
export function refuseLockOut(document: Document | undefined, { address }: Wire, cure = "add it"): Problem | undefined {
  if (address === "" || address === OWN || isAllowed(document?.api?.allowFrom ?? [], address)) return undefined;
  const error = `api.allowFrom does not have ${address}, which this call comes from, so the node would lock you out; ${cure}, and take it out with an apply once the node is in service`;
  return problem(409, error, { reason: "not-in-reach" });
}
