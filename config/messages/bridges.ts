import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

/** Messages about invalid bridges in `links`. */
export const bridgeMessages = {
  membersMissing: (): ValidationProblem =>
    problem("missing", "a bridge needs at least one member", "e.g. members: [eno1]"),
  reservedName: (name: string): ValidationProblem =>
    problem("value", `${name} is the name of a CNI's bridge for pods`, "choose another name, e.g. br0"),
  memberKind: (member: string): ValidationProblem =>
    problem(
      "conflict",
      `${quoteUserText(member)} is a bridge, a VLAN on a bridge or a WireGuard interface, and cannot be a bridge member`,
      "use a physical interface, a bond, or a VLAN on one of those",
    ),
  memberTaken: (member: string, owner: string): ValidationProblem =>
    problem(
      "conflict",
      `${quoteUserText(member)} is already a member of ${owner}`,
      "list each interface once; to bridge a bond, use the bond's name as the member",
    ),
  memberSetting: (field: string, bridge: string): ValidationProblem =>
    problem("conflict", `a member of bridge ${bridge} cannot have ${field}`, `move ${field} to ${bridge}`),
  memberMtu: (mtu: number, member: string, memberMtu: number): ValidationProblem =>
    problem("conflict", `MTU ${mtu} exceeds the MTU of member ${member}, ${memberMtu}`, `raise the mtu of ${member}`),
  haMember: (member: string, bridge: string): ValidationProblem =>
    problem(
      "conflict",
      `${quoteUserText(member)} is a bridge member and cannot hold the virtual IP`,
      `use ${bridge} instead`,
    ),
};
