/** Messages about a node's address for Kubernetes, and about addresses that several machines share. */
import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

const describeSharing = (address: string, name: string, owner: string): string =>
  `${name} gets the address ${address}, which ${owner} also has`;

export const addressMessages = {
  invalid: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not an IP address or subnet that a node can use for Kubernetes`,
      "e.g. 192.0.2.11 or 192.0.2.0/24; interface names, host names, and loopback or link-local addresses do not work",
    ),
  hostBits: (address: string, subnet: string): ValidationProblem =>
    problem(
      "value",
      "an address must not have a prefix length here",
      `write ${address} for this address, or ${subnet} for any address in its subnet`,
    ),
  noIpv4: (): ValidationProblem =>
    problem(
      "value",
      "the list has no IPv4 entry, but the cluster's primary IP family is IPv4",
      "add an IPv4 address or subnet",
    ),
  noDualStack: (): ValidationProblem =>
    problem(
      "no-effect",
      "an IPv6 entry is used only with dual stack",
      "remove it, or enable spec.network.dualStack in k0s.patch",
    ),
  inClusterRange: (entry: string, name: string, range: string): ValidationProblem =>
    problem(
      "conflict",
      `the node's address ${entry} is inside ${name} ${range}`,
      "use an address outside that range; only a new cluster can take another range",
    ),
  withOverlay: (): ValidationProblem =>
    problem(
      "conflict",
      "the node already takes its address from a mesh or an overlay with nodeAddress",
      "remove node.addresses",
    ),
  overruled: (setting: string): ValidationProblem =>
    problem("overruled", `k0s.patch sets ${setting}, which overrides this address there`, "remove it from the patch"),
  shared: (address: string, name: string, owner: string): ValidationProblem =>
    problem("conflict", describeSharing(address, name, owner), "give each machine its own address, in its document"),
  possiblyShared: (address: string, name: string, owner: string): ValidationProblem =>
    problem(
      "shared-address",
      describeSharing(address, name, owner),
      "unless they use it on separate networks, give each machine its own address, in its document",
    ),
  sharedNodeAddress: (address: string, name: string, owner: string): ValidationProblem =>
    problem(
      "conflict",
      describeSharing(address, name, owner),
      "write the subnet instead, from which each machine takes its own address",
    ),
  sharedInPatch: (address: string, name: string, owner: string): ValidationProblem =>
    problem(
      "conflict",
      `each controller needs its own address, but ${describeSharing(address, name, owner)}`,
      "remove it; to choose a network, put its subnet in node.addresses under all, and for a load balancer, set cluster.endpoint",
    ),
};
