import { problem, quote, type Problem } from "./codes.ts";

/** Messages about invalid host settings: kernel modules, the kubelet, logs and SSH keys. */
export const hostSays = {
  moduleName: (text: string): Problem =>
    problem(
      "value",
      `${quote(text)} is no name of a kernel module`,
      "as `lsmod` shows it, without .ko and without parameters: ip_vs",
    ),
  moduleLoaded: (name: string): Problem =>
    problem("no-effect", `${quote(name)} is loaded on every node, for k0s`, "leave it out"),
  size: (text: string, range: string): Problem =>
    problem("value", `${quote(text)} is no size from ${range}`, "a whole number with Mi or Gi: 512Mi"),
  cpu: (text: string): Problem =>
    problem(
      "value",
      `${quote(text)} is no amount of processors`,
      "a number such as 2 or 0.5, or thousandths of one: 500m",
    ),
  percent: (text: string): Problem =>
    problem("value", `${quote(text)} is no share from 1% to 50%`, "a whole number with a per cent sign: 10%"),
  noKubelet: (): Problem =>
    problem("no-effect", "a controller runs no kubelet", "put it into the documents of the nodes that run pods"),
  profileOverruled: (key: string, field: string): Problem =>
    problem(
      "overruled",
      `on this node ${field} decides, and ${key} of the default worker profile does nothing`,
      "take one of the two out, unless the profile is meant for other nodes",
    ),
  collector: (): Problem =>
    problem(
      "value",
      "this is no address of a collector of journals",
      "https:// or http://, a host, a port and a plain path; no user, password or query, and no /upload at its end",
    ),
  sshKey: (): Problem =>
    problem(
      "value",
      "this is no public SSH key, or a part of it is missing",
      "the one line of a .pub file, with no options before it: Ed25519, ECDSA, or RSA of at least 2048 bits",
    ),
  privateSshKey: (): Problem =>
    problem("compromised", "this is a private key", "make a new pair, and give the line of its .pub file"),
  caller: (text: string): Problem =>
    problem(
      "value",
      `${quote(text)} is no address or range that calls come from`,
      "192.0.2.7, 192.0.2.0/24 or 2001:db8::/32",
    ),
  listenAddress: (text: string): Problem =>
    problem(
      "value",
      `${quote(text)} is no address that a node can be called at`,
      "one of its own, without prefix and port (that is 7443); leave the field out for all of them",
    ),
  emptyList: (): Problem =>
    problem("value", "an empty list would let nobody in", "name at least one, or leave the field out for no limit"),
  sysctlNumbers: (text: string): Problem =>
    problem("value", `the kernel would take only the numbers at the start of ${quote(text)}`, "leave the rest out"),
};
