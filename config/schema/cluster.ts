import * as z from "zod";
import { clearCidrHostBits, parseCidr } from "../values/ip.ts";
import {
  K0S_KUBELET_DIRECTORY,
  KUBELET_DIRECTORIES,
  STANDARD_KUBELET_DIRECTORY,
} from "../kubernetes/kubelet-directory.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { invalidValueMessages } from "../messages/values.ts";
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
  description: "The node's role in its cluster.",
  rule: "may be omitted if the API is enabled; the node then waits to receive its role over the API",
  examples: ["single", "controller", "controller+worker", "worker"],
});

export const clusterSchema = z
  .strictObject({
    name: dnsLabelSchema.default("corium").meta({
      class: "immutable",
      description: "Name of the cluster.",
      rule: "a lowercase DNS label of up to 63 characters",
      examples: ["harbour"],
    }),
    endpoint: hostnameOrIpSchema.optional().meta({
      class: "immutable",
      description:
        "Address that clients and joining nodes use to reach the Kubernetes API server. It is the first name in the server's certificate.",
      rule: "a host name or IP address, without a port; required with ha",
      examples: ["api.harbour.example.net", "192.0.2.100"],
    }),
    subjectAltNames: z
      .array(hostnameOrIpSchema)
      .default([])
      .meta({
        class: "safe",
        isSet: true,
        description: "Additional names and addresses for the Kubernetes API server's certificate.",
        rule: "DNS names (no wildcards) and IP addresses; a change restarts k0s",
        examples: [["k8s.example.net", "203.0.113.7"]],
      }),
    kubeletDirectory: z
      .enum(KUBELET_DIRECTORIES)
      .optional()
      .meta({
        class: "immutable",
        normal: (directory?: string) => (directory === K0S_KUBELET_DIRECTORY ? undefined : directory),
        description: `Root directory of the kubelet. Default: ${STANDARD_KUBELET_DIRECTORY}, which most CSI drivers expect.`,
        rule: "must be the same on all nodes of a cluster, including workers",
        examples: [K0S_KUBELET_DIRECTORY],
      }),
  })
  .meta({
    description: "The cluster that this node creates or joins.",
    examples: [{ name: "harbour", endpoint: "192.0.2.100", subjectAltNames: ["api.harbour.example.net"] }],
  });

function rangeProblem(value: string): ValidationProblem | undefined {
  const cidr = parseCidr(value);
  if (cidr === undefined) return invalidValueMessages.range4(value);
  if (cidr.ip.family === 6) return invalidValueMessages.ipv6Range(value);
  return cidr.hasHostBits ? invalidValueMessages.hostBits(value, clearCidrHostBits(value)) : undefined;
}

const RANGE_FORM = { pattern: "^[0-9.]+/[0-9]{1,2}$" };

const range = checkedStringSchema(rangeProblem, RANGE_FORM);

/** kube-apiserver requires a service range of at least 8 addresses. */
const serviceRange = checkedStringSchema((value) => {
  const found = rangeProblem(value);
  return found === undefined && (parseCidr(value)?.prefix ?? 0) > 29 ? invalidValueMessages.fewServices(value) : found;
}, RANGE_FORM);

const RANGE_RULE =
  "an IPv4 range without host bits; must not overlap the other cluster range, any overlay or the virtual IP";

export const podNetworkSchema = z
  .strictObject({
    podCIDR: range.default("10.244.0.0/16").meta({
      class: "immutable",
      description: "IP address range for pods.",
      rule: RANGE_RULE,
      examples: ["10.200.0.0/16"],
    }),
    serviceCIDR: serviceRange.default("10.96.0.0/12").meta({
      class: "immutable",
      description: "IP address range for services.",
      rule: RANGE_RULE,
      examples: ["10.201.0.0/16"],
    }),
    cni: z
      .enum(["kuberouter", "calico", "custom"])
      .default("kuberouter")
      .meta({
        class: "immutable",
        description: "CNI plugin for the pod network. With custom, you install the CNI from a manifest stack.",
        examples: ["calico"],
      }),
    handover: z
      .strictObject({
        mode: z.enum(["automatic", "manual", "disabled"]).meta({
          class: "host",
          description:
            "How Corium stops managing the bootstrap CNI once GitOps owns it: automatically, on an operator's command, or never.",
          examples: ["automatic"],
        }),
        stack: nonEmptyStringSchema.optional().meta({
          class: "immutable",
          description: "Name of the stack in manifests that installs the CNI.",
          rule: "required with mode manual or automatic",
          examples: ["site-cni"],
        }),
        application: z
          .strictObject({
            name: dnsLabelSchema.meta({
              class: "immutable",
              description: "Name of the Argo CD Application.",
              examples: ["cni"],
            }),
            namespace: dnsLabelSchema.meta({
              class: "immutable",
              description: "Namespace of the Argo CD Application.",
              examples: ["argocd"],
            }),
          })
          .optional()
          .meta({
            description: "The Argo CD Application that takes over the CNI.",
            rule: "required with mode automatic",
            examples: [{ name: "cni", namespace: "argocd" }],
          }),
      })
      .optional()
      .meta({
        assumed: { mode: "disabled" },
        description: "Handover of a custom CNI to GitOps.",
        rule: "only allowed with cni: custom",
        examples: [{ mode: "automatic", stack: "site-cni", application: { name: "cni", namespace: "argocd" } }],
      }),
  })
  .meta({
    description: "Pod and service network settings.",
    examples: [{ podCIDR: "10.200.0.0/16", serviceCIDR: "10.201.0.0/16", cni: "calico" }],
  });

export const POD_NETWORK_DEFAULTS = podNetworkSchema.parse({});

export const datastoreSchema = z
  .strictObject({
    type: z
      .enum(["etcd", "sqlite"])
      .optional()
      .meta({
        class: "immutable",
        normal: (type: string | undefined, document) => type ?? (document["role"] === "single" ? "sqlite" : "etcd"),
        description: "Type of datastore. Default: sqlite for role single, otherwise etcd.",
        rule: "sqlite is only allowed for role single, and for controller+worker without join or ha",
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
      rule: "must match this node's role, and its CA must not have expired; set exactly one of token and tokenFrom",
      examples: ["H4sIAAAAAAAA…"],
    }),
    tokenFrom: secretSourceSchema("the join token", "immutable"),
  })
  .meta({
    normal: absentIfEmpty,
    acceptsNull: true,
    description: "Credentials for joining an existing cluster.",
    rule: "required for role worker; not allowed for role single",
    examples: [{ tokenFrom: { file: "/etc/corium/secrets/join-token", waitFor: "30m" } }],
  });
