import type { KernelArgRefusal } from "../kernel/kernel-args.ts";
import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

const REMOVE_ENTRY = "remove the entry";

/** The reason and the hint for each kind of refused kernel argument. */
const KERNEL_ARG_REFUSALS: Readonly<Record<KernelArgRefusal, readonly [string, string]>> = {
  syntax: [
    "it has a character that could be misread at boot",
    "write one NAME or NAME=VALUE in each entry; a value may contain letters, digits and _ . , : ; = / + @ ! ^ $ [ ] -",
  ],
  root: ["it could change how the root filesystem and disks are found or verified", REMOVE_ENTRY],
  shell: ["it could open a shell or change what the node runs", "remove the entry; for a shell, use access.ssh"],
  systemd: [
    "Corium configures systemd itself, and allows only systemd.log_level, systemd.log_target and systemd.show_status",
    REMOVE_ENTRY,
  ],
  dracut: ["rd.* arguments are for a dracut or systemd initramfs, which Corium does not use", REMOVE_ENTRY],
  environment: [
    "a name with a capital letter and no dot would become an environment variable of init",
    "check the spelling; for a module's parameter, write MODULE.NAME",
  ],
  rollback: ["a failed boot might no longer reboot and roll back", REMOVE_ENTRY],
  reserved: ["it is reserved for Corium's boot loader and installer", REMOVE_ENTRY],
  sysctl: ["it sets a sysctl", "use node.sysctls"],
  secret: ["it looks like a secret or URL, which every pod could read", REMOVE_ENTRY],
};

export const describeKernelArgRefusal = (refusal: KernelArgRefusal): string => KERNEL_ARG_REFUSALS[refusal][0];

/** Hints for common mistakes. They take the place of the general hint for the refusal. */
const KERNEL_ARG_MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/\s/, "put each argument in an entry of its own; a value cannot contain a space"],
  [/^-\w[\w.-]*=/, "to remove an installer argument, write only -NAME, without a value"],
  [/^rd\.driver\.blacklist=/, "to keep a module from loading, use module_blacklist=NAME"],
  [/^corium[._]serial\b/i, "to free the serial port, write exactly corium.serial=off; otherwise remove the entry"],
  [
    /^corium\.luks-pcr7=/,
    "remove the entry, and give this consent at boot: add --acknowledge-pcr7 to --netboot, or use `cctl iso customize --kernel-arg`",
  ],
];

/** Messages about invalid host settings: kernel modules and arguments, the kubelet, logs and SSH keys. */
export const hostValidationMessages = {
  upsName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid UPS name`,
      "for NAME@HOST, put NAME here and HOST in ups.server",
    ),
  nutWord: (rule: string): ValidationProblem =>
    problem("value", "the value is too long or has a character that NUT cannot send", `use ${rule}`),
  moduleName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid kernel module name`,
      "use the name that `lsmod` shows, without .ko, e.g. ip_vs; for parameters, use {name: nbd, options: [max_part=8]}",
    ),
  moduleLoaded: (name: string): ValidationProblem =>
    problem("no-effect", `module ${quoteUserText(name)} is already loaded on every node for k0s`, "remove the entry"),
  /** The message omits the argument's value, which may be a secret. */
  kernelArg: (text: string, refusal: KernelArgRefusal): ValidationProblem =>
    problem(
      "value",
      `kernel argument ${quoteUserText(text.replace(/=[^]*/, ""))} is not allowed: ${describeKernelArgRefusal(refusal)}`,
      KERNEL_ARG_MISTAKES.find(([pattern]) => pattern.test(text))?.[1] ?? KERNEL_ARG_REFUSALS[refusal][1],
    ),
  moduleOptionPrefix: (name: string): ValidationProblem =>
    problem(
      "value",
      `the option starts with the module's name ${quoteUserText(name)}, which Corium adds itself`,
      "remove the name and the dot, e.g. max_part=8 instead of nbd.max_part=8",
    ),
  splitKernelArg: (): ValidationProblem =>
    problem(
      "split-value",
      "YAML ends this argument at the comma, and reads the rest as another argument",
      'quote an argument that contains a comma, as in ["isolcpus=2,4-7"]; put a space after a comma between arguments',
    ),
  kernelArgsTooLong: (length: number, limit: number): ValidationProblem =>
    problem(
      "value",
      `the kernel arguments and module options have ${length} characters together, but the limit is ${limit}`,
      "remove or shorten some of them",
    ),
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
      "use https:// with a host, port and plain path; omit any user, password, query and trailing /upload",
    ),
  plainCollector: (): ValidationProblem =>
    problem(
      "value",
      "an http:// collector would receive the journal, with its secrets, unencrypted",
      "use https://, or the collector's IP address in one of the node's WireGuard tunnels",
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
