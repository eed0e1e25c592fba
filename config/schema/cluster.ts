import * as z from "zod";
import { clearCidrHostBits, parseCidr } from "../ip.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { valueMessages } from "../messages/values.ts";
import {
  absentIfEmpty,
  nonEmptyStringSchema,
  hostnameOrIpSchema,
  dnsLabelSchema,
  secretSourceSchema,
  checkedStringSchema,
} from "./fields.ts";

export const roleSchema = z.enum(["single", "controller", "controller+worker", "worker"]).meta({
  class: "immutable",
  description: "What this node is in its cluster.",
  rule: "may be absent while the API is on: the node then waits to be told",
  examples: ["single", "controller", "controller+worker", "worker"],
});

export const clusterSchema = z
  .strictObject({
    name: dnsLabelSchema.default("corium").meta({
      valueless: "told",
      class: "immutable",
      description: "Name of the cluster.",
      rule: "a lower-case DNS label, at most 63",
      examples: ["harbour"],
    }),
    endpoint: hostnameOrIpSchema.optional().meta({
      valueless: "told",
      class: "immutable",
      description: "Where clients and joining nodes reach the API server; the first name of its certificate.",
      rule: "host name or IP, no port; required with ha",
      examples: ["api.harbour.example.net", "192.0.2.100"],
    }),
    subjectAltNames: z
      .array(hostnameOrIpSchema)
      .default([])
      .meta({
        class: "safe",
        isSet: true,
        description: "Further names and addresses of the API server's certificate.",
        rule: "DNS names (no wildcard) and IPs; may change, with a restart of k0s",
        examples: [["k8s.example.net", "203.0.113.7"]],
      }),
  })
  .meta({
    description: "The cluster that this node founds or joins.",
    examples: [{ name: "harbour", endpoint: "192.0.2.100", subjectAltNames: ["api.harbour.example.net"] }],
  });

function rangeProblem(value: string): ValidationProblem | undefined {
  const cidr = parseCidr(value);
  if (cidr === undefined) return valueMessages.range4(value);
  if (cidr.ip.family === 6) return valueMessages.ipv6Range(value);
  return cidr.hasHostBits ? valueMessages.hostBits(value, clearCidrHostBits(value)) : undefined;
}

const RANGE_FORM = { pattern: "^[0-9.]+/[0-9]{1,2}$" };

const range = checkedStringSchema(rangeProblem, RANGE_FORM);

/** kube-apiserver requires a service range of at least 8 addresses. */
const serviceRange = checkedStringSchema((value) => {
  const found = rangeProblem(value);
  return found === undefined && (parseCidr(value)?.prefix ?? 0) > 29 ? valueMessages.fewServices(value) : found;
}, RANGE_FORM);

const RANGE_RULE = "IPv4, host bits zero; apart from each other, every overlay and the HA address";

export const podNetworkSchema = z
  .strictObject({
    podCIDR: range.default("10.244.0.0/16").meta({
      class: "immutable",
      description: "The range of pod addresses.",
      rule: RANGE_RULE,
      examples: ["10.200.0.0/16"],
    }),
    serviceCIDR: serviceRange.default("10.96.0.0/12").meta({
      class: "immutable",
      description: "The range of service addresses.",
      rule: RANGE_RULE,
      examples: ["10.201.0.0/16"],
    }),
    cni: z
      .enum(["kuberouter", "calico", "custom"])
      .default("kuberouter")
      .meta({
        class: "immutable",
        description: "The pod network; custom: a manifest stack brings it.",
        examples: ["calico"],
      }),
    handover: z
      .strictObject({
        mode: z.enum(["automatic", "manual", "disabled"]).meta({
          class: "host",
          description: "Who lets go of the bootstrap CNI, once GitOps owns it.",
          examples: ["automatic"],
        }),
        stack: nonEmptyStringSchema.optional().meta({
          class: "immutable",
          description: "The manifests[] entry that installs the CNI.",
          rule: "needed by manual and automatic",
          examples: ["site-cni"],
        }),
        application: z
          .strictObject({
            name: dnsLabelSchema.meta({
              class: "immutable",
              description: "Name of the Argo CD Application.",
              examples: ["cni"],
            }),
            namespace: dnsLabelSchema.meta({ class: "immutable", description: "Its namespace.", examples: ["argocd"] }),
          })
          .optional()
          .meta({
            description: "The Argo CD Application that takes over.",
            rule: "needed by mode automatic",
            examples: [{ name: "cni", namespace: "argocd" }],
          }),
      })
      .optional()
      .meta({
        assumed: { mode: "disabled" },
        description: "Hand-over of a custom CNI to GitOps.",
        rule: "only with cni custom",
        examples: [{ mode: "automatic", stack: "site-cni", application: { name: "cni", namespace: "argocd" } }],
      }),
  })
  .meta({
    description: "Pod network.",
    examples: [{ podCIDR: "10.200.0.0/16", serviceCIDR: "10.201.0.0/16", cni: "calico" }],
  });

export const NETWORK_DEFAULTS = podNetworkSchema.parse({});

export const datastoreSchema = z
  .strictObject({
    type: z
      .enum(["etcd", "sqlite"])
      .optional()
      .meta({
        class: "immutable",
        normal: (type: string | undefined, document) => type ?? (document["role"] === "single" ? "sqlite" : "etcd"),
        description: "The datastore. Default: sqlite for single, else etcd.",
        rule: "sqlite only for single, and for controller+worker without join and ha",
        examples: ["etcd"],
      }),
  })
  .meta({ description: "The datastore of the control plane.", examples: [{ type: "etcd" }] });

export const joinSchema = z
  .strictObject({
    token: nonEmptyStringSchema.optional().meta({
      class: "immutable",
      hidden: "always",
      normal: (token?: string) => token?.trim(),
      description: "A k0s join token.",
      rule: "of this node's role, its CA not expired; exactly one of token and tokenFrom",
      examples: ["H4sIAAAAAAAA…"],
    }),
    tokenFrom: secretSourceSchema("the token", "immutable"),
  })
  .meta({
    normal: absentIfEmpty,
    description: "The cluster to join.",
    rule: "required for a worker, refused for single",
    examples: [{ tokenFrom: { file: "/etc/corium/secrets/join-token", waitFor: "30m" } }],
  });
