import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

const DUAL_STACK = "dual stack goes through k0s.patch (spec.network.dualStack)";

/** Messages about a single invalid value. Messages for fields that may hold a secret never quote the value. */
export const valueMessages = {
  empty: (): ValidationProblem => problem("value", "it is empty", "give it a value, or take it out"),
  range: (min: number, max: number, got: number): ValidationProblem =>
    problem("value", `wanted ${min} to ${max}, got ${got}`, "a whole number between the two"),
  tooMany: (most: number, got: number): ValidationProblem =>
    problem("value", `wanted at most ${most} entries, got ${got}`, "take some out"),
  inexact: (): ValidationProblem =>
    problem("value", "a whole number beyond 2^53 would be changed on the way to its reader", "quote it"),
  notFinite: (): ValidationProblem =>
    problem(
      "value",
      "infinity and not-a-number reach no reader: they have no form in JSON",
      "write a number, or quote it",
    ),
  label: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a lower-case name`,
      "a-z, 0-9 and hyphens, starting and ending with a letter or digit, at most 63",
    ),
  recipient: (): ValidationProblem =>
    problem(
      "value",
      "it is no public key of age, or has a slip in it",
      "age1 and 58 characters, as `cctl backup key` prints it",
    ),
  privateAgeKey: (): ValidationProblem =>
    problem(
      "compromised",
      "a private key stands among the recipients: treat it as compromised",
      "make a new one, and put only its public key here",
    ),
  bucket: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no name of a bucket`,
      "letters, digits, dots, dashes and underscores; a path below it goes into folder",
    ),
  bucketFolder: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no folder of a bucket`,
      "names of letters, digits, dots, dashes and underscores, with / only between them",
    ),
  fingerprint: (): ValidationProblem =>
    problem("value", "it is no fingerprint of a node", "SHA256: and 43 characters, as `cctl pki show` lists them"),
  nodeAddress: (): ValidationProblem =>
    problem("value", "it is no address of a node", "host, host:port or [IPv6]:port, without https://"),
  releaseName: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is no Helm release name`, "a-z, 0-9, hyphens and dots, at most 53"),
  storageName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no usable name`,
      "letters, digits, _ and -, starting with a letter or digit, at most 32",
    ),
  datasetName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no dataset name`,
      "relative to the pool: parts of letters, digits, _ - . and :, with / between them, no @ and no #",
    ),
  repositoryName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no repository name`,
      "letters, digits, dots, _ and -, starting with a letter or digit",
    ),
  poolName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is a word that zpool keeps for itself`,
      "put something of your own before it",
    ),
  interfaceName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no interface name`,
      "a-z, 0-9 and hyphens, at most 15, not digits alone: e.g. wg0",
    ),
  linkName: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is no name of a network link`, "e.g. eno1; or its MAC address"),
  host: (text: string): ValidationProblem => {
    if (/^[a-z]+:\/\//i.test(text))
      return problem("value", "wanted a host name or an IP address, got a URL", "no scheme, no port");
    if (/^(?:[^:]+|\[[^\]]*\]):\d+$/.test(text))
      return problem("value", `${quoteUserText(text)} has a port`, "no port here");
    if (text.includes("*")) return problem("value", `${quoteUserText(text)} has a wildcard`, "name each host");
    return problem(
      "value",
      `${quoteUserText(text)} is neither a DNS name nor an IP address`,
      "no port, no prefix, no leading zeros",
    );
  },
  ip: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no IP address`,
      "no prefix, no port, no leading zeros, e.g. 192.0.2.12",
    ),
  noHostAddress: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no address that a machine can have`,
      "e.g. 192.0.2.100 with its prefix",
    ),
  fewServices: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is too small: a cluster needs 8 service addresses`,
      "a prefix of at most /29",
    ),
  ipWithPrefix: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is no IP address with its prefix length`, "e.g. 192.0.2.10/24"),
  range4: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is no range`, text.includes(",") ? DUAL_STACK : "e.g. 10.244.0.0/16"),
  hostBits: (text: string, masked: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} has host bits`, `did you mean ${masked}?`),
  ipv6Range: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)}: an IPv6-only cluster is not supported`, DUAL_STACK),
  maskedRange: (text: string, masked: string): ValidationProblem =>
    problem("host-bits", `${quoteUserText(text)} has host bits and is taken as ${masked}`, `write ${masked}`),
  endpoint: (text: string): ValidationProblem => {
    const isUrl = /^[a-z]+:\/\//i.test(text);
    return problem(
      "value",
      isUrl ? "wanted host:port, got a URL" : `${quoteUserText(text)} is no host:port`,
      "e.g. hub.example.net:51820 or [2001:db8::2]:51820",
    );
  },
  key32: (what: string): ValidationProblem =>
    problem("value", `${what} is not base64 of 32 bytes`, "as `wg genkey` and `wg pubkey` print it, 44 characters"),
  calendar: (why: string): ValidationProblem =>
    problem(
      "value",
      `not an OnCalendar expression: ${why}`,
      "e.g. daily, Sun 04:00, Mon..Fri 22:30; see systemd.time(7)",
    ),
  cron: (calendar: string | undefined): ValidationProblem =>
    problem(
      "value",
      "this is cron syntax, wanted OnCalendar",
      calendar === undefined
        ? "e.g. daily, Sun 04:00, Mon..Fri 22:30; see systemd.time(7)"
        : `write ${quoteUserText(calendar)}`,
    ),
  duration: (): ValidationProblem => problem("value", "not a duration", "e.g. 90s, 15m, 1m30s"),
  waitRange: (): ValidationProblem =>
    problem("value", "wanted more than 0 and at most 1h", "e.g. 15m; the node asks again at its next boot"),
  httpsUrl: (): ValidationProblem =>
    problem(
      "value",
      "wanted an https:// URL without user and password",
      "e.g. https://files.example.net/path; a secret's source takes its token from authFile",
    ),
  webUrl: (): ValidationProblem =>
    problem(
      "value",
      "wanted an https:// or http:// URL without user and password",
      "e.g. https://files.example.net/path",
    ),
  absolutePath: (): ValidationProblem => problem("value", "wanted an absolute path", "no //, no .., no trailing slash"),
  mountPath: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is no normal absolute path`, "no //, no . or .., no trailing slash"),
  mountPlace: (text: string): ValidationProblem =>
    problem(
      "value",
      `nothing can be mounted at ${quoteUserText(text)}`,
      "below /srv, /mnt, /opt or /var; the rest is read-only or the system's own",
    ),
  mountKept: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is the system's own`,
      "choose another folder below /var, /srv, /mnt or /opt",
    ),
  mountBlank: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} ends in a blank`, "take it away: nothing can be mounted at such a point"),
  mountLength: (): ValidationProblem =>
    problem("value", "the mount point is too long", "255 bytes for each folder, and for its name as a systemd unit"),
  deviceNotDev: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no path under /dev`,
      "e.g. /dev/disk/by-id/…, or a selector such as {serial: …}",
    ),
  deviceNotNormal: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is no normal path`, "no //, no .., no spaces"),
  devicePartition: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} names a partition`, "name the whole disk"),
  deviceGlob: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is a pattern, not a path`, "a selector takes one: {model: …}"),
  deviceNoDisk: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no whole disk`,
      "e.g. /dev/disk/by-id/…, or a selector such as {serial: …}",
    ),
  deviceArray: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is no disk`, "only luks goes on an array, as /dev/md/NAME"),
  notOneLine: (): ValidationProblem =>
    problem("value", "no disk has a line break or control character in it", "one line, as lsblk shows it"),
  emptySelector: (): ValidationProblem =>
    problem(
      "value",
      "a selector needs at least one of serial, wwn, model, type, bus, minSize, maxSize",
      "the serial number names one disk: {serial: …}",
    ),
  size: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is no size`, "a number with its unit: 500GB, 1.8TiB"),
  chart: (text: string): ValidationProblem => {
    const isWeb = /^https?:/i.test(text);
    return problem(
      "value",
      isWeb ? "wanted a chart name, got a web address" : `${quoteUserText(text)} is no chart`,
      "repository/chart, or oci://registry/path",
    );
  },
  chartWithUser: (): ValidationProblem =>
    problem(
      "value",
      "wanted a chart without user and password",
      "k0s has no place for them: use a registry that asks for none",
    ),
  manifestFileName: (text: string): ValidationProblem => {
    const hint = "starts with a letter or digit, no slash, ends in .yaml (k0s reads nothing else)";
    return problem("value", `${quoteUserText(text)} is no manifest file name`, hint);
  },
  k0sStack: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is a stack of k0s itself`, "put a prefix of your own before it"),
  password8: (): ValidationProblem =>
    problem("value", "wanted 1 to 8 printable ASCII characters without spaces", "keepalived cuts the rest off"),
  kubernetesVersion: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no k0s version`,
      "vX.Y.Z+k0s.N, as k0s's releases are named; or take it out",
    ),
  labelKey: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no label key`,
      "[prefix/]name: the name at most 63 of letters, digits, -, _ and .",
    ),
  sha256: (): ValidationProblem =>
    problem("value", "wanted a SHA-256 of 64 hexadecimal digits", "sha256sum FILE prints it"),
  seedFile: (value: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(value)} is no plain name of a file`,
      "letters, digits and . _ + - only, and no folder",
    ),
  sysctlName: (): ValidationProblem =>
    problem(
      "value",
      "this is no name of a kernel parameter",
      "write it with dots, as `sysctl -a` does: vm.max_map_count",
    ),
  sysctlTaken: (name: string): ValidationProblem =>
    problem("value", `${quoteUserText(name)} is set by the node or by Kubernetes at each start`, "leave it out"),
  sysctlOneWay: (name: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(name)} could not be taken back`,
      "leave it out; ptrace_scope and unprivileged_bpf_disabled may be 2",
    ),
  sysctlTwin: (other: string): ValidationProblem =>
    problem("conflict", `setting it makes the kernel forget ${quoteUserText(other)}`, "keep one of the two"),
  sysctlValue: (): ValidationProblem =>
    problem(
      "value",
      "this is no value of a kernel parameter",
      "a whole number, or one line of at most 1024 ASCII characters without tabs, or spaces around it",
    ),
  labelValue: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no label value`,
      "at most 63 of letters, digits, -, _ and ., starting and ending with a letter or digit",
    ),
  kubeletLabel: (text: string): ValidationProblem =>
    problem(
      "value",
      `a kubelet may not give itself the label ${quoteUserText(text)}`,
      "use a domain of your own, or kubectl label",
    ),
  ambiguous: (text: string): ValidationProblem =>
    problem(
      "ambiguous-text",
      `${quoteUserText(text)} is text here, but something else to programs that read YAML 1.1`,
      "quote it",
    ),
  quotedBoolean: (text: string): ValidationProblem =>
    problem(
      "ambiguous-text",
      `${quoteUserText(text)} is text, which a chart takes for true`,
      "take the quotes off if a boolean is meant",
    ),
};
