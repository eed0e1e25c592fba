/** Validates a parsed ClusterConfig as k0s does, with the same messages. */
import { isIP } from "node:net";
import {
  valueAtPath,
  findNicByMac,
  findDefaultRouteNic,
  listAtPath,
  numberAtPath,
  stringAtPath,
  stripPortFromAddress,
} from "./config-values.ts";
import { isRecord } from "./schema.ts";

const DNS_NAME = /^([a-zA-Z0-9_][a-zA-Z0-9_-]{0,62})(\.[a-zA-Z0-9_][a-zA-Z0-9_-]{0,62})*[._]?$/;
const RELEASE_NAME = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";
const LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?";
const RESERVED_KUBELET = ["clusterDNS", "clusterDomain", "staticPodURL"];

type Problems = readonly string[];

const invalid = (path: string, value: unknown, detail: string): string =>
  `${path}: Invalid value: ${JSON.stringify(value)}: ${detail}`;
const unsupported = (path: string, value: unknown, allowed: readonly string[]): string =>
  `${path}: Unsupported value: ${JSON.stringify(value)}: supported values: ${allowed.map((each) => `"${each}"`).join(", ")}`;
const oneOf = (path: string, value: unknown, allowed: readonly string[]): Problems =>
  value === undefined || allowed.some((each) => each === value) ? [] : [unsupported(path, value, allowed)];
const validatePort = (path: string, value: number): Problems =>
  value >= 1 && value <= 65_535 ? [] : [invalid(path, value, "must be between 1 and 65535, inclusive")];
const isHost = (text: string): boolean => isIP(text) !== 0 || DNS_NAME.test(text);
const prefixWith = (name: string, problems: Problems): Problems => problems.map((problem) => `${name}: ${problem}`);

/** Returns the IP version of a CIDR, 4 or 6, or 0 if it is invalid. */
function cidrFamily(cidr: string): number {
  const [address = "", bits = "", more] = cidr.split("/");
  const version = isIP(address);
  return more === undefined && /^\d+$/.test(bits) && Number(bits) <= (version === 4 ? 32 : 128) ? version : 0;
}

function validateApi(spec: unknown): Problems {
  const found: string[] = [];
  const address = stringAtPath(spec, "address");
  const external = stringAtPath(spec, "externalAddress");
  if (isIP(address) === 0) found.push(invalid("address", address, "invalid IP address"));
  if (["0.0.0.0", "::"].includes(address)) found.push(invalid("address", address, "invalid INADDR_ANY"));
  if (external !== "" && !isHost(stripPortFromAddress(external)))
    found.push(invalid("externalAddress", external, "invalid IP address / DNS name"));
  // As in k0s, the message shows `address` instead of `externalAddress`.
  if (["0.0.0.0", "::"].includes(external)) found.push(invalid("externalAddress", address, "invalid INADDR_ANY"));
  found.push(
    ...validatePort("k0sApiPort", numberAtPath(spec, 9443, "k0sApiPort")),
    ...validatePort("port", numberAtPath(spec, 6443, "port")),
  );
  listAtPath(spec, "sans").forEach((san, index) => {
    if (!isHost(String(san))) found.push(invalid(`sans[${index}]`, san, "invalid IP address / DNS name"));
  });
  return found;
}

function validateCidrs(network: unknown, featureGates: string): Problems {
  const [pods, services] = [stringAtPath(network, "podCIDR"), stringAtPath(network, "serviceCIDR")];
  const found: string[] = [];
  const isDual = valueAtPath(network, "dualStack", "enabled") === true;
  if (cidrFamily(pods) === 0) found.push(invalid("podCIDR", pods, "invalid CIDR address"));
  if (cidrFamily(services) === 0) found.push(invalid("serviceCIDR", services, "invalid CIDR address"));
  if (found.length === 0) {
    if (cidrFamily(pods) !== cidrFamily(services))
      found.push(invalid("podCIDR", pods, "podCIDR and serviceCIDR must be both IPv4 or IPv6"));
    if (!isDual && cidrFamily(pods) === 6 && !/(?:^|,)IPv6SingleStack=true/.test(featureGates))
      found.push(
        invalid("podCIDR", pods, "feature gate IPv6SingleStack must be explicitly enabled to use IPv6 single stack"),
      );
  }
  if (!isDual) return found;
  for (const name of ["IPv6podCIDR", "IPv6serviceCIDR"]) {
    const value = stringAtPath(network, "dualStack", name);
    const path = `dualStack.${name}`;
    if (cidrFamily(value) === 0) found.push(invalid(path, value, "invalid CIDR address"));
    else if (cidrFamily(value) === 4) found.push(invalid(path, value, "must be an IPv6 CIDR, not IPv4"));
  }
  for (const [name, value] of [
    ["podCIDR", pods],
    ["serviceCIDR", services],
  ] as const)
    if (cidrFamily(value) !== 4) found.push(invalid(name, value, `if DualStack is enabled, ${name} must be IPv4`));
  if (stringAtPath(network, "provider") === "calico" && stringAtPath(network, "calico", "mode") !== "bird")
    found.push("calico.mode: Forbidden: dual-stack for calico is only supported for mode `bird`");
  return found;
}

function validateNetwork(spec: unknown, featureGates: string): Problems {
  const domain = stringAtPath(spec, "clusterDomain");
  const mode = stringAtPath(spec, "kubeProxy", "mode") || "iptables";
  const nllb = valueAtPath(spec, "nodeLocalLoadBalancing");
  const proxies = ["envoyProxy", "traefik"].flatMap((name) =>
    isRecord(valueAtPath(nllb, name))
      ? [
          ...validatePort(
            `nodeLocalLoadBalancing.${name}.apiServerBindPort`,
            numberAtPath(nllb, 7443, name, "apiServerBindPort"),
          ),
          ...validatePort(
            `nodeLocalLoadBalancing.${name}.konnectivityServerBindPort`,
            numberAtPath(nllb, 7132, name, "konnectivityServerBindPort"),
          ),
        ]
      : [],
  );
  return [
    ...oneOf("provider", valueAtPath(spec, "provider"), ["kuberouter", "calico", "custom"]),
    ...validateCidrs(spec, featureGates),
    ...(DNS_NAME.test(domain) ? [] : [invalid("clusterDomain", domain, "invalid DNS name")]),
    ...oneOf("addressFamily", valueAtPath(spec, "primaryAddressFamily"), ["IPv4", "IPv6"]),
    ...(valueAtPath(spec, "kubeProxy", "disabled") === true ||
    ["iptables", "ipvs", "userspace", "nftables"].includes(mode)
      ? []
      : [`unsupported mode ${mode} for kubeProxy config`]),
    ...(stringAtPath(spec, "provider") === "calico"
      ? oneOf("calico.mode", valueAtPath(spec, "calico", "mode"), ["bird", "vxlan", "ipip"])
      : []),
    ...oneOf("nodeLocalLoadBalancing.type", valueAtPath(nllb, "type"), ["EnvoyProxy", "Traefik"]),
    ...proxies,
  ];
}

function validateVrrpInstance(instance: unknown): Problems {
  const found: string[] = [];
  const nic = stringAtPath(instance, "interface");
  // k0s does not check that a named interface exists. It only looks up a MAC address or the default route's interface.
  if (nic === "" && findDefaultRouteNic() === undefined)
    found.push("failed to get default NIC: no default route found");
  if (/^(?:[0-9a-f]{2}:){5}[0-9a-f]{2}$/i.test(nic) && findNicByMac(nic) === undefined)
    found.push(`failed to get NIC for MAC address ${nic}: interface with MAC address ${nic} not found`);
  const router = numberAtPath(instance, 51, "virtualRouterID");
  if (router < 0 || router > 255) found.push("VirtualRouterID must be in the range of 1-255");
  const password = stringAtPath(instance, "authPass");
  if (password === "") found.push("AuthPass must be defined");
  if (Buffer.byteLength(password) > 8) found.push("AuthPass must be 8 characters or less");
  const addresses = listAtPath(instance, "virtualIPs").map(String);
  if (addresses.length === 0) found.push("VirtualIPs must be defined");
  for (const address of addresses)
    if (cidrFamily(address) === 0) found.push(`VirtualIPs must be a CIDR. Got: ${address}`);
  const source = stringAtPath(instance, "unicastSourceIP");
  const peers = listAtPath(instance, "unicastPeers").map(String);
  if (peers.length > 0 && isIP(source) === 0)
    found.push(`UnicastPeers require a valid UnicastSourceIP. Got: ${source}`);
  for (const peer of peers) {
    if (isIP(peer) === 0) found.push(`UnicastPeers require valid IP addresses. Got: ${peer}`);
    if (peer === source) found.push(`UnicastPeers must not contain the UnicastSourceIP. Got: ${peer}`);
  }
  return found;
}

function validateCplb(spec: unknown): Problems {
  const type = stringAtPath(spec, "type");
  return [
    ...(["", "Keepalived"].includes(type) ? [] : [`unsupported CPLB type: ${type}. Only allowed value: Keepalived`]),
    ...listAtPath(spec, "keepalived", "vrrpInstances").flatMap(validateVrrpInstance),
    ...listAtPath(spec, "keepalived", "virtualServers")
      .map((server) => stringAtPath(server, "ipAddress"))
      .filter((address) => isIP(address) === 0)
      .map((address) => `invalid IP address: ${address}`),
  ];
}

function validateExtensions(spec: unknown): Problems {
  const repositories = listAtPath(spec, "helm", "repositories").flatMap((repository) => {
    if (stringAtPath(repository, "name") === "") return ["repository must have Name field not empty"];
    return stringAtPath(repository, "url") === "" ? ["repository must have URL field not empty"] : [];
  });
  const charts = listAtPath(spec, "helm", "charts").flatMap((chart) => {
    const name = stringAtPath(chart, "name");
    if (name === "") return ["chart must have Name field not empty"];
    if (name.length > 53 || !new RegExp(RELEASE_NAME).test(name))
      return [`invalid release name, must match regex ${RELEASE_NAME} and the length must not be longer than 53`];
    if (stringAtPath(chart, "chartname") === "") return ["chart must have ChartName field not empty"];
    return stringAtPath(chart, "namespace") === "" ? ["chart must have TargetNS field not empty"] : [];
  });
  return [...repositories, ...charts];
}

function validateWorkerProfiles(profiles: readonly unknown[]): Problems {
  return profiles.flatMap((profile, index) => {
    const path = `workerProfiles[${index}]`;
    const name = stringAtPath(profile, "name");
    const values = valueAtPath(profile, "values");
    const isLabel = name.length <= 63 && new RegExp(`^${LABEL}$`).test(name);
    return [
      ...(name === "" ? [`${path}.name: Required value`] : []),
      ...(name === "" || isLabel
        ? []
        : [
            invalid(
              `${path}.name`,
              name,
              `a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '${LABEL}')`,
            ),
          ]),
      ...RESERVED_KUBELET.filter((key) => isRecord(values) && key in values).map(
        (key) => `${path}.values.${key}: Forbidden: may not be used in k0s worker profiles`,
      ),
    ];
  });
}

/** Returns the validation errors in sorted order, because k0s checks its sections in a different order each time. */
export function validateSimClusterSpec(spec: unknown, featureGates: string): Problems {
  const balancing = valueAtPath(spec, "network", "controlPlaneLoadBalancing");
  const isBalanced = valueAtPath(spec, "network", "nodeLocalLoadBalancing", "enabled") === true;
  const found = [
    ...prefixWith("api", validateApi(valueAtPath(spec, "api"))),
    ...prefixWith("storage", oneOf("type", valueAtPath(spec, "storage", "type"), ["etcd", "kine"])),
    ...prefixWith("network", validateNetwork(valueAtPath(spec, "network"), featureGates)),
    ...prefixWith("extensions", validateExtensions(valueAtPath(spec, "extensions"))),
    ...prefixWith("konnectivity", validatePort("adminPort", numberAtPath(spec, 8133, "konnectivity", "adminPort"))),
    ...prefixWith("konnectivity", validatePort("agentPort", numberAtPath(spec, 8132, "konnectivity", "agentPort"))),
    ...oneOf("default_pull_policy", valueAtPath(spec, "images", "default_pull_policy"), [
      "Always",
      "IfNotPresent",
      "Never",
    ]),
    ...validateWorkerProfiles(listAtPath(spec, "workerProfiles")),
    ...(isBalanced && stringAtPath(spec, "api", "externalAddress") !== ""
      ? [
          "network.nodeLocalLoadBalancing.enabled: Forbidden: node-local load balancing cannot be used in conjunction with an external Kubernetes API server address",
        ]
      : []),
    ...prefixWith("controlPlaneLoadBalancing", validateCplb(balancing)),
  ];
  return prefixWith("spec", found).toSorted();
}
