import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

/** Messages about invalid host settings: kernel modules, the kubelet, logs and SSH keys. */
export const hostValidationMessages = {
  moduleName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid kernel module name`,
      "use the name that `lsmod` shows, without .ko or parameters, e.g. ip_vs",
    ),
  moduleLoaded: (name: string): ValidationProblem =>
    problem("no-effect", `module ${quoteUserText(name)} is already loaded on every node for k0s`, "remove the entry"),
  size: (text: string, range: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a size from ${range}`,
      "use a number with a unit, e.g. 512Mi, 1.5Gi or 500M",
    ),
  cpu: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid CPU quantity`,
      "use a number such as 2 or 0.5, or millicores such as 500m",
    ),
  percent: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a percentage from 1% to 50%`,
      "use an integer with a percent sign, e.g. 10%",
    ),
  noKubelet: (): ValidationProblem =>
    problem(
      "no-effect",
      "kubelet settings have no effect: a controller runs no kubelet",
      "move them to the documents of the nodes that run pods",
    ),
  profileOverruled: (key: string, field: string): ValidationProblem =>
    problem(
      "overruled",
      `${field} overrides ${key} of the default worker profile on this node`,
      "remove one of the two, unless the profile is meant for other nodes",
    ),
  collector: (): ValidationProblem =>
    problem(
      "value",
      "invalid URL for a journal collector",
      "use https:// or http:// with a host, port and plain path; omit any user, password, query and trailing /upload",
    ),
  sshKey: (): ValidationProblem =>
    problem(
      "value",
      "invalid or incomplete SSH public key",
      "copy the whole line from a .pub file, such as ssh-ed25519 AAAA… ann@example.net, without line breaks",
    ),
  sshKeyOptions: (): ValidationProblem =>
    problem(
      "value",
      "the SSH key has options or a host name before its type",
      "remove everything before the key type; options such as from= and command= are not supported",
    ),
  sshKeyType: (what: string): ValidationProblem =>
    problem("value", `this is ${what}, which is not supported`, "use a plain Ed25519, ECDSA or RSA public key"),
  sshRsaSize: (bits: number): ValidationProblem =>
    problem(
      "value",
      `the RSA key has ${bits} bits, but 2048 to 16384 are required`,
      "generate a new key: ssh-keygen -t ed25519",
    ),
  sshKeyExport: (): ValidationProblem =>
    problem(
      "value",
      "the SSH key is a PuTTY (RFC 4716) export that is incomplete or has lost its line breaks",
      "convert the exported file to one line: ssh-keygen -i -f FILE",
    ),
  sshKeyPem: (): ValidationProblem =>
    problem(
      "value",
      "the public key is in the PEM format, not in that of OpenSSH",
      "convert it: ssh-keygen -i -m PKCS8 -f FILE (for an RSA PUBLIC KEY, use -m PEM)",
    ),
  privateSshKey: (): ValidationProblem =>
    problem(
      "compromised",
      "this is a private SSH key: treat it as compromised",
      "generate a new key pair, and paste the line from its .pub file",
    ),
  caller: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid source IP address or range`,
      "e.g. 192.0.2.7, 192.0.2.0/24 or 2001:db8::/32",
    ),
  listenAddress: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid listen address`,
      "use one of the node's IP addresses, without prefix or port (always 7443); omit the field to listen on all",
    ),
  emptyList: (): ValidationProblem =>
    problem(
      "value",
      "an empty list would block all access",
      "add at least one entry, or omit the field for no restriction",
    ),
  sysctlNumbers: (text: string): ValidationProblem =>
    problem(
      "value",
      `the kernel would read only the leading numbers of ${quoteUserText(text)}`,
      "remove the text after the numbers",
    ),
};
