import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";
import { valueTypeHints } from "./kinds.ts";

/** The names that messages use for IP address ranges. */
export const ipRangeNames = {
  link: "the link's network",
  podCIDR: "the pod range",
  serviceCIDR: "the service range",
  endpoint: (address: string): string => `the endpoint of a peer (${address})`,
  virtualIP: (address: string): string => `the HA address (${address})`,
  overlay: (name: string | undefined): string => `the address of ${name ?? "an overlay"}`,
};

/** Messages for validation rules that involve more than one field. */
export const ruleMessages = {
  roleMissing: (): ValidationProblem =>
    problem("missing", "role is required when the API is off", "nobody could tell the node its role later"),
  tokenMissing: (): ValidationProblem =>
    problem(
      "missing",
      "a worker needs a join token",
      "join.token or join.tokenFrom; `cctl join-token CONTROLLER` makes one",
    ),
  joinWithoutToken: (): ValidationProblem =>
    problem(
      "missing",
      "join has no token, and a controller that joins nothing founds a cluster of its own",
      "give it join.token or join.tokenFrom; or leave join out, to found one",
    ),
  secretMissing: (first: string, second: string): ValidationProblem =>
    problem("missing", `one of ${first} and ${second} is required`, `${second} keeps it out of the document`),
  keyMissing: (): ValidationProblem =>
    problem(
      "missing",
      "one of privateKey, privateKeyFrom and generateKey is required",
      "generateKey: true makes one on the node",
    ),
  sourceMissing: (): ValidationProblem =>
    problem("missing", "one of url and file is required", "an https URL, or a path on the node"),
  exclusive: (first: string, second: string): ValidationProblem =>
    problem("conflict", `${first} and ${second} exclude each other`, "keep one of them"),
  authFileWithoutUrl: (): ValidationProblem =>
    problem("conflict", "authFile is for a url only", "take it out, or give url instead of file"),
  singleJoins: (): ValidationProblem =>
    problem("role", "a single node joins nothing", "take join out, or choose another role"),
  notOnWorker: (what: string): ValidationProblem =>
    problem("role", `${what} is for controllers, not for a worker`, "put it into the controllers' documents"),
  patchOnWorker: (): ValidationProblem =>
    problem(
      "no-effect",
      "a worker has no k0s.yaml, so the patch does nothing but for spec.network.dualStack",
      "put it into the controllers' documents",
    ),
  haRole: (role: string): ValidationProblem =>
    problem("role", `HA is not for role ${role}`, "controller or controller+worker"),
  notEnabled: (block: string, field: string): ValidationProblem =>
    problem("conflict", `${field} is given, but ${block} is not enabled`, `set ${block}.enabled: true, or take it out`),
  noRecipients: (): ValidationProblem =>
    problem(
      "no-recipients",
      "no backup is made, since there is no key to encrypt it to",
      "put what `cctl backup key` prints into backup.recipients",
    ),
  manyRecipients: (count: number, max: number): ValidationProblem =>
    problem("value", `wanted at most ${max} recipients, got ${count}`, "several operators may share one key"),
  manySenders: (count: number, max: number): ValidationProblem =>
    problem("value", `wanted at most ${max} senders, got ${count}`, "let another node keep the backups of some"),
  duplicateSender: (): ValidationProblem =>
    problem("conflict", "a second sender with the same fingerprint", "a fingerprint is one node: keep one of them"),
  imagesWithoutPods: (): ValidationProblem =>
    problem(
      "no-effect",
      "a controller runs no pods, and fetches no image bundle",
      "put images into the workers' documents",
    ),
  imagesPulledAlways: (): ValidationProblem =>
    problem(
      "overruled",
      "with Always k0s asks the registries, whatever the image bundles hold",
      "IfNotPresent, or Never",
    ),
  sendersWithoutApi: (): ValidationProblem =>
    problem("overruled", "no backup is received: they come over the API, which is off", "take one of the two out"),
  haEndpointMissing: (): ValidationProblem =>
    problem("missing", "HA needs cluster.endpoint", "the HA address, or a name for it"),
  haBoundary: (address: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(address)} is the network or broadcast address of its own network`,
      "a free address between the two",
    ),
  haAddressMissing: (): ValidationProblem =>
    problem("missing", "HA needs a virtual address", "e.g. virtualIP: 192.0.2.100/24"),
  haEndpoint: (endpoint: string, address: string): ValidationProblem =>
    problem(
      "conflict",
      `the endpoint ${endpoint} is not the HA address ${address}`,
      "use that address, or a name for it",
    ),
  sqliteController: (): ValidationProblem =>
    problem("conflict", "sqlite is for the only controller of a cluster", "etcd; or role single or controller+worker"),
  sqliteJoin: (): ValidationProblem =>
    problem("conflict", "a second controller on a file store would found a cluster of its own", "etcd"),
  sqliteHa: (): ValidationProblem =>
    problem("conflict", "HA needs etcd: a file store is on one controller only", "etcd"),
  peerIsVirtual: (address: string): ValidationProblem =>
    problem("conflict", `${address} is the HA address itself`, "name the other controllers by addresses of their own"),
  peerFamily: (address: string, virtual: string): ValidationProblem =>
    problem(
      "conflict",
      `${address} is of another family than the HA address ${virtual}, and keepalived leaves such a peer out`,
      "name the other controllers by addresses of its family",
    ),
  overlayIsVirtual: (address: string, overlay: string | undefined): ValidationProblem =>
    problem(
      "conflict",
      `${address} is the HA address and the address of overlay ${overlay ?? ""}`,
      "the HA address moves from node to node: take one that no interface has",
    ),
  passwordComment: (): ValidationProblem =>
    problem(
      "read-as-comment",
      "keepalived takes a password that starts with # or ! for a comment",
      "start it with a letter or digit",
    ),
  notYet: (what: string): ValidationProblem =>
    problem("not-yet", what, "see to it by other means until a release does"),
  overlap: (what: string, range: string, other: string, otherRange: string): ValidationProblem =>
    problem("conflict", `${what} ${range} overlaps ${other} ${otherRange}`, "take another range for one of them"),
  addressInRange: (address: string, other: string, range: string): ValidationProblem =>
    problem("conflict", `the HA address ${address} lies in ${other} ${range}`, "take an address outside of it"),
  duplicateName: (kind: string, name: string): ValidationProblem =>
    problem("conflict", `two ${kind} are named ${quoteUserText(name)}`, "give one of them another name"),
  duplicateTaint: (key: string, effect: string): ValidationProblem =>
    problem("conflict", `a second taint ${key} with effect ${effect}`, "keep one of them"),
  duplicateKeyOf: (what: string): ValidationProblem =>
    problem(
      "conflict",
      `a second ${what} with the same public key`,
      "a key is one machine: merge them, or correct the key",
    ),
  undeclaredRepository: (name: string): ValidationProblem =>
    problem(
      "reference",
      `no add-on declares the repository ${quoteUserText(name)}`,
      "give one add-on repository: {name, url}",
    ),
  notReadAsText: (text: string): ValidationProblem =>
    problem(
      "value",
      `k0s does not read ${quoteUserText(text)} as text, and then installs, upgrades and removes no add-on at all`,
      "another name: no number, and none of y, n, on, off, yes, no, true, false and null",
    ),
  repositoryTwice: (name: string): ValidationProblem =>
    problem("conflict", `the repository ${quoteUserText(name)} has two URLs`, "give one of them another name"),
  handoverCni: (): ValidationProblem =>
    problem("conflict", "a hand-over is for cni custom only", "set network.cni: custom, or take it out"),
  handoverStack: (name: string): ValidationProblem =>
    problem("reference", `manifests has no stack ${quoteUserText(name)}`, "name the stack that installs the CNI"),
  handoverNeeds: (mode: string, what: string): ValidationProblem =>
    problem("missing", `mode ${mode} needs ${what}`, "give it, or set mode: disabled"),
  scheduleWithoutMode: (): ValidationProblem =>
    problem(
      "conflict",
      "a schedule for nothing: automatic is none",
      "set automatic to download or apply, or take it out",
    ),
  upgradesWithoutSource: (): ValidationProblem =>
    problem(
      "no-source",
      "no release is looked for: neither the document nor the image names a source",
      "set upgrades.source.url",
    ),
  automaticWhileExternal: (automatic: string): ValidationProblem =>
    problem(
      "overruled",
      `${automatic} does nothing with mode external: the node only says what it would take`,
      "take one of the two out",
    ),
  claimedTwice: (device: string, other: string): ValidationProblem =>
    problem("conflict", `${device} is claimed by ${other} already`, "one disk, one purpose"),
  mountTwice: (mount: string, other: string): ValidationProblem =>
    problem("conflict", `${quoteUserText(mount)} is the mount point of ${other} already`, "choose another folder"),
  mountWithoutFilesystem: (): ValidationProblem =>
    problem("conflict", "there is nothing to mount with filesystem none", "take mountPoint out, or choose ext4 or xfs"),
  fewMembers: (level: number, min: number, got: number): ValidationProblem =>
    problem("value", `RAID ${level} needs at least ${min} devices, got ${got}`, "add disks, or choose another level"),
  fewInVdev: (type: string, min: number, got: number): ValidationProblem =>
    problem("value", `a ${type} needs at least ${min} devices, got ${got}`, "add disks, or choose another type"),
  noVdevs: (): ValidationProblem =>
    problem("value", "a pool needs at least one vdev", "e.g. vdevs: [{type: mirror, devices: […]}]"),
  systemArray: (name: string): ValidationProblem =>
    problem("conflict", `${quoteUserText(name)} is the array of the mirrored system itself`, "choose another name"),
  arrayNumber: (name: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(name)} is the number of a kernel device to mdadm, which another array may have`,
      "choose a word: data",
    ),
  sparesOnStripe: (): ValidationProblem =>
    problem(
      "conflict",
      "RAID 0 has no use for spares: it cannot lose a disk",
      "take spares out, or choose another level",
    ),
  luksUndeclared: (name: string): ValidationProblem =>
    problem(
      "reference",
      `raid declares no array ${quoteUserText(name)}`,
      "declare it with filesystem: none, or name a disk",
    ),
  luksFilesystem: (name: string): ValidationProblem =>
    problem("conflict", `the array ${quoteUserText(name)} has a filesystem of its own`, `set filesystem: none on it`),
  passphraseWithTpm: (): ValidationProblem =>
    problem("conflict", "a passphrase is for unlock: passphrase, not tpm2", "set unlock: passphrase, or take it out"),
  sizesCross: (min: string, max: string): ValidationProblem =>
    problem("conflict", `minSize ${min} is more than maxSize ${max}`, "swap them"),
  kindOnBus: (type: string, bus: string): ValidationProblem =>
    problem("conflict", `no disk is of type ${type} on bus ${bus}`, "take one of them out: type nvme is bus nvme"),
  unstableDevice: (path: string): ValidationProblem =>
    problem(
      "unstable-device",
      `${path} may be another disk at the next boot`,
      "use /dev/disk/by-id/… or a selector such as {serial: …}",
    ),
  diskTemplate: (value: string): ValidationProblem =>
    problem("node-refuses", `${quoteUserText(value)} will match no disk`, valueTypeHints.template),
  secondNodeAddress: (other: string | undefined): ValidationProblem =>
    problem(
      "conflict",
      `${other ?? "another interface"} is the node address already`,
      "a node has one: keep one of them",
    ),
  nodeAddressLinkLocal: (address: string): ValidationProblem =>
    problem(
      "value",
      `${address} is link-local: Kubernetes takes no such address for a node`,
      "give the overlay another address too, e.g. 10.9.0.1/24",
    ),
  portTwice: (port: number, other: string | undefined): ValidationProblem =>
    problem("conflict", `${other ?? "another interface"} listens on ${port} already`, "one port, one interface"),
  addressTwice: (address: string, other: string | undefined): ValidationProblem =>
    problem("conflict", `${address} is an address of ${other ?? "another interface"} already`, "take another one"),
  ownKey: (): ValidationProblem =>
    problem("conflict", "this is the public key of the interface itself", "put the key of the other machine here"),
  mtuIpv6: (mtu: number): ValidationProblem =>
    problem(
      "value",
      `IPv6, its own or behind a peer, needs an MTU of at least 1280, got ${mtu}`,
      "RFC 8200, section 5",
    ),
  inTunnel: (range: string, what: string): ValidationProblem =>
    problem(
      "conflict",
      `${range} takes ${what} into the tunnel, where it cannot be reached`,
      "narrow allowedIPs to what is behind the peer",
    ),
  nodeRefuses: (range: string, what: string): ValidationProblem =>
    problem(
      "node-refuses",
      `${range} takes ${what} into the tunnel, and no node accepts that`,
      "narrow allowedIPs to what is behind the peer",
    ),
  rangeTwice: (range: string, other: number): ValidationProblem =>
    problem("conflict", `${range} is a range of peers[${other}] already`, "nested ranges are fine, equal ones are not"),
  rangeRepeated: (range: string): ValidationProblem =>
    problem("repeated", `${range} stands twice in this list`, "keep one of them"),
  manifestBroken: (line: number): ValidationProblem =>
    problem("value", `line ${line} of it is not valid YAML`, "lines count from the content's first"),
  manifestNoObject: (index: number, what: string): ValidationProblem =>
    problem("value", `document ${index} of it has no ${what}`, "every object needs apiVersion and kind"),
  manifestNoNamespace: (object: string, line: number): ValidationProblem =>
    problem(
      "value",
      `line ${line} of it: ${object} has no metadata.namespace, without which k0s never makes it`,
      "add metadata.namespace, e.g. default",
    ),
  manifestEmpty: (): ValidationProblem => problem("value", "it holds no object", "an object has apiVersion and kind"),
  noFiles: (): ValidationProblem =>
    problem("value", "a stack needs at least one file", "files: [{name: NAME.yaml, content: …}]"),
  apiOffWith: (field: string): ValidationProblem =>
    problem("conflict", `${field} is given, but the API is off`, "set api.enabled: true, or take it out"),
  insecureWithCa: (): ValidationProblem =>
    problem("conflict", "insecure and an operator CA exclude each other", "take insecure out"),
  insecureOutside: (): ValidationProblem =>
    problem("conflict", "insecure needs enabled: true and no CA", "spell out enabled: true, or take insecure out"),
  caPrivateKey: (): ValidationProblem =>
    problem(
      "compromised",
      "a private key stands in operatorCA: treat it as compromised",
      "make a new CA, and put only its certificate here",
    ),
  caCount: (count: number): ValidationProblem =>
    problem(
      "value",
      `wanted exactly one PEM certificate, got ${count}`,
      "-----BEGIN CERTIFICATE----- … -----END CERTIFICATE-----",
    ),
  caBroken: (): ValidationProblem =>
    problem("value", "the certificate is damaged", "paste it again, from BEGIN to END"),
  caNotCa: (): ValidationProblem =>
    problem("value", "the certificate is not one of a CA", "basicConstraints must say CA:TRUE"),
  caNoCertSign: (): ValidationProblem =>
    problem("value", "the CA may not sign certificates", "keyUsage must hold keyCertSign"),
  caExpired: (until: string, now: string): ValidationProblem =>
    problem(
      "expired",
      `the CA expired on ${until}, and the clock says ${now}`,
      "put the new CA here, or set the clock if that is wrong",
    ),
  caNotYet: (from: string, now: string): ValidationProblem =>
    problem(
      "expired",
      `the CA is valid only from ${from}, and the clock says ${now}`,
      "set the clock if that is wrong",
    ),
  tokenForm: (why: string): ValidationProblem =>
    problem("value", `this is no k0s join token: ${why}`, "the one line that `cctl join-token` prints"),
  tokenRole: (got: string, role: string): ValidationProblem =>
    problem(
      "value",
      `the token is for a ${got}, this node is a ${role}`,
      `make one with \`cctl join-token CONTROLLER --role ${role === "worker" ? "worker" : "controller"}\``,
    ),
  tokenServer: (server: string, endpoint: string): ValidationProblem =>
    problem(
      "other-server",
      `the token leads to ${quoteUserText(server)}, the endpoint is ${quoteUserText(endpoint)}`,
      "fine if both reach the same cluster; else make the token there",
    ),
  tokenExpired: (until: string, now: string): ValidationProblem =>
    problem(
      "expired",
      `the cluster CA in the token expired on ${until}, and the clock says ${now}`,
      "make a new token on a controller, or set the clock if that is wrong",
    ),
  unlistedVersion: (version: string): ValidationProblem =>
    problem(
      "unlisted-version",
      `this release does not list ${version}`,
      "the node refuses a version other than its image's",
    ),
};
