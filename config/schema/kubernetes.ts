import * as z from "zod";
import { invalidValueMessages } from "../messages/values.ts";
import {
  boundedListSchema,
  checkedStringSchema,
  createUnorderedListNormalizer,
  dnsLabelSchema,
  MAX_DOCUMENT_LIST_ENTRIES,
  switchSchema,
} from "./fields.ts";

const podSecuritySchema = z
  .strictObject({
    level: z
      .enum(["privileged", "baseline", "restricted"])
      .default("baseline")
      .meta({
        class: "safe",
        description:
          "The Pod Security Standard for namespaces that have no pod-security.kubernetes.io/enforce label. baseline refuses privileged pods, host paths, host ports and host namespaces. privileged allows any pod.",
        examples: ["baseline"],
      }),
    exemptNamespaces: boundedListSchema(MAX_DOCUMENT_LIST_ENTRIES, dnsLabelSchema)
      .optional()
      .meta({
        class: "safe",
        normal: createUnorderedListNormalizer((name) => name),
        description: "Namespaces in which any pod is allowed. kube-system is always exempt.",
        rule: `names of namespaces; at most ${MAX_DOCUMENT_LIST_ENTRIES}`,
        examples: [["traefik"]],
      }),
  })
  .optional()
  .meta({
    refusesNull: true,
    normal: (block?: { level?: string }) => (block?.level === "privileged" ? undefined : block),
    assumed: { level: "privileged" },
    description:
      "Limits what new pods may do. Running pods are not affected. Default: the level baseline, unless k0s.patch configures admission.",
    rule: "controllers only; not allowed if k0s.patch sets admission-control-config-file",
    examples: [{ exemptNamespaces: ["traefik"] }],
  });

export const kubernetesSchema = z
  .strictObject({
    version: checkedStringSchema(
      (value) =>
        /^v(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)\+k0s\.(0|[1-9]\d*)$/.test(value)
          ? undefined
          : invalidValueMessages.kubernetesVersion(value),
      { pattern: "^v[0-9]+[.][0-9]+[.][0-9]+[+]k0s[.][0-9]+$" },
    )
      .optional()
      .meta({
        class: "own-verb",
        description:
          "The k0s version that the image must contain at first boot. Later upgrades change the version. Default: the image's version.",
        rule: "vX.Y.Z+k0s.N; a node refuses the document if its image has a different version",
        examples: ["v1.36.8+k0s.0"],
      }),
    encryptSecrets: switchSchema.meta({
      class: "safe",
      refusesNull: true,
      description:
        "Encrypt Secrets and k0s's Chart objects in the datastore. Only install.encrypt protects a stolen disk. Default: true, unless k0s.patch configures encryption.",
      rule: "controllers only; not allowed if k0s.patch sets encryption-provider-config",
      examples: [false],
    }),
    audit: switchSchema.meta({
      class: "safe",
      refusesNull: true,
      description:
        "Record who changes an object or reads a Secret, without the content, in the journal of each controller. Default: true, unless k0s.patch configures an audit log.",
      rule: "controllers only; not allowed if k0s.patch sets audit-policy-file or audit-log-path",
      examples: [false],
    }),
    podSecurity: podSecuritySchema,
  })
  .meta({
    description: "The security settings of Kubernetes, and the version that the image must contain.",
    examples: [{ podSecurity: { level: "restricted" } }],
  });
