/** The schema of the host firewall. render/firewall/ports.ts lists the ports that it opens by itself. */
import * as z from "zod";
import { firewallMessages } from "../messages/firewall.ts";
import {
  boundedListSchema,
  checkedStringSchema,
  createUnorderedListNormalizer,
  MAX_DOCUMENT_LIST_ENTRIES,
  toZodIssue,
} from "./fields.ts";
import { findSourceRangeProblem, normalizeSourceRange } from "./host.ts";

/** A cluster file has up to 1,000 machines, and each may have several addresses. */
const MAX_MEMBERS = 4096;

export const isFirewallGroup = (source: string): source is "members" | "operators" =>
  source === "members" || source === "operators";

const normalizeSources = createUnorderedListNormalizer((source) =>
  isFirewallGroup(source) ? source : normalizeSourceRange(source),
);

function isPortOrRange(written: string | number): boolean {
  const [, first, last = first] = /^([1-9]\d{0,4})(?:-([1-9]\d{0,4}))?$/.exec(String(written)) ?? [];
  return Number(first) <= Number(last) && Number(last) <= 65535;
}

const sourceRange = checkedStringSchema(findSourceRangeProblem);

const groupOrSourceRange = checkedStringSchema((value) => {
  if (isFirewallGroup(value)) return undefined;
  return /^[\da-f]*[.:]/i.test(value) ? findSourceRangeProblem(value) : firewallMessages.source(value);
});

const allowRule = z.strictObject({
  port: z
    .union([z.string(), z.number()])
    .superRefine((value, context) => {
      if (!isPortOrRange(value)) context.addIssue(toZodIssue(firewallMessages.port(String(value))));
    })
    .meta({
      normal: (value: string | number) => (String(value).includes("-") ? value : Number(value)),
      description: "Port to open, or a range of ports.",
      rule: "1 to 65535, or FIRST-LAST",
      examples: [9100, "8000-8099"],
    }),
  protocol: z
    .enum(["tcp", "udp"])
    .default("tcp")
    .meta({ description: "Protocol of the port.", examples: ["udp"] }),
  from: boundedListSchema(MAX_DOCUMENT_LIST_ENTRIES, groupOrSourceRange)
    .optional()
    .meta({
      refusesNull: true,
      normal: normalizeSources,
      description: "Who may connect to the port. Default: anyone.",
      rule: `1 to ${MAX_DOCUMENT_LIST_ENTRIES} entries, each an IP address, a range, members or operators`,
      examples: [["members", "198.51.100.0/24"]],
    }),
});

export const firewallSchema = z
  .strictObject({
    enabled: z
      .boolean()
      .optional()
      .meta({
        class: "guarded",
        // Parsing drops this field, and drops the whole block if the field is false.
        normal: () => undefined,
        description:
          "Whether the firewall is on. Default: true with this block, and without it wherever the members are known.",
        examples: [false],
      }),
    operators: boundedListSchema(MAX_DOCUMENT_LIST_ENTRIES, sourceRange)
      .default(["0.0.0.0/0", "::/0"])
      .meta({
        class: "guarded",
        normal: normalizeSources,
        description:
          "Source addresses that may use cctl, kubectl and SSH, and read Corium's metrics. Unless their range is /0, they may also reach pods and Services.",
        rule: `1 to ${MAX_DOCUMENT_LIST_ENTRIES} IP addresses or ranges`,
        examples: [["198.51.100.0/24", "2001:db8::7"]],
      }),
    members: boundedListSchema(MAX_MEMBERS, sourceRange)
      .optional()
      .meta({
        class: "guarded",
        normal: normalizeSources,
        description:
          "Source addresses of the cluster's nodes. A cluster file adds its machines. The subnet of an overlay with nodeAddress needs no entry.",
        rule: `up to ${MAX_MEMBERS} IP addresses or ranges; required with join, unless an overlay has nodeAddress`,
        examples: [["192.0.2.0/24"]],
      }),
    allow: boundedListSchema(MAX_DOCUMENT_LIST_ENTRIES, allowRule)
      .optional()
      .meta({
        class: "guarded",
        isSet: true,
        description: "More ports to open on the node, such as those of pods with hostNetwork.",
        rule: `at most ${MAX_DOCUMENT_LIST_ENTRIES} entries`,
        examples: [[{ port: 443 }, { port: 7946, protocol: "udp", from: ["members"] }]],
      }),
  })
  .optional()
  .meta({
    refusesNull: true,
    acceptsNull: true,
    normal: (block?: { enabled?: boolean }) => (block?.enabled === false ? undefined : block),
    description:
      "The host firewall, with which the node accepts only the connections that its role needs and those that you allow. Without this block it is on if the cluster's members are known: with one machine, a mesh or fixed addresses. null turns it off.",
    examples: [{ operators: ["198.51.100.0/24"], members: ["192.0.2.0/24"], allow: [{ port: 443 }] }],
  });
