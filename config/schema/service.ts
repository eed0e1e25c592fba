import * as z from "zod";
import { isUnicastAddress, parseCidr, parseIp } from "../values/ip.ts";
import { invalidValueMessages } from "../messages/values.ts";
import { isLinkName, isMacAddress, normalizeInterfaceMatch } from "../values/names.ts";
import {
  absentIfEmpty,
  nonEmptyStringSchema,
  CIDR_CONSTRAINTS,
  secretSourceSchema,
  checkedStringSchema,
  integerRangeSchema,
} from "./fields.ts";
import { apiAllowFromSchema, apiListenSchema } from "./host.ts";
import { getValueAtPath } from "../path.ts";

const peerAddress = checkedStringSchema((value) => {
  const ip = parseIp(value);
  if (ip === undefined) return invalidValueMessages.ip(value);
  return isUnicastAddress(ip) ? undefined : invalidValueMessages.noHostAddress(value);
});

/** The VRRP router ID that k0s uses if none is configured. */
export const K0S_DEFAULT_VRRP_ROUTER_ID = 51;

/** Takes an `ha` block as it is written. */
export const isHaEnabled = (block: unknown): boolean =>
  (getValueAtPath(block, ["enabled"]) ?? Object.values(block ?? {}).some((value) => value !== null)) === true;

export const haSchema = z
  .strictObject({
    enabled: z
      .boolean()
      .default(false)
      .meta({
        class: "immutable",
        normal: (_: unknown, document) => isHaEnabled(document["ha"]),
        description: "Whether the controllers share a virtual IP. Default: true if any other ha field is set.",
        rule: "not allowed for role single or worker; if false, the other ha fields must not be set",
        examples: [true],
      }),
    virtualIP: checkedStringSchema((value) => {
      const cidr = parseCidr(value);
      if (cidr === undefined) return invalidValueMessages.ipWithPrefix(value);
      return isUnicastAddress(cidr.ip) && cidr.prefix > 0 ? undefined : invalidValueMessages.noHostAddress(value);
    }, CIDR_CONSTRAINTS)
      .optional()
      .meta({
        class: "immutable",
        description: "The virtual IP that the controllers share. Only `cluster apply --move all` changes it.",
        rule: "IP/prefix; required; cluster.endpoint must be this address or a DNS name for it",
        examples: ["192.0.2.100/24"],
      }),
    interface: checkedStringSchema(
      (value) => (isLinkName(value) || isMacAddress(value) ? undefined : invalidValueMessages.linkName(value)),
      {
        pattern: "^[A-Za-z0-9][A-Za-z0-9._:@-]*$",
        maxLength: 17,
      },
    )
      .optional()
      .meta({
        class: "safe",
        normal: (match?: string) => match && normalizeInterfaceMatch(match),
        description:
          "Network interface for the virtual IP. Default: the interface that is in the virtual IP's subnet at the first boot.",
        rule: "an interface name, or a MAC address that no other interface has",
        examples: ["eno1", "52:54:00:12:34:56"],
      }),
    virtualRouterID: integerRangeSchema(1, 255)
      .optional()
      .meta({
        class: "immutable",
        description: "VRRP router ID. Default: the k0s default.",
        rule: "1 to 255; must be the same on all controllers, and not used by any other VRRP group on the network",
        examples: [120],
      }),
    unicastPeers: z
      .array(peerAddress)
      .default([])
      .meta({
        class: "safe",
        isSet: true,
        description:
          "Addresses of the other controllers, for networks where multicast does not work. In a cluster file, `auto` fills them in.",
        rule: "IP addresses; can be changed only if the node was bootstrapped with unicast peers; a change restarts k0s",
        examples: [["192.0.2.12", "192.0.2.13"]],
      }),
    authPass: checkedStringSchema(
      (value) => (/^[\x21-\x7e]{1,8}$/.test(value) ? undefined : invalidValueMessages.password8()),
      {
        pattern: "^[!-~]+$",
        maxLength: 8,
      },
    )
      .optional()
      .meta({
        class: "safe",
        hidden: "always",
        description:
          "VRRP password, which must be the same on all controllers. Use `cctl cluster vrrp-password` to change it on all of them.",
        rule: "1 to 8 printable ASCII characters; set exactly one of authPass and authPassFrom",
        examples: ["8charact"],
      }),
    authPassFrom: secretSourceSchema("the VRRP password", "safe"),
  })
  .meta({
    assumed: { virtualRouterID: K0S_DEFAULT_VRRP_ROUTER_ID },
    description: "High availability: one virtual IP for all controllers (VRRP, run by k0s).",
    rule: "only for roles controller and controller+worker",
    examples: [
      {
        virtualIP: "192.0.2.100/24",
        virtualRouterID: 120,
        authPassFrom: { file: "/etc/corium/secrets/vrrp" },
      },
    ],
  });

export const apiSchema = z
  .strictObject({
    enabled: z
      .boolean()
      .default(true)
      .meta({
        class: "guarded",
        description:
          "Whether the API is enabled. If false, no daemon runs and no port is open. If true without an operator CA, bootstrap waits until the node is claimed.",
        rule: "if false, the other api fields must not be set",
        examples: [true],
      }),
    operatorCA: nonEmptyStringSchema.optional().meta({
      class: "guarded",
      acceptsNull: true,
      description:
        "Certificate of the CA whose operators may manage the node. Setting it claims the node without a claim code.",
      rule: "one unexpired PEM certificate with keyCertSign, without a private key; set at most one of operatorCA and operatorCAFrom",
      examples: ["-----BEGIN CERTIFICATE-----\nMIIB…\n-----END CERTIFICATE-----\n"],
    }),
    operatorCAFrom: secretSourceSchema("the operator CA certificate", "guarded"),
    listen: apiListenSchema,
    allowFrom: apiAllowFromSchema,
    insecure: z
      .boolean()
      .default(false)
      .meta({
        class: "guarded",
        description:
          "Allows claiming the node without a claim code, so the first client to claim it owns it. Use only for testing.",
        rule: "requires enabled: true and no operator CA",
        examples: [true],
      }),
    awaitConfig: z
      .boolean()
      .default(false)
      .meta({
        class: "guarded",
        description: "Whether bootstrap waits until a document is sent over the API.",
        rule: "not allowed if the API is disabled",
        examples: [true],
      }),
  })
  .meta({
    normal: absentIfEmpty,
    description:
      "Settings for the REST API. If this block is omitted, bootstrap does not wait, and the node can be claimed until it is bootstrapped.",
    examples: [{ operatorCAFrom: { file: "/etc/corium/secrets/operator-ca.pem" } }],
  });
