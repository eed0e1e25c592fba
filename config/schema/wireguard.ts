import * as z from "zod";
import { clearCidrHostBits, parseCidr, parseIp } from "../values/ip.ts";
import { invalidValueMessages } from "../messages/values.ts";
import { isDnsName, isSafeInterfaceName } from "../values/names.ts";
import {
  CIDR_CONSTRAINTS,
  secretSourceSchema,
  checkedStringSchema,
  integerRangeSchema,
  boundedListSchema,
  createUnorderedListNormalizer,
  MAX_DOCUMENT_LIST_ENTRIES,
} from "./fields.ts";
import { findSourceRangeProblem, normalizeSourceRange } from "./host.ts";
import { destinationSchema } from "./links.ts";

const address = checkedStringSchema(
  (value) => (parseCidr(value) === undefined ? invalidValueMessages.ipWithPrefix(value) : undefined),
  CIDR_CONSTRAINTS,
);

/** Returns true for exactly 32 bytes in canonical base64, the only key format that `wg` accepts. */
export function isWireguardKey(value: string): boolean {
  if (!/^[A-Za-z0-9+/]{43}=$/.test(value)) return false;
  return Buffer.from(value, "base64").toString("base64") === value;
}

const key = (what: string): z.ZodString =>
  checkedStringSchema((value) => (isWireguardKey(value) ? undefined : invalidValueMessages.key32(what)), {
    pattern: "^[A-Za-z0-9+/]{43}=$",
  });

function isEndpoint(value: string): boolean {
  const match = /^(?:\[([^\]]+)\]|([^:[\]]+)):([1-9]\d{0,4})$/.exec(value);
  if (match === null || Number(match[3]) > 65535) return false;
  if (match[1] !== undefined) return parseIp(match[1])?.family === 6;
  const name = match[2] ?? "";
  return parseIp(name)?.family === 4 || isDnsName(name);
}

/** WireGuard treats zero as unset, so Corium does too. */
const absentIfZero = (value?: number): number | undefined => (value === 0 ? undefined : value);

const KEY_RULE = "a base64-encoded 32-byte key, as printed by wg";
const KEY_EXAMPLE = "oaz/T6GntS+g8BFaovEUO64kxo89I2d5WO77wRV9RH4=";
const PEER_EXAMPLE = { publicKey: KEY_EXAMPLE, endpoint: "hub.example.net:51820", allowedIPs: ["10.9.0.2/32"] };

const hubSchema = z
  .strictObject({
    operators: boundedListSchema(MAX_DOCUMENT_LIST_ENTRIES, checkedStringSchema(findSourceRangeProblem)).meta({
      class: "guarded",
      normal: createUnorderedListNormalizer(normalizeSourceRange),
      description: "Source addresses that may start connections through this interface.",
      rule: `1 to ${MAX_DOCUMENT_LIST_ENTRIES} IP addresses or ranges`,
      examples: [["10.200.0.0/24"]],
    }),
  })
  .optional()
  .meta({
    refusesNull: true,
    description:
      "Makes this interface a hub for management tunnels: operators reach the other peers, which can only respond.",
    rule: "not allowed with nodeAddress",
    examples: [{ operators: ["10.200.0.0/24"] }],
  });

export const wireguardSchema = z
  .array(
    z.strictObject({
      name: checkedStringSchema(
        (value) => (isSafeInterfaceName(value) ? undefined : invalidValueMessages.interfaceName(value)),
        {
          pattern: "^(?!\\d+$)[a-z0-9][a-z0-9-]*$",
          maxLength: 15,
        },
      ).meta({
        class: "immutable",
        description: "Name of the interface.",
        rule: "up to 15 characters of a-z, 0-9 and hyphens, not only digits; must be unique",
        examples: ["wg0"],
      }),
      address: z.union([address, z.array(address)]).meta({
        class: "immutable",
        normal: (value: string | string[]) => [value].flat(),
        description: "Address of the interface, or a list of addresses.",
        rule: "IP/prefix; must not overlap the pod or service range",
        examples: ["10.9.0.1/24", ["10.9.0.1/24", "fd09::1/64"]],
      }),
      listenPort: integerRangeSchema(0, 65535)
        .optional()
        .meta({
          class: "immutable",
          normal: absentIfZero,
          description: "UDP port to listen on. If 0 or omitted, any free port is used.",
          rule: "0 to 65535",
          examples: [51820],
        }),
      mtu: integerRangeSchema(576, 65535)
        .optional()
        .meta({
          class: "immutable",
          description: "MTU of the tunnel in bytes. Default: the kernel's default.",
          rule: "576 to 65535; at least 1280 if the interface has an IPv6 address or a peer has an IPv6 range",
          examples: [1380],
        }),
      nodeAddress: z
        .boolean()
        .default(false)
        .meta({
          class: "immutable",
          description: "Whether Kubernetes uses this interface's address as the node address.",
          rule: "allowed on only one interface, which must have an address that is not link-local",
          examples: [true],
        }),
      privateKey: key("the private key")
        .optional()
        .meta({
          class: "guarded",
          hidden: "always",
          description: "Private key of the interface.",
          rule: `${KEY_RULE}; set exactly one of privateKey, privateKeyFrom and generateKey`,
          examples: [KEY_EXAMPLE],
        }),
      privateKeyFrom: secretSourceSchema("the private key", "guarded"),
      generateKey: z
        .boolean()
        .default(false)
        .meta({
          class: "immutable",
          description:
            "Whether to generate the private key on the node and keep it there. The node's status shows the public key.",
          examples: [true],
        }),
      hub: hubSchema,
      peers: z
        .array(
          z.strictObject({
            publicKey: key("the public key").meta({
              description: "Public key of the peer.",
              rule: `${KEY_RULE}; must be unique`,
              examples: [KEY_EXAMPLE],
            }),
            endpoint: checkedStringSchema(
              (value) => (isEndpoint(value) ? undefined : invalidValueMessages.endpoint(value)),
              {
                pattern: ":[1-9][0-9]{0,4}$",
              },
            )
              .optional()
              .meta({
                description: "Address and port of the peer. If omitted, the peer must initiate the connection.",
                rule: "host:port, or [IPv6]:port",
                examples: ["hub.example.net:51820", "[2001:db8::2]:51820"],
              }),
            allowedIPs: z.array(destinationSchema).meta({
              minItems: 1,
              isSet: true,
              normal: (ranges: string[]) => [...new Set(ranges.map(clearCidrHostBits))],
              description: "IP ranges routed to the peer. If ranges are nested, the longest prefix wins.",
              rule: "at least one range as IP/prefix; two peers must not have the same range",
              examples: [["10.9.0.2/32", "192.168.40.0/24"]],
            }),
            persistentKeepalive: integerRangeSchema(0, 65535)
              .optional()
              .meta({
                normal: absentIfZero,
                description: "Seconds between keepalive packets. If 0 or omitted, none are sent.",
                rule: "0 to 65535",
                examples: [25],
              }),
            presharedKey: key("the preshared key")
              .optional()
              .meta({
                hidden: "always",
                description: "An additional symmetric key shared with the peer.",
                rule: `${KEY_RULE}; set at most one of presharedKey and presharedKeyFrom`,
                examples: [KEY_EXAMPLE],
              }),
            presharedKeyFrom: secretSourceSchema("the preshared key"),
          }),
        )
        .default([])
        .meta({
          class: "guarded",
          isSet: true,
          description: "Peers that are reachable through this interface.",
          examples: [[PEER_EXAMPLE]],
        }),
    }),
  )
  .default([])
  .meta({
    entry: "immutable",
    description:
      "WireGuard interfaces. On a running node, `cctl apply --tunnel` adds, removes or changes one that Kubernetes does not run over.",
    examples: [[{ name: "wg0", address: "10.9.0.1/24", listenPort: 51820, generateKey: true, peers: [PEER_EXAMPLE] }]],
  });
