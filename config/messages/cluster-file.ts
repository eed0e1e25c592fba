/** Messages about cluster files. */
import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

export const clusterFileMessages = {
  notADocument: (): ValidationProblem =>
    problem(
      "cluster-file",
      "this is a cluster file, but the command needs the document of one node",
      "run `cctl cluster apply -f FILE`, or write each node's document with `cctl cluster render -f FILE --out DIR`",
    ),
  notAClusterFile: (): ValidationProblem =>
    problem(
      "missing",
      "this is not a cluster file: it has no machines list",
      "`cctl cluster init` writes a cluster file to start from; send one node's document with `cctl apply NODE -f FILE`",
    ),
  documentsTooLarge: (): ValidationProblem =>
    problem(
      "value",
      "the shared blocks add up to more than 64 MiB or 1,000,000 values over all machines",
      "move large values to the machines that need them",
    ),
  noMachines: (): ValidationProblem =>
    problem(
      "missing",
      "the list of machines is empty",
      "add a machine: - { name: n1, role: single, address: 192.0.2.11 }",
    ),
  address: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid address`,
      'use host, host:port or "[IPv6]:port", with a port from 1 to 65535 and without a prefix length or https://',
    ),
  mistypedIp: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid IP address`,
      "write four numbers from 0 to 255 without leading zeros, e.g. 192.0.2.11",
    ),
  wrappedBlock: (): ValidationProblem =>
    problem(
      "unknown-key",
      "a block of a cluster file cannot have a corium key",
      "remove the corium: line, and write its fields directly in the block",
    ),
  indentedKey: (key: string): ValidationProblem =>
    problem(
      "unknown-key",
      `${key} is not a document field`,
      `${key} belongs at the top level of the cluster file: remove its indentation`,
    ),
  sharedMeshField: (field: string, name: string, other: string): ValidationProblem =>
    problem(
      "conflict",
      `${name} and ${other} have the same ${field} in the mesh`,
      `remove ${field} to have one generated, or set a different one in each machine's document`,
    ),
  ownUnicastPeer: (name: string): ValidationProblem =>
    problem(
      "conflict",
      `ha.unicastPeers of ${name} contains its own address`,
      "write unicastPeers: auto, which gives each controller the addresses of the others",
    ),
  mac: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is not a valid MAC address`, 'e.g. "52:54:00:00:00:11"'),
  groupMac: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is an all-zero, broadcast or multicast MAC address, which no interface has`,
      "use the MAC address of the interface that the machine boots from, or remove mac and set address",
    ),
  notAHostAddress: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is an unspecified, multicast or reserved address, which no machine has`,
      "use the machine's own address; if it is not known yet, remove address and set mac",
    ),
  sharedLinkAddress: (name: string, other: string): ValidationProblem =>
    problem(
      "conflict",
      `${name} and ${other} would both get this static address`,
      "move addresses to the link in each machine's document, or use dhcp4: true",
    ),
  apiDisabled: (): ValidationProblem =>
    problem(
      "value",
      "a machine whose API is disabled cannot be set up or managed from a cluster file",
      "remove enabled: false, or take the machine out of this file and give it a document of its own",
    ),
  rangeNotOnWorker: (field: string, controller: string, worker: string): ValidationProblem =>
    problem(
      "conflict",
      `${field} is set for ${controller}, but ${worker} would use the default to check its networks for overlaps`,
      "move it under all; for workers that already run with another range, set that range under workers",
    ),
  secondDocument: (): ValidationProblem =>
    problem(
      "not-yaml",
      "the file contains more than one YAML document",
      "a cluster file describes one cluster: remove the ---, and list every machine under machines",
    ),
  unreachable: (name: string): ValidationProblem =>
    problem("missing", `${name} has neither an address nor a MAC address`, "set address, mac or both"),
  duplicate: (what: string, text: string, firstLine: number): ValidationProblem =>
    problem(
      "conflict",
      `${what} ${quoteUserText(text)} is already used by the machine on line ${firstLine}`,
      `give each machine its own ${what}`,
    ),
  contradicts: (field: string, expected: string): ValidationProblem =>
    problem(
      "conflict",
      `${field} differs from the machine's ${expected}`,
      `remove ${field}; it is taken from the ${expected} in the machines list`,
    ),
  noController: (): ValidationProblem =>
    problem("missing", "the cluster has no controller", "give a machine the role controller or controller+worker"),
  singleWithOthers: (): ValidationProblem =>
    problem(
      "role",
      "a machine with role single cannot have other machines beside it",
      "use the role controller+worker; if the node is already in service with SQLite, also add `storage: { type: sqlite }` to the block controllers, and `cctl cluster apply` prints the steps that keep its data",
    ),
  evenControllers: (count: number): ValidationProblem =>
    problem(
      "even-controllers",
      `${count} controllers tolerate no more failures than ${count - 1}, because etcd needs a majority`,
      `use ${count - 1} or ${count + 1} controllers`,
    ),
  noEndpoint: (count: number): ValidationProblem =>
    problem(
      "missing",
      `${count} controllers need a shared cluster.endpoint`,
      "set all.cluster.endpoint to a load balancer's address, or to a virtual IP that you configure in controllers.ha",
    ),
  differs: (field: string, name: string, other: string, block: string): ValidationProblem =>
    problem(
      "conflict",
      `${field} differs between ${name} and ${other}, but applies to the whole cluster`,
      `set it once, under ${block}`,
    ),
  usuallySame: (field: string, name: string, other: string, block: string): ValidationProblem =>
    problem(
      "controllers-differ",
      `${field} differs between ${name} and ${other}`,
      `unless that is intended, set it once, under ${block}`,
    ),
  addressIsVip: (address: string): ValidationProblem =>
    problem(
      "conflict",
      `${address} is the virtual IP, which moves between the controllers`,
      "use the machine's own address here, and an unused address as ha.virtualIP",
    ),
  vipOffSubnet: (virtualIp: string, name: string, address: string): ValidationProblem =>
    problem(
      "off-subnet",
      `no controller's address is in the subnet of the virtual IP ${virtualIp}; ${name} has ${address}`,
      "use an unused address in the controllers' subnet; if the virtual IP is on another network of theirs, set ha.interface",
    ),
  meshNetwork: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is not an IPv4 range for a mesh`, "use a private range, e.g. 10.9.0.0/24"),
  meshTooSmall: (network: string, size: number, count: number): ValidationProblem =>
    problem(
      "value",
      `${network} has ${size} usable addresses, but the file has ${count} machines`,
      "use a larger range, with space for the machines that you will add",
    ),
  meshContains: (network: string, what: string): ValidationProblem =>
    problem("conflict", `the mesh range ${network} contains ${what}`, "choose a range that the site does not use"),
  outsideMesh: (network: string): ValidationProblem =>
    problem(
      "conflict",
      `the mesh interface has no address in the mesh range ${network}`,
      "use a host address in that range, or remove the field to have one assigned",
    ),
  membersNeedIp: (name: string): ValidationProblem =>
    problem(
      "value",
      `the firewall needs the IP address of ${name}, to let it in as a member`,
      "use that IP address as the machine's address, or set firewall.members under all to a range that contains it",
    ),
  autoPeersNeedIp: (name: string): ValidationProblem =>
    problem(
      "value",
      `ha.unicastPeers: auto needs the IP address of ${name}, in the same family as the virtual IP`,
      "use that IP address as the machine's address, or list each controller's peers in its document",
    ),
};

/** Hints that a cluster file adds to the findings of the schema. */
export const clusterFileHints = {
  oneAddress: 'write one address, and quote it if it has brackets, as in "[2001:db8::1]:7443"',
  hubPeerField: (key: string): string =>
    `set it in each machine's document: wireguard: [{ name: hub0, peers: [{ publicKey: HUB_KEY, ${key}: … }] }]`,
  belowAll: (key: string): string => `${key} is a document field: put it under all, controllers or workers`,
  belowDocument: (key: string): string => `${key} is a document field: put it under the machine's document key`,
};
