import * as z from "zod";
import { isUnicastAddress, parseCidr, parseIp } from "../ip.ts";
import { valueMessages } from "../messages/values.ts";
import { isLinkName, isMacAddress } from "../names.ts";
import {
  absentIfEmpty,
  nonEmptyStringSchema,
  CIDR_CONSTRAINTS,
  secretSourceSchema,
  checkedStringSchema,
  integerRangeSchema,
} from "./fields.ts";
import { apiAllowFromSchema, apiListenSchema } from "./host.ts";

const peerAddress = checkedStringSchema((value) => {
  const ip = parseIp(value);
  if (ip === undefined) return valueMessages.ip(value);
  return isUnicastAddress(ip) ? undefined : valueMessages.noHostAddress(value);
});

/** The VRRP router ID that k0s uses if none is configured. */
export const K0S_DEFAULT_VRRP_ROUTER_ID = 51;

export const haSchema = z
  .strictObject({
    enabled: z
      .boolean()
      .default(false)
      .meta({
        class: "immutable",
        description: "Whether controllers share one address.",
        rule: "not for single or worker; the other fields need it",
        examples: [true],
      }),
    virtualIP: checkedStringSchema((value) => {
      const cidr = parseCidr(value);
      if (cidr === undefined) return valueMessages.ipWithPrefix(value);
      return isUnicastAddress(cidr.ip) && cidr.prefix > 0 ? undefined : valueMessages.noHostAddress(value);
    }, CIDR_CONSTRAINTS)
      .optional()
      .meta({
        class: "immutable",
        description: "The shared address.",
        rule: "IP/prefix; required; cluster.endpoint must be this address or a name for it",
        examples: ["192.0.2.100/24"],
      }),
    interface: checkedStringSchema(
      (value) => (isLinkName(value) || isMacAddress(value) ? undefined : valueMessages.linkName(value)),
      {
        pattern: "^[A-Za-z0-9][A-Za-z0-9._:@-]*$",
        maxLength: 17,
      },
    )
      .optional()
      .meta({
        valueless: "told",
        class: "immutable",
        description: "The link it is on. Default: the one with the default route.",
        rule: "name of a network link, or its MAC address, which no other link has",
        examples: ["eno1", "52:54:00:12:34:56"],
      }),
    virtualRouterID: integerRangeSchema(1, 255)
      .optional()
      .meta({
        class: "immutable",
        description: "VRRP router id. Default: k0s's own.",
        rule: "1 to 255; the same on all controllers, used by nobody else in that network",
        examples: [120],
      }),
    unicastPeers: z
      .array(peerAddress)
      .default([])
      .meta({
        class: "safe",
        isSet: true,
        description: "Addresses of the other controllers, where multicast does not work.",
        rule: "IPs; may change, with a restart of k0s, on a node that entered service with some",
        examples: [["192.0.2.12", "192.0.2.13"]],
      }),
    authPass: checkedStringSchema(
      (value) => (/^[\x21-\x7e]{1,8}$/.test(value) ? undefined : valueMessages.password8()),
      {
        pattern: "^[!-~]+$",
        maxLength: 8,
      },
    )
      .optional()
      .meta({
        class: "safe",
        hidden: "always",
        description: "VRRP password, the same on all controllers; `cctl cluster password` changes it on all of them.",
        rule: "1 to 8 printable ASCII characters; exactly one of authPass and authPassFrom",
        examples: ["8charact"],
      }),
    authPassFrom: secretSourceSchema("the password", "safe"),
  })
  .meta({
    assumed: { virtualRouterID: K0S_DEFAULT_VRRP_ROUTER_ID },
    description: "One address for all controllers (VRRP, run by k0s).",
    rule: "for controller and controller+worker",
    examples: [
      {
        enabled: true,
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
        description: "false: no daemon, no port. true without a CA: bootstrap is held until the node is claimed.",
        rule: "false goes with none of the other fields",
        examples: [true],
      }),
    operatorCA: nonEmptyStringSchema.optional().meta({
      class: "guarded",
      description: "Certificate of the CA whose operators the node obeys; claims it by configuration.",
      rule: "one unexpired PEM certificate with keyCertSign, no key; one of operatorCA and operatorCAFrom",
      examples: ["-----BEGIN CERTIFICATE-----\nMIIB…\n-----END CERTIFICATE-----\n"],
    }),
    operatorCAFrom: secretSourceSchema("that certificate", "guarded"),
    listen: apiListenSchema,
    allowFrom: apiAllowFromSchema,
    insecure: z
      .boolean()
      .default(false)
      .meta({
        class: "guarded",
        description: "Maintenance without a claim code: whoever comes first owns the node. For benches only.",
        rule: "only with enabled: true and no CA",
        examples: [true],
      }),
    awaitConfig: z
      .boolean()
      .default(false)
      .meta({
        class: "guarded",
        description: "Hold bootstrap until a document comes over the API.",
        rule: "not with the API off",
        examples: [true],
      }),
  })
  .meta({
    normal: absentIfEmpty,
    description: "The REST API. Block absent: claimable until bootstrapped, bootstrap not held.",
    examples: [{ operatorCAFrom: { file: "/etc/corium/secrets/operator-ca.pem" } }],
  });
