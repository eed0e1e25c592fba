import * as z from "zod";
import { valueMessages } from "../messages/values.ts";
import { isDnsLabel, isHelmReleaseName, RESERVED_K0S_STACK_NAMES } from "../names.ts";
import {
  nonEmptyStringSchema,
  freeFormMapSchema,
  dnsLabelSchema,
  checkedStringSchema,
  httpOrHttpsUrlSchema,
} from "./fields.ts";

/** Matches an OCI chart reference: a registry with an optional port, a path, and an optional tag and digest. */
const OCI_CHART =
  /^oci:\/\/(?:\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?)(?::\d{1,5})?(?:\/[A-Za-z0-9][A-Za-z0-9._-]*)+(?::[\w][\w.-]*)?(?:@sha256:[0-9a-f]{64})?$/;

const chart = checkedStringSchema(
  (value) => {
    if (OCI_CHART.test(value) || /^[A-Za-z0-9][A-Za-z0-9._-]*\/[A-Za-z0-9][^\s/:@?#]*$/.test(value)) return undefined;
    return /^[a-z]+:\/\/.*@(?!sha256:)/i.test(value) ? valueMessages.chartWithUser() : valueMessages.chart(value);
  },
  { pattern: "^(oci://[^/\\s]+/)?[A-Za-z0-9]\\S*$" },
);

export const addonsSchema = z
  .array(
    z.strictObject({
      name: checkedStringSchema((value) => (isHelmReleaseName(value) ? undefined : valueMessages.releaseName(value)), {
        pattern: "^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$",
        maxLength: 53,
      }).meta({
        class: "immutable",
        description: "Name of the Helm release.",
        rule: "a-z, 0-9, hyphens and dots, at most 53; unique",
        examples: ["cert-manager"],
      }),
      chart: chart.meta({
        // Changing the chart or namespace of an existing release would uninstall it along with its data.
        class: "immutable",
        description: "What is installed; changes only once it is uninstalled.",
        rule: "repository/chart, the repository declared by some add-on; or oci://…",
        examples: ["jetstack/cert-manager", "oci://registry.example.net/charts/whoami"],
      }),
      version: nonEmptyStringSchema.optional().meta({
        class: "safe",
        description: "Version of the chart. Default: the newest, at each start of k0s.",
        rule: "whole, as the chart has it: 1.10.0, not 1.10",
        examples: ["v1.16.2"],
      }),
      namespace: dnsLabelSchema.default("default").meta({
        class: "immutable",
        description: "Where it is installed; changes only once it is uninstalled.",
        rule: "a lower-case DNS label",
        examples: ["cert-manager"],
      }),
      repository: z
        .strictObject({
          name: checkedStringSchema(
            (value) => (/^[A-Za-z0-9][A-Za-z0-9._-]*$/.test(value) ? undefined : valueMessages.repositoryName(value)),
            { pattern: "^[A-Za-z0-9][A-Za-z0-9._-]*$" },
          ).meta({
            class: "safe",
            description: "Name of the repository.",
            rule: "letters, digits, dots, _ and -; one name, one URL",
            examples: ["jetstack"],
          }),
          url: httpOrHttpsUrlSchema.meta({
            class: "safe",
            description: "Its address.",
            rule: "https or http, no user or password in it",
            examples: ["https://charts.example.com/jetstack"],
          }),
        })
        .optional()
        .meta({
          description: "Declares a chart repository, for all add-ons.",
          examples: [{ name: "jetstack", url: "https://charts.example.com/jetstack" }],
        }),
      values: freeFormMapSchema.optional().meta({
        class: "safe",
        hidden: "from-readers",
        isYaml11: true,
        description: "Values of the chart, as Helm reads them: no is false, 0400 is 256.",
        rule: "a map",
        examples: [{ crds: { enabled: true } }],
      }),
    }),
  )
  .default([])
  .meta({
    entry: "safe",
    isRemovable: true,
    description: "Helm charts that k0s installs.",
    rule: "not for a worker",
    examples: [
      [
        {
          name: "cert-manager",
          chart: "jetstack/cert-manager",
          version: "v1.16.2",
          namespace: "cert-manager",
          repository: { name: "jetstack", url: "https://charts.example.com/jetstack" },
        },
      ],
    ],
  });

const stackName = checkedStringSchema(
  (value) => {
    if (RESERVED_K0S_STACK_NAMES.includes(value)) return valueMessages.k0sStack(value);
    return isDnsLabel(value) ? undefined : valueMessages.label(value);
  },
  { pattern: "^[a-z0-9]([a-z0-9-]*[a-z0-9])?$", maxLength: 63 },
);

const fileName = checkedStringSchema(
  (value) =>
    /^[A-Za-z0-9][A-Za-z0-9._-]*\.yaml$/.test(value) && value.length <= 200
      ? undefined
      : valueMessages.manifestFileName(value),
  { pattern: "^[A-Za-z0-9][A-Za-z0-9._-]*[.]yaml$", maxLength: 200 },
);

const MANIFEST_EXAMPLE = "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: site-cni\n";

export const manifestsSchema = z
  .array(
    z.strictObject({
      name: stackName.meta({
        class: "immutable",
        description: "Name of the stack.",
        rule: "a lower-case DNS label; unique, and none of k0s's own",
        examples: ["site-cni"],
      }),
      files: z
        .array(
          z.strictObject({
            name: fileName.meta({
              class: "immutable",
              description: "Name of the file.",
              rule: "no slash, ends in .yaml (k0s reads nothing else); unique in the stack",
              examples: ["namespace.yaml"],
            }),
            content: z.string().meta({
              class: "safe",
              description: "The objects.",
              rule: "YAML documents, each with apiVersion and kind, and a namespace where its kind has one",
              examples: [MANIFEST_EXAMPLE],
            }),
          }),
        )
        .meta({
          entry: "safe",
          isRemovable: true,
          description: "The files of the stack.",
          rule: "at least one",
          examples: [[{ name: "namespace.yaml", content: MANIFEST_EXAMPLE }]],
        }),
    }),
  )
  .default([])
  .meta({
    entry: "safe",
    isRemovable: true,
    description: "Manifest stacks that k0s applies.",
    rule: "not for a worker",
    examples: [[{ name: "site-cni", files: [{ name: "namespace.yaml", content: MANIFEST_EXAMPLE }] }]],
  });

const PATCH_EXAMPLE = { spec: { images: { repository: "registry.example.net/k0s" } } };

export const k0sSchema = z
  .strictObject({
    patch: freeFormMapSchema.default({}).meta({
      class: "safe",
      hidden: "from-readers",
      isYaml11: true,
      description: "Merged last into k0s.yaml, and read as k0s reads it: maps by key, all else is replaced.",
      rule: "keys that k0s does not know are warnings",
      examples: [PATCH_EXAMPLE],
    }),
  })
  .meta({
    description: "The way around Corium, for what it does not model.",
    examples: [{ patch: PATCH_EXAMPLE }],
  });

export const kubernetesSchema = z
  .strictObject({
    version: checkedStringSchema(
      (value) =>
        /^v(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)\+k0s\.(0|[1-9]\d*)$/.test(value)
          ? undefined
          : valueMessages.kubernetesVersion(value),
      { pattern: "^v[0-9]+[.][0-9]+[.][0-9]+[+]k0s[.][0-9]+$" },
    )
      .optional()
      .meta({
        class: "own-verb",
        description:
          "Asserts the k0s of the image at the first boot; later it moves with upgrades. Default: the image's.",
        rule: "vX.Y.Z+k0s.N; a node whose image holds another one refuses",
        examples: ["v1.36.4+k0s.1"],
      }),
  })
  .meta({
    description: "Which Kubernetes the image must hold.",
    examples: [{ version: "v1.36.4+k0s.1" }],
  });
