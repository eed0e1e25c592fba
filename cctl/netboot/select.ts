/** Selects the network interface that `--interface` names, or explains why machines cannot boot from it. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { NetbootInterface } from "./model.ts";

interface InterfaceAddress {
  readonly family: string;
  readonly address: string;
  readonly netmask: string;
  readonly mac: string;
}

/** The loopback interface and tunnels, such as that of a VPN, report this MAC address. */
const NO_MAC = "00:00:00:00:00:00";

/** `connected` has the addresses of the interfaces that have a link. `existing` also names the others. */
export function selectNetbootInterface(
  name: string,
  connected: Readonly<Record<string, readonly InterfaceAddress[] | undefined>>,
  existing: readonly string[],
): Result<NetbootInterface, AppError> {
  const candidates = Object.entries(connected).flatMap(([each, addresses = []]) => {
    const first = addresses.find(({ family }) => family === "IPv4");
    return first === undefined ? [] : { ...first, name: each, problem: findProblem(each, first) };
  });
  const found = candidates.find((each) => each.name === name);
  if (found !== undefined && found.problem === undefined)
    return ok({ name, address: found.address, netmask: found.netmask });
  const absence = existing.includes(name) ? "is not connected to a network or has no IPv4 address" : "does not exist";
  const choices = candidates.flatMap((each) => (each.problem === undefined ? `${each.name} (${each.address})` : []));
  return fail("usage", `network interface ${name} ${found?.problem ?? absence}`, {
    hint:
      choices.length === 0
        ? "connect this computer to the machines' network"
        : `pass the interface on the machines' network to --interface: ${choices.join(", ")}`,
  });
}

function findProblem(name: string, { mac }: InterfaceAddress): string | undefined {
  // The kernel lists neighbors under the interface's name, so no machine would be recognized under a label.
  if (name.includes(":")) return "is only the label of an address";
  if (/[,*"]/.test(name)) return "has a name that dnsmasq would misread";
  return mac === NO_MAC ? "is not an Ethernet interface, so it receives no network boot requests" : undefined;
}
