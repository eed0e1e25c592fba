import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

/** Messages about invalid host settings: kernel modules, the kubelet, logs and SSH keys. */
export const hostMessages = {
  moduleName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no name of a kernel module`,
      "as `lsmod` shows it, without .ko and without parameters: ip_vs",
    ),
  moduleLoaded: (name: string): ValidationProblem =>
    problem("no-effect", `${quoteUserText(name)} is loaded on every node, for k0s`, "leave it out"),
  size: (text: string, range: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is no size from ${range}`, "a whole number with Mi or Gi: 512Mi"),
  cpu: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no amount of processors`,
      "a number such as 2 or 0.5, or thousandths of one: 500m",
    ),
  percent: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is no share from 1% to 50%`, "a whole number with a per cent sign: 10%"),
  noKubelet: (): ValidationProblem =>
    problem("no-effect", "a controller runs no kubelet", "put it into the documents of the nodes that run pods"),
  profileOverruled: (key: string, field: string): ValidationProblem =>
    problem(
      "overruled",
      `on this node ${field} decides, and ${key} of the default worker profile does nothing`,
      "take one of the two out, unless the profile is meant for other nodes",
    ),
  collector: (): ValidationProblem =>
    problem(
      "value",
      "this is no address of a collector of journals",
      "https:// or http://, a host, a port and a plain path; no user, password or query, and no /upload at its end",
    ),
  sshKey: (): ValidationProblem =>
    problem(
      "value",
      "this is no public SSH key, or a part of it is missing",
      "the one line of a .pub file, with no options before it: Ed25519, ECDSA, or RSA of at least 2048 bits",
    ),
  privateSshKey: (): ValidationProblem =>
    problem("compromised", "this is a private key", "make a new pair, and give the line of its .pub file"),
  caller: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no address or range that calls come from`,
      "192.0.2.7, 192.0.2.0/24 or 2001:db8::/32",
    ),
  listenAddress: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no address that a node can be called at`,
      "one of its own, without prefix and port (that is 7443); leave the field out for all of them",
    ),
  emptyList: (): ValidationProblem =>
    problem("value", "an empty list would let nobody in", "name at least one, or leave the field out for no limit"),
  sysctlNumbers: (text: string): ValidationProblem =>
    problem(
      "value",
      `the kernel would take only the numbers at the start of ${quoteUserText(text)}`,
      "leave the rest out",
    ),
};
