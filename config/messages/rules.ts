import { scheduleHints } from "./calendar.ts";
import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

/** The names that messages use for IP address ranges. */
export const ipRangeLabelsForMessages = {
  link: "the link's subnet",
  podCIDR: "the pod range",
  serviceCIDR: "the service range",
  endpoint: (address: string): string => `the endpoint of a peer (${address})`,
  virtualIP: (address: string): string => `the virtual IP (${address})`,
  overlay: (name: string | undefined): string => `the address of ${name ?? "an overlay"}`,
};

/** Messages for validation rules that involve more than one field. */
export const crossFieldValidationMessages = {
  roleMissing: (): ValidationProblem =>
    problem(
      "missing",
      "role is required when the API is disabled",
      "set role; without the API, it cannot be set later",
    ),
  tokenMissing: (): ValidationProblem =>
    problem(
      "missing",
      "a worker needs a join token",
      "set join.token or join.tokenFrom; create a token with `cctl join-token CONTROLLER`",
    ),
  joinWithoutToken: (): ValidationProblem =>
    problem(
      "missing",
      "join has no token, so this controller would create a new cluster instead of joining one",
      "set join.token or join.tokenFrom, or remove join to create a new cluster",
    ),
  secretMissing: (first: string, second: string): ValidationProblem =>
    problem(
      "missing",
      `either ${first} or ${second} is required`,
      `use ${second} to keep the secret out of the document`,
    ),
  keyMissing: (): ValidationProblem =>
    problem(
      "missing",
      "one of privateKey, privateKeyFrom or generateKey is required",
      "set generateKey: true to generate a key on the node",
    ),
  sourceMissing: (): ValidationProblem =>
    problem("missing", "either url or file is required", "set url to an https URL, or file to a path on the node"),
  exclusive: (first: string, second: string): ValidationProblem =>
    problem("conflict", `${first} and ${second} are mutually exclusive`, "keep one of them"),
  authFileWithoutUrl: (): ValidationProblem =>
    problem("conflict", "authFile can only be used with url", "remove authFile, or use url instead of file"),
  singleJoins: (): ValidationProblem =>
    problem("role", "a node with role single cannot join a cluster", "remove join, or choose another role"),
  notOnWorker: (what: string): ValidationProblem =>
    problem(
      "role",
      `${what} can only be set on controllers, not on a worker`,
      "move the setting to the controllers' documents",
    ),
  patchOnWorker: (): ValidationProblem =>
    problem(
      "no-effect",
      "a worker has no k0s.yaml, so the patch is ignored except for what its firewall, proxy and kubelet need",
      "move the patch to the controllers' documents",
    ),
  haRole: (role: string): ValidationProblem =>
    problem("role", `HA is not supported for role ${role}`, "use role controller or controller+worker"),
  notEnabled: (block: string, field: string): ValidationProblem =>
    problem(
      "conflict",
      `${field} is set, but ${block} is not enabled`,
      `set ${block}.enabled: true, or remove ${field}`,
    ),
  exampleRecipient: (): ValidationProblem =>
    problem(
      "example-key",
      "this key is an example from the manual, so no backup is encrypted to it, and the node is degraded",
      "remove it; without backup.recipients, your own key is used",
    ),
  manyRecipients: (count: number, max: number): ValidationProblem =>
    problem(
      "value",
      `expected at most ${max} recipients, got ${count}`,
      "remove some; several operators can share one key",
    ),
  manySenders: (count: number, max: number): ValidationProblem =>
    problem(
      "value",
      `expected at most ${max} senders, got ${count}`,
      "store the backups of some senders on another node",
    ),
  duplicateSender: (): ValidationProblem =>
    problem(
      "conflict",
      "another sender has the same fingerprint",
      "a fingerprint identifies one node: remove one of the entries",
    ),
  imagesWithoutPods: (): ValidationProblem =>
    problem(
      "no-effect",
      "image bundles are not downloaded on a controller, which runs no pods",
      "move images to the workers' documents",
    ),
  imagesPulledAlways: (): ValidationProblem =>
    problem(
      "overruled",
      "with pull policy Always, k0s pulls from the registries even if an image bundle has the image",
      "use IfNotPresent or Never",
    ),
  sendersWithoutApi: (): ValidationProblem =>
    problem(
      "overruled",
      "this node cannot receive backups, because its API is disabled",
      "enable the API, or remove the senders",
    ),
  haEndpointMissing: (): ValidationProblem =>
    problem("missing", "HA requires cluster.endpoint", "set it to the virtual IP, or to a DNS name for the virtual IP"),
  haBoundary: (address: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(address)} is the network or broadcast address of its subnet`,
      "use a free host address in the subnet",
    ),
  haAddressMissing: (): ValidationProblem =>
    problem("missing", "HA requires a virtual IP", "e.g. virtualIP: 192.0.2.100/24"),
  haEndpoint: (endpoint: string, address: string): ValidationProblem =>
    problem(
      "conflict",
      `the cluster endpoint ${endpoint} is not the virtual IP ${address}`,
      "set cluster.endpoint to the virtual IP, or to a DNS name for it",
    ),
  sqliteController: (): ValidationProblem =>
    problem(
      "conflict",
      "sqlite is only supported in a cluster with a single controller",
      "use etcd, or role single or controller+worker",
    ),
  sqliteJoin: (): ValidationProblem =>
    problem("conflict", "a controller that uses sqlite cannot join a cluster; it would create a new one", "use etcd"),
  sqliteHa: (): ValidationProblem =>
    problem("conflict", "HA requires etcd: sqlite cannot be shared between controllers", "use etcd"),
  peerIsVirtual: (address: string): ValidationProblem =>
    problem(
      "conflict",
      `${address} is the virtual IP, not a peer`,
      "list the other controllers by their own addresses",
    ),
  peerFamily: (address: string, virtual: string): ValidationProblem =>
    problem(
      "conflict",
      `keepalived ignores peer ${address}, because its IP family differs from the virtual IP ${virtual}`,
      "list the other controllers by addresses in the same family as the virtual IP",
    ),
  overlayIsVirtual: (address: string, overlay: string | undefined): ValidationProblem =>
    problem(
      "conflict",
      `${address} is both the virtual IP and the address of overlay ${overlay ?? ""}`,
      "the virtual IP moves between nodes: choose an address that no interface uses",
    ),
  passwordComment: (): ValidationProblem =>
    problem(
      "read-as-comment",
      "keepalived treats a password that starts with # or ! as a comment",
      "start the password with a letter or digit",
    ),
  overlap: (what: string, range: string, other: string, otherRange: string): ValidationProblem =>
    problem("conflict", `${what} ${range} overlaps ${other} ${otherRange}`, "change one of the two ranges"),
  addressInRange: (address: string, other: string, range: string): ValidationProblem =>
    problem(
      "conflict",
      `the virtual IP ${address} is inside ${other} ${range}`,
      "choose an address outside that range",
    ),
  duplicateName: (kind: string, name: string): ValidationProblem =>
    problem("conflict", `two ${kind} are named ${quoteUserText(name)}`, "rename one of them"),
  duplicateTaint: (key: string, effect: string): ValidationProblem =>
    problem("conflict", `duplicate taint ${key} with effect ${effect}`, "keep one of them"),
  duplicateKeyOf: (what: string): ValidationProblem =>
    problem(
      "conflict",
      `another ${what} has the same public key`,
      "a key identifies one machine: merge the entries, or correct the key",
    ),
  undeclaredRepository: (name: string): ValidationProblem =>
    problem(
      "reference",
      `no add-on declares the repository ${quoteUserText(name)}`,
      "declare it in one add-on with repository: {name, url}",
    ),
  notReadAsText: (text: string): ValidationProblem =>
    problem(
      "value",
      `k0s does not parse ${quoteUserText(text)} as a string, which stops it from installing, upgrading or removing any add-on`,
      "choose a name that is not a number or y, n, on, off, yes, no, true, false or null",
    ),
  repositoryTwice: (name: string): ValidationProblem =>
    problem(
      "conflict",
      `the repository ${quoteUserText(name)} is declared with two different URLs`,
      "rename one of them",
    ),
  handoverCni: (): ValidationProblem =>
    problem("conflict", "a CNI handover requires cni: custom", "set network.cni: custom, or remove the handover"),
  handoverStack: (name: string): ValidationProblem =>
    problem(
      "reference",
      `stack ${quoteUserText(name)} not found in manifests`,
      "use the name of the stack that installs the CNI",
    ),
  handoverNeeds: (mode: string, what: string): ValidationProblem =>
    problem("missing", `mode ${mode} requires ${what}`, `set ${what}, or set mode: disabled`),
  scheduleWithoutMode: (): ValidationProblem =>
    problem(
      "conflict",
      "an upgrade schedule is set, but automatic is none",
      "set automatic to download or apply, or remove the schedule",
    ),
  scheduleWindow: (start: string, isHourRange: boolean): ValidationProblem =>
    problem(
      "schedule-window",
      `a schedule is a start time, not a window: ${isHourRange ? "this one starts a run in every hour of the range" : "systemd reads this range as minutes or seconds of its first hour"}`,
      scheduleHints.write(start),
    ),
  upgradesWithoutSource: (): ValidationProblem =>
    problem("no-source", "the node cannot check for new releases, because no source is set", "set upgrades.source.url"),
  automaticWhileExternal: (automatic: string): ValidationProblem =>
    problem(
      "overruled",
      `automatic: ${automatic} has no effect with mode external; the node only reports new releases`,
      "remove automatic or mode",
    ),
  secondNodeAddress: (other: string | undefined): ValidationProblem =>
    problem(
      "conflict",
      `${other ?? "another interface"} already provides the node address`,
      "set nodeAddress on only one interface",
    ),
  nodeAddressLinkLocal: (address: string): ValidationProblem =>
    problem(
      "value",
      `${address} is link-local, which Kubernetes does not accept as a node address`,
      "add another address to the overlay, e.g. 10.9.0.1/24",
    ),
  portTwice: (port: number, other: string | undefined): ValidationProblem =>
    problem(
      "conflict",
      `${other ?? "another interface"} already listens on port ${port}`,
      "use a different port for each interface",
    ),
  addressTwice: (address: string, other: string | undefined): ValidationProblem =>
    problem("conflict", `${address} is already assigned to ${other ?? "another interface"}`, "choose another address"),
  ownKey: (): ValidationProblem =>
    problem("conflict", "the peer's public key is this interface's own key", "use the public key of the other machine"),
  mtuIpv6: (mtu: number): ValidationProblem =>
    problem(
      "value",
      `the interface carries IPv6 (its own or a peer's), which needs an MTU of at least 1280, got ${mtu}`,
      "raise the mtu (see RFC 8200, section 5)",
    ),
  inTunnel: (range: string, what: string): ValidationProblem =>
    problem(
      "conflict",
      `${range} routes ${what} into the tunnel, making it unreachable`,
      "narrow allowedIPs to the networks behind the peer",
    ),
  sharedStack: (name: string): ValidationProblem =>
    problem(
      "shared-stack",
      `k0s uses the stack name ${quoteUserText(name)} itself, and deletes this stack's objects when the leading controller changes`,
      "add your own prefix to the name",
    ),
  nodeRefuses: (range: string, what: string): ValidationProblem =>
    problem(
      "node-refuses",
      `${range} routes ${what} into the tunnel, which the node will refuse`,
      "narrow allowedIPs to the networks behind the peer",
    ),
  rangeTwice: (range: string, other: number): ValidationProblem =>
    problem(
      "conflict",
      `${range} is already routed to peers[${other}]`,
      "the ranges of two peers may be nested, but not identical",
    ),
  rangeRepeated: (range: string): ValidationProblem =>
    problem("repeated", `${range} appears twice in this list`, "keep one of them"),
  manifestBroken: (line: number, cause: ValidationProblem): ValidationProblem =>
    problem("value", `invalid YAML on line ${line} of the manifest: ${cause.message}`, cause.hint),
  manifestNoObject: (index: number, what: string): ValidationProblem =>
    problem("value", `YAML document ${index} of the manifest has no ${what}`, "every object needs apiVersion and kind"),
  manifestNoNamespace: (object: string, line: number): ValidationProblem =>
    problem(
      "value",
      `manifest line ${line}: ${object} has no metadata.namespace, so k0s will not create it`,
      "add metadata.namespace, e.g. default",
    ),
  manifestEmpty: (): ValidationProblem =>
    problem("value", "the manifest contains no Kubernetes objects", "add an object with apiVersion and kind"),
  noFiles: (): ValidationProblem =>
    problem("value", "a stack needs at least one file", "e.g. files: [{name: NAME.yaml, content: …}]"),
  apiOffWith: (field: string): ValidationProblem =>
    problem("conflict", `${field} is set, but the API is disabled`, `set api.enabled: true, or remove ${field}`),
  insecureWithCa: (): ValidationProblem =>
    problem("conflict", "insecure and an operator CA are mutually exclusive", "remove insecure"),
  insecureOutside: (): ValidationProblem =>
    problem(
      "conflict",
      "insecure requires enabled: true and no operator CA",
      "set enabled: true explicitly, or remove insecure",
    ),
  caPrivateKey: (): ValidationProblem =>
    problem(
      "compromised",
      "operatorCA contains a private key: treat it as compromised",
      "create a new CA, and put only its certificate here",
    ),
  caCount: (count: number): ValidationProblem =>
    problem(
      "value",
      `expected exactly one PEM certificate, got ${count}`,
      "-----BEGIN CERTIFICATE----- … -----END CERTIFICATE-----",
    ),
  caBroken: (): ValidationProblem =>
    problem("value", "the certificate is malformed", "paste it again, from BEGIN to END"),
  caNotCa: (): ValidationProblem =>
    problem("value", "the certificate is not a CA certificate", "basicConstraints must include CA:TRUE"),
  caNoCertSign: (): ValidationProblem =>
    problem("value", "the CA is not allowed to sign certificates", "keyUsage must include keyCertSign"),
  caExpired: (until: string, now: string): ValidationProblem =>
    problem(
      "expired",
      `the CA certificate expired on ${until} (the current date is ${now})`,
      "replace the CA certificate, or correct the clock if the date is wrong",
    ),
  caNotYet: (from: string, now: string): ValidationProblem =>
    problem(
      "expired",
      `the CA certificate is not valid until ${from} (the current date is ${now})`,
      "correct the clock if the date is wrong",
    ),
  tokenForm: (why: string): ValidationProblem =>
    problem("value", `invalid k0s join token: ${why}`, "paste the single line that `cctl join-token` prints"),
  tokenRole: (got: string, role: string): ValidationProblem =>
    problem(
      "value",
      `the join token is for a ${got}, but this node is a ${role}`,
      `create a token with \`cctl join-token CONTROLLER --role ${role === "worker" ? "worker" : "controller"}\``,
    ),
  tokenServer: (server: string, endpoint: string): ValidationProblem =>
    problem(
      "other-server",
      `the join token points to ${quoteUserText(server)}, but the cluster endpoint is ${quoteUserText(endpoint)}`,
      "ignore this if both reach the same cluster; otherwise create the token on the right cluster",
    ),
  tokenExpired: (until: string, now: string): ValidationProblem =>
    problem(
      "expired",
      `the cluster CA in the join token expired on ${until} (the current date is ${now})`,
      "create a new token on a controller, or correct the clock if the date is wrong",
    ),
  auditLogWithoutPolicy: (): ValidationProblem =>
    problem(
      "no-effect",
      "the API server writes no audit log without an audit-policy-file",
      "remove this argument, and set kubernetes.audit: true",
    ),
  defeatedByPatch: (field: string, argument: string): ValidationProblem =>
    problem("conflict", `${field} does not work with the ${argument} in k0s.patch`, "remove that argument"),
  ownApiServerFile: (field: string, argument: string): ValidationProblem =>
    problem(
      "conflict",
      `${field} cannot be used while k0s.patch gives the API server its own ${argument}`,
      `remove ${field} to keep your own file`,
    ),
  unlistedVersion: (version: string): ValidationProblem =>
    problem(
      "unlisted-version",
      `this release does not list version ${version} as supported`,
      "a node refuses any version other than the one in its image",
    ),
};
