/** Messages about the `hub` block of a cluster file. */
import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

export const hubMessages = {
  notARange: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not an IPv4 range for a tunnel`,
      "use a private range with its prefix length, e.g. 10.200.7.0/24",
    ),
  overlap: (range: string, what: string): ValidationProblem =>
    problem(
      "conflict",
      `the tunnel range ${range} overlaps ${what}`,
      "choose a range that is used only inside the tunnel",
    ),
  outsideNetwork: (network: string): ValidationProblem =>
    problem(
      "conflict",
      `the tunnel to the hub has no address in ${network}`,
      "use a host address in hub.network, or remove the field to have one assigned",
    ),
  sharedField: (field: string, name: string, other: string): ValidationProblem =>
    problem(
      "conflict",
      `${name} and ${other} have the same ${field} in the tunnel to the hub`,
      `remove ${field} to have one generated, or set a different one in each machine's document`,
    ),
  carriesKubernetes: (name: string): ValidationProblem =>
    problem(
      "conflict",
      `${name} is the tunnel to the hub, so Kubernetes cannot run over it`,
      "give the interface for Kubernetes another name",
    ),
};
