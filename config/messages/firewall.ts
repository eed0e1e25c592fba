import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

/** Messages about an invalid `firewall` block. */
export const firewallMessages = {
  port: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid port or port range`,
      "use a number from 1 to 65535, or a range such as 8000-8099; for UDP, add protocol: udp",
    ),
  source: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid source`,
      "use members, operators, an IP address or a range; omit from to allow anyone",
    ),
  noOperators: (): ValidationProblem =>
    problem(
      "value",
      "an empty list of operators would lock you out",
      "add the address or range of your own computer, e.g. 198.51.100.0/24",
    ),
  noHost: (source: string): ValidationProblem =>
    problem(
      "no-effect",
      `no other computer connects from ${source}`,
      "use the address or range of your own computer, or 0.0.0.0/0 to allow anyone",
    ),
  nodePort: (): ValidationProblem =>
    problem(
      "no-effect",
      "the firewall does not filter NodePorts, so anyone can reach a Service on this port",
      "restrict the Service with a NetworkPolicy or kube-proxy's nodePortAddresses",
    ),
  noSources: (): ValidationProblem =>
    problem("value", "an empty list allows nobody", "add at least one source, or omit from to allow anyone"),
  noMembers: (): ValidationProblem =>
    problem(
      "missing",
      "this node joins a cluster, but its firewall would block the other nodes",
      "list their addresses or their subnet in firewall.members, e.g. [192.0.2.0/24]",
    ),
};
