/** Parses cloud-init's network-config, versions 1 and 2, as far as it describes physical interfaces. */
import { z } from "zod";
import { getIpFamily, parseCidr, parseIp } from "../../config/ip.ts";
import { isDnsName, isMacAddress, normalizeInterfaceMatch } from "../../config/names.ts";
import { getValueAtPath } from "../../config/path.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { parseSeedYaml } from "./parse.ts";

export interface SeedRoute {
  readonly to: string;
  readonly via?: string | undefined;
  readonly metric?: number | undefined;
}

export interface SeedInterface {
  /** A MAC address, or a name that may have wildcards. */
  readonly match: string;
  readonly addresses: readonly string[];
  readonly dhcp4: boolean;
  readonly dhcp6: boolean;
  readonly routes: readonly SeedRoute[];
  readonly mtu: number | undefined;
  readonly dnsServers: readonly string[];
  readonly searchDomains: readonly string[];
}

const ONLY_PHYSICAL = "only physical interfaces are supported";

/** cloud-init accepts a single value in place of a list, and Proxmox may leave a list's key without a value. */
const listOf = <T extends z.ZodType>(item: T) =>
  z.preprocess((value) => (value ? [value].flat() : []), z.array(item).max(64)).default([]);

const ip = z.string().refine((text) => parseIp(text) !== undefined, "expected an IP address");
const cidr = z
  .string()
  .refine((text) => parseCidr(text) !== undefined, "expected an IP address with its prefix length");
const domain = z.string().refine((text) => isDnsName(text.replace(/\.$/, "")), "expected a domain name");
const mac = z.string().refine(isMacAddress, "expected a MAC address").transform(normalizeInterfaceMatch);
const name = z.string().regex(/^[\w.:@*?-]{1,32}$/, "expected an interface name");
const number = z
  .string()
  .regex(/^\d{1,5}$/, "expected a number of up to 5 digits")
  .transform(Number);
const flag = z.stringbool().default(false);

const defaultDestination = (via = ""): string => (getIpFamily(via) === 6 ? "::/0" : "0.0.0.0/0");
const routesVia = (via: string | undefined): readonly SeedRoute[] =>
  via === undefined ? [] : [{ to: defaultDestination(via), via }];

/** Appends a netmask or a prefix length. A netmask with gaps gives an invalid CIDR. */
function withPrefix(address: string, netmask = ""): string {
  if (address.includes("/")) return address;
  const mask = parseIp(netmask);
  const bits = mask?.value.toString(2).padStart(mask.family === 4 ? 32 : 128, "0");
  return `${address}/${/^(1*)0*$/.exec(bits ?? "none")?.[1]?.length ?? netmask}`;
}

const optionalText = z.string().optional();
const v1Range = { netmask: optionalText, prefix: optionalText, gateway: ip.optional() };

const v1Route = z
  .object({ ...v1Range, network: optionalText, destination: optionalText, metric: number.optional() })
  .transform(({ network, destination, netmask, prefix, gateway, metric }): SeedRoute => {
    return { to: withPrefix(network ?? destination ?? "", prefix ?? netmask), via: gateway, metric };
  })
  .refine(({ to }) => parseCidr(to) !== undefined, "expected a network with its netmask or prefix length");

const v1Subnet = z
  .object({
    ...v1Range,
    type: z
      .string()
      .regex(/^(?:static6?|dhcp[46]?|ipv6_.+|manual)$/, "expected static, static6, dhcp4, dhcp6 or ipv6_slaac"),
    address: z.string().default(""),
    routes: listOf(v1Route),
    dns_nameservers: listOf(ip),
    dns_search: listOf(domain),
  })
  .transform((subnet) => ({ ...subnet, address: withPrefix(subnet.address, subnet.prefix ?? subnet.netmask) }))
  .refine(
    ({ type, address }) => !type.startsWith("static") || parseCidr(address) !== undefined,
    "expected an address with its netmask or prefix length",
  );

const v1Entry = z.discriminatedUnion(
  "type",
  [
    z.object({
      type: z.literal("physical"),
      name,
      mac_address: mac.optional(),
      mtu: number.optional(),
      subnets: listOf(v1Subnet),
    }),
    z.object({ type: z.literal("nameserver"), address: listOf(ip), search: listOf(domain), interface: optionalText }),
    z.object({ type: z.literal("loopback") }),
  ],
  { error: ONLY_PHYSICAL },
);

function convertVersion1(entries: readonly z.output<typeof v1Entry>[]): readonly SeedInterface[] {
  const resolvers = entries.filter((entry) => entry.type === "nameserver");
  return entries
    .filter((entry) => entry.type === "physical")
    .map(({ subnets, ...entry }) => {
      const own = resolvers.filter((resolver) => (resolver.interface ?? entry.name) === entry.name);
      return {
        match: entry.mac_address ?? entry.name,
        addresses: subnets.filter(({ type }) => type.startsWith("static")).map(({ address }) => address),
        dhcp4: subnets.some(({ type }) => type === "dhcp" || type === "dhcp4"),
        dhcp6: subnets.some(({ type }) => type === "dhcp6" || type.startsWith("ipv6_")),
        routes: subnets.flatMap(({ gateway, routes }) => [...routesVia(gateway), ...routes]),
        mtu: entry.mtu,
        dnsServers: [...subnets.flatMap((subnet) => subnet.dns_nameservers), ...own.flatMap(({ address }) => address)],
        searchDomains: [...subnets.flatMap((subnet) => subnet.dns_search), ...own.flatMap(({ search }) => search)],
      };
    });
}

const v2Route = z.object({
  to: z.union([z.literal("default"), cidr]),
  via: ip.optional(),
  metric: number.optional(),
  // Without these two keys, a route would have another meaning.
  table: z.never("routing tables are not supported").optional(),
  type: z.literal("unicast").optional(),
});

const v2Ethernet = z.object({
  match: z.object({ macaddress: mac.optional(), name: name.default("*") }).optional(),
  addresses: listOf(cidr),
  dhcp4: flag,
  dhcp6: flag,
  gateway4: ip.optional(),
  gateway6: ip.optional(),
  routes: listOf(v2Route),
  mtu: number.optional(),
  nameservers: z.object({ addresses: listOf(ip), search: listOf(domain) }).optional(),
});

const convertVersion2 = (ethernets: Readonly<Record<string, z.output<typeof v2Ethernet>>>): readonly SeedInterface[] =>
  Object.entries(ethernets).map(([id, { match, gateway4, gateway6, routes, mtu, nameservers, ...addressing }]) => ({
    ...addressing,
    match: match?.macaddress ?? match?.name ?? id,
    routes: [
      ...[gateway4, gateway6].flatMap(routesVia),
      ...routes.map(({ to, via, metric }) => ({ to: to === "default" ? defaultDestination(via) : to, via, metric })),
    ],
    mtu,
    dnsServers: nameservers?.addresses ?? [],
    searchDomains: nameservers?.search ?? [],
  }));

const unsupported = z.strictObject({}, ONLY_PHYSICAL).optional();

const networkConfigSchema = z.discriminatedUnion(
  "version",
  [
    z.object({ version: z.literal("1"), config: listOf(v1Entry) }),
    z.object({
      version: z.literal("2"),
      ethernets: z.record(name, v2Ethernet).default({}),
      bonds: unsupported,
      bridges: unsupported,
      vlans: unsupported,
    }),
  ],
  { error: "expected version 1 or 2" },
);

/** Returns the interfaces that get an address. An error names the first field that is invalid. */
export function parseNetworkConfig(bytes: Uint8Array): Result<readonly SeedInterface[], string> {
  const yaml = parseSeedYaml(bytes);
  if (!yaml.ok) return yaml;
  const root = getValueAtPath(yaml.value, ["network"]) ?? yaml.value;
  const isEmpty = z.strictObject({}).safeParse(root).success;
  if (isEmpty || getValueAtPath(root, ["config"]) === "disabled") return ok([]);
  const { data, error } = networkConfigSchema.safeParse(root);
  if (data === undefined) {
    const [issue] = error.issues;
    return err([z.core.toDotPath(issue?.path ?? []), issue?.message].filter(Boolean).join(": "));
  }
  const interfaces = data.version === "1" ? convertVersion1(data.config) : convertVersion2(data.ethernets);
  return ok(interfaces.filter(({ addresses, dhcp4, dhcp6 }) => addresses.length > 0 || dhcp4 || dhcp6));
}
