import { scheduleHints } from "./calendar.ts";
import { isAssignableAddress, isUsableHostInSubnet, parseCidr, parseIp } from "../values/ip.ts";
import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

const DUAL_STACK = "configure dual stack with k0s.patch (spec.network.dualStack)";

/** Returns a hint if the text is an interface's address that lacks only its prefix length. */
export function suggestPrefixLength(text: string): string | undefined {
  const suggestion = `${text}/${text.includes(":") ? 64 : 24}`;
  const cidr = parseCidr(suggestion);
  const isUsable = cidr !== undefined && isAssignableAddress(cidr.ip) && isUsableHostInSubnet(cidr, cidr.ip);
  return isUsable ? `add the prefix length of its subnet, e.g. ${suggestion}` : undefined;
}

/** A destination that is written without a prefix length could mean one host or a whole network. */
function suggestDestination(text: string): string {
  const ip = parseIp(text);
  if (ip === undefined) return "e.g. 198.51.100.0/24";
  if (ip.value === 0n) return `write ${text}/0 for all addresses`;
  return `write ${text}/${ip.family === 4 ? 32 : 128} for this address alone, or add the prefix length of the network`;
}

/** Messages about a single invalid value. Messages for fields that may hold a secret never quote the value. */
export const invalidValueMessages = {
  empty: (): ValidationProblem => problem("value", "the value is empty", "set a value, or remove the field"),
  range: (min: number, max: number, got: number): ValidationProblem =>
    problem("value", `expected ${min} to ${max}, got ${got}`, "use an integer in that range"),
  tooMany: (most: number, got: number): ValidationProblem =>
    problem("value", `expected at most ${most} entries, got ${got}`, "remove some entries"),
  inexact: (): ValidationProblem => problem("value", "an integer beyond 2^53 would lose precision", "quote the value"),
  notFinite: (): ValidationProblem =>
    problem(
      "value",
      "infinity and NaN are not allowed, because JSON cannot represent them",
      "use a finite number, or quote the value",
    ),
  label: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid lowercase name`,
      "use up to 63 characters of a-z, 0-9 and hyphens, starting and ending with a letter or digit",
    ),
  rate: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a rate of at least 64kbit`,
      "use bits per second with the unit kbit, Mbit or Gbit, e.g. 2Mbit; 1 MB/s is 8Mbit",
    ),
  recipient: (): ValidationProblem =>
    problem(
      "value",
      "invalid or mistyped age public key",
      "use age1 followed by 58 characters, as printed by `cctl backup key`",
    ),
  privateAgeKey: (): ValidationProblem =>
    problem(
      "compromised",
      "the recipients include a private key: treat it as compromised",
      "generate a new key, and put only its public key here",
    ),
  bucket: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid bucket name`,
      "use letters, digits, dots, hyphens and underscores; put a path inside the bucket in the folder field",
    ),
  bucketFolder: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid path in a bucket`,
      "use names of letters, digits, dots, hyphens and underscores, with / only between names",
    ),
  fingerprint: (): ValidationProblem =>
    problem("value", "invalid node fingerprint", "use SHA256: followed by 43 characters, as listed by `cctl pki show`"),
  nodeAddress: (): ValidationProblem =>
    problem("value", "invalid node address", "use host, host:port or [IPv6]:port, without https://"),
  releaseName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid Helm release name`,
      "use up to 53 characters of a-z, 0-9, hyphens and dots",
    ),
  storageName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid name`,
      "use up to 32 letters, digits, _ and -, starting with a letter or digit",
    ),
  repositoryName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid repository name`,
      "use letters, digits, dots, _ and -, starting with a letter or digit",
    ),
  interfaceName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid interface name`,
      "use up to 15 characters of a-z, 0-9 and hyphens, not only digits, e.g. wg0",
    ),
  linkName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid network interface name`,
      "use a name such as eno1, or the interface's MAC address",
    ),
  host: (text: string): ValidationProblem => {
    if (/^[a-z]+:\/\//i.test(text))
      return problem("value", "expected a host name or an IP address, got a URL", "remove the scheme and any port");
    if (/^(?:[^:]+|\[[^\]]*\]):\d+$/.test(text))
      return problem("value", `${quoteUserText(text)} must not include a port`, "remove the port");
    if (text.includes("*"))
      return problem("value", `${quoteUserText(text)} must not contain a wildcard`, "list each host separately");
    return problem(
      "value",
      `${quoteUserText(text)} is neither a DNS name nor an IP address`,
      "omit any port, prefix length and leading zeros",
    );
  },
  ip: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid IP address`,
      "omit any prefix length, port and leading zeros, e.g. 192.0.2.12",
    ),
  noHostAddress: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid host IP address`,
      "use a unicast address, e.g. 192.0.2.100, with its prefix length",
    ),
  fewServices: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is too small: a cluster needs at least 8 service addresses`,
      "use a prefix length of /29 or shorter",
    ),
  ipWithPrefix: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not an IP address with a prefix length`,
      suggestPrefixLength(text) ?? "e.g. 192.0.2.10/24",
    ),
  destination: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is not an IP address with a prefix length`, suggestDestination(text)),
  range4: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid CIDR range`,
      text.includes(",") ? DUAL_STACK : "e.g. 10.244.0.0/16",
    ),
  hostBits: (text: string, masked: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} has host bits set`, `did you mean ${masked}?`),
  ipv6Range: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)}: an IPv6-only cluster is not supported`, DUAL_STACK),
  maskedRange: (text: string, masked: string): ValidationProblem =>
    problem("host-bits", `${quoteUserText(text)} has host bits set and is treated as ${masked}`, `write ${masked}`),
  endpoint: (text: string): ValidationProblem => {
    const isUrl = /^[a-z]+:\/\//i.test(text);
    return problem(
      "value",
      isUrl ? "expected host:port, got a URL" : `${quoteUserText(text)} is not a valid host:port`,
      "e.g. hub.example.net:51820 or [2001:db8::2]:51820",
    );
  },
  key32: (what: string): ValidationProblem =>
    problem(
      "value",
      `${what} is not a base64-encoded 32-byte key`,
      "use the 44 characters that `wg genkey` or `wg pubkey` prints",
    ),
  calendar: (why: string): ValidationProblem =>
    problem("value", `not an OnCalendar expression: ${why}`, scheduleHints.examples),
  window: (start: string): ValidationProblem =>
    problem("value", "a schedule is a start time, not a window", scheduleHints.write(start)),
  wildcardPath: (): ValidationProblem =>
    problem(
      "unusable",
      "* and ? are not expanded in this path",
      "write the exact path; a directory includes all that is below it",
    ),
  duration: (): ValidationProblem => problem("value", "invalid duration", "e.g. 90s, 15m, 1m30s"),
  waitRange: (): ValidationProblem =>
    problem(
      "value",
      "the duration must be greater than 0 and at most 1h",
      "e.g. 15m; the node tries again at its next boot",
    ),
  httpsUrl: (): ValidationProblem =>
    problem(
      "value",
      "expected an https:// URL without a user or password",
      "e.g. https://files.example.net/path; to authenticate to a secret source, put a token in authFile",
    ),
  webUrl: (): ValidationProblem =>
    problem(
      "value",
      "expected an https:// or http:// URL without a user or password",
      "e.g. https://files.example.net/path",
    ),
  absolutePath: (): ValidationProblem =>
    problem("value", "expected a normalized absolute path", "start with /, and remove any //, .. or trailing slash"),
  mountPath: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a normalized absolute path`,
      "start with /, and remove any //, ., .. or trailing slash",
    ),
  mountPlace: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not an allowed mount point`,
      "use a directory under /srv, /mnt, /opt or /var; all others are read-only or reserved for the system",
    ),
  mountKept: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is reserved for the system`,
      "choose another directory under /var, /srv, /mnt or /opt",
    ),
  mountBlank: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} ends in whitespace`,
      "remove the trailing whitespace; such a path cannot be mounted",
    ),
  mountLength: (): ValidationProblem =>
    problem(
      "value",
      "the mount point is too long",
      "each path component, and the path as a systemd unit name, must fit in 255 bytes",
    ),
  deviceNotDev: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a path under /dev`,
      "e.g. /dev/disk/by-id/…, or a selector such as {serial: …}",
    ),
  deviceNotNormal: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is not a normalized path`, "remove any //, .. or spaces"),
  devicePartition: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is a partition`, "specify the whole disk"),
  deviceGlob: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is a glob pattern, not a path`,
      "to match by pattern, use a selector: {model: …}",
    ),
  deviceNoDisk: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a whole disk`,
      "e.g. /dev/disk/by-id/…, or a selector such as {serial: …}",
    ),
  deviceArray: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is a RAID or mapped device, not a disk`,
      "only luks can use an array, as /dev/md/NAME",
    ),
  notOneLine: (): ValidationProblem =>
    problem(
      "value",
      "a disk selector cannot contain a line break or control character",
      "use a single line, as lsblk shows it",
    ),
  emptySelector: (): ValidationProblem =>
    problem(
      "value",
      "a selector needs at least one of serial, wwn, model, type, bus, minSize, maxSize",
      "a serial number identifies exactly one disk: {serial: …}",
    ),
  size: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is not a valid size`, "use a number with a unit, e.g. 500GB or 1.8TiB"),
  chart: (text: string): ValidationProblem => {
    const isWeb = /^https?:/i.test(text);
    return problem(
      "value",
      isWeb ? "expected a chart name, got an HTTP URL" : `${quoteUserText(text)} is not a valid chart name`,
      "use repository/chart, oci://registry/path or ./file.tgz",
    );
  },
  chartWithUser: (): ValidationProblem =>
    problem(
      "value",
      "the chart URL must not contain a user or password",
      "set user and passwordFrom in the add-on's repository",
    ),
  manifestFileName: (text: string): ValidationProblem => {
    const hint = "start with a letter or digit, use no slash, and end in .yaml (k0s ignores other files)";
    return problem("value", `${quoteUserText(text)} is not a valid manifest file name`, hint);
  },
  k0sStack: (text: string): ValidationProblem =>
    problem("value", `the stack name ${quoteUserText(text)} is reserved by k0s`, "add your own prefix to the name"),
  password8: (): ValidationProblem =>
    problem(
      "value",
      "expected 1 to 8 printable ASCII characters without spaces",
      "keepalived truncates longer passwords",
    ),
  kubernetesVersion: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid k0s version`,
      "use a k0s release name, vX.Y.Z+k0s.N, or remove the field",
    ),
  labelKey: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid label key`,
      "use [prefix/]name, where name has up to 63 letters, digits, hyphens, underscores and dots",
    ),
  sha256: (): ValidationProblem =>
    problem("value", "expected a SHA-256 checksum of 64 hexadecimal digits", "get it with sha256sum FILE"),
  seedFile: (value: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(value)} is not a plain file name`,
      "use only letters, digits and . _ + -, without a directory",
    ),
  sysctlName: (): ValidationProblem =>
    problem(
      "value",
      "invalid kernel parameter name",
      "use a name from `sysctl -a` or a path below /proc/sys, e.g. vm.max_map_count or vm/max_map_count",
    ),
  sysctlRepeated: (first: string): ValidationProblem =>
    problem("conflict", `this is another spelling of the parameter ${quoteUserText(first)}`, "keep one of the two"),
  sysctlTaken: (name: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(name)} is set by the node or by Kubernetes at every start`,
      "remove this parameter",
    ),
  sysctlOneWay: (name: string): ValidationProblem =>
    problem(
      "value",
      `setting ${quoteUserText(name)} is not allowed, because it cannot be rolled back`,
      "remove this parameter; ptrace_scope and unprivileged_bpf_disabled may be set to 2",
    ),
  sysctlTwin: (other: string): ValidationProblem =>
    problem("conflict", `setting this parameter makes the kernel reset ${quoteUserText(other)}`, "keep one of the two"),
  sysctlValue: (): ValidationProblem =>
    problem(
      "value",
      "invalid kernel parameter value",
      "use an integer, or one line of up to 1024 ASCII characters without tabs or leading or trailing spaces",
    ),
  labelValue: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid label value`,
      "use up to 63 letters, digits, -, _ and ., starting and ending with a letter or digit",
    ),
  kubeletLabel: (text: string): ValidationProblem =>
    problem(
      "value",
      `a kubelet is not allowed to set the label ${quoteUserText(text)} on its node`,
      "use your own domain as the prefix, or set the label with kubectl label",
    ),
  ambiguous: (text: string): ValidationProblem =>
    problem(
      "ambiguous-text",
      `${quoteUserText(text)} is a string here, but YAML 1.1 parsers read it as another type`,
      "quote the value",
    ),
  quotedBoolean: (text: string): ValidationProblem =>
    problem(
      "ambiguous-text",
      `${quoteUserText(text)} is a string, which a Helm chart treats as true`,
      "remove the quotes if you mean a boolean",
    ),
};
