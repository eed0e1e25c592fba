import { problem, type ValidationProblem } from "./codes.ts";

/** Messages about the `hub` block of a WireGuard interface. */
export const wireguardHubMessages = {
  hubWithNodeAddress: (): ValidationProblem =>
    problem(
      "value",
      "a hub blocks the connections that its peers start, so Kubernetes cannot run over this interface",
      "give the hub its own interface, without nodeAddress",
    ),
  hubWithoutSites: (): ValidationProblem =>
    problem(
      "no-effect",
      "every peer is an operator, so all of them can reach each other",
      "list only the operators' addresses, and give the sites addresses outside these ranges",
    ),
};
