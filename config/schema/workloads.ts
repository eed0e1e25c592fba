import * as z from "zod";
import { invalidValueMessages } from "../messages/values.ts";
import { isDnsLabel, isHelmReleaseName, RESERVED_K0S_STACK_NAMES } from "../values/names.ts";
import {
  secretSourceSchema,
  nonEmptyStringSchema,
  freeFormMapSchema,
  dnsLabelSchema,
  checkedStringSchema,
  httpOrHttpsUrlSchema,
} from "./fields.ts";
import { isChartFilePath } from "../kubernetes/chart-files.ts";
import { parseDuration } from "../values/duration.ts";
import { addonValidationMessages } from "../messages/addons.ts";
import { loginFields } from "./outbound.ts";

/** Matches an OCI chart reference: a registry with an optional port, a path, and an optional tag and digest. */
const OCI_CHART =
  /^oci:\/\/(?:\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?)(?::\d{1,5})?(?:\/[A-Za-z0-9][A-Za-z0-9._-]*)+(?::[\w][\w.-]*)?(?:@sha256:[0-9a-f]{64})?$/;

const chart = checkedStringSchema(
  (value) => {
    if (OCI_CHART.test(value) || /^[A-Za-z0-9][A-Za-z0-9._-]*\/[A-Za-z0-9][^\s/:@?#]*$/.test(value)) return undefined;
    if (/^\.\.?\/\P{Cc}{1,255}\.tgz$/u.test(value)) return undefined;
    if (isChartFilePath(value) || /^[^:]*\.tgz$/.test(value)) return addonValidationMessages.chartFilePath(value);
    return /^[a-z]+:\/\/.*@(?!sha256:)/i.test(value)
      ? invalidValueMessages.chartWithUser()
      : invalidValueMessages.chart(value);
  },
  { pattern: "^(oci://[^/\\s]+/)?[A-Za-z0-9]\\S*$|^[.][.]?/" },
);

const repositoryUrl = checkedStringSchema(
  (value) => {
    if (!value.startsWith("oci://"))
      return httpOrHttpsUrlSchema.safeParse(value).success ? undefined : invalidValueMessages.webUrl();
    const isHost = /^oci:\/\/[^/]+$/.test(value) && OCI_CHART.test(`${value}/chart`);
    return isHost ? undefined : addonValidationMessages.registryUrl();
  },
  { pattern: "^([Hh][Tt][Tt][Pp][Ss]?|oci):\\S+$" },
);

const timeout = checkedStringSchema(
  (value) => {
    const timeoutMs = parseDuration(value);
    if (timeoutMs === undefined) return invalidValueMessages.duration();
    return timeoutMs >= 10_000 && timeoutMs <= 6 * 3_600_000 ? undefined : addonValidationMessages.timeoutRange();
  },
  { pattern: "^([0-9]+h)?([0-9]+m)?([0-9]+s)?$" },
);

const SHA256 = /^[0-9A-Fa-f]{64}$/;
const sha256 = checkedStringSchema((value) => (SHA256.test(value) ? undefined : invalidValueMessages.sha256()), {
  pattern: SHA256.source,
});

const SECRET_FILE = /^\/etc\/corium\/secrets\/[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;

/** Only a file in the secrets directory is allowed, because only such a file is sent, compared and backed up. */
const secretFileSchema = (description: string, example: string) =>
  z
    .strictObject({
      file: checkedStringSchema(
        (value) => (SECRET_FILE.test(value) ? undefined : addonValidationMessages.secretFile()),
        {
          pattern: SECRET_FILE.source,
        },
      ).meta({
        class: "safe",
        description: "File on the node, which is sent from secrets/ next to the document.",
        rule: "/etc/corium/secrets/NAME; at most 64 KiB",
        examples: [example],
      }),
    })
    .optional()
    .meta({ description, examples: [{ file: example }] });

export const addonsSchema = z
  .array(
    z.strictObject({
      name: checkedStringSchema(
        (value) => (isHelmReleaseName(value) ? undefined : invalidValueMessages.releaseName(value)),
        {
          pattern: "^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$",
          maxLength: 53,
        },
      ).meta({
        class: "immutable",
        description: "Name of the Helm release.",
        rule: "up to 53 characters of a-z, 0-9, hyphens and dots; must be unique",
        examples: ["cert-manager"],
      }),
      chart: chart.meta({
        // An unrelated chart would delete the release's objects and data. The diff allows another address of the same one.
        class: "immutable",
        description:
          "Chart to install. A chart file is sent with the document. Another file, or the same chart name at another address, keeps the release. To change to another chart, uninstall the add-on first.",
        rule: "repository/chart, with the repository declared by any add-on; oci://…; or a .tgz file, as a path from the document that starts with ./ or ../",
        examples: ["jetstack/cert-manager", "oci://registry.example.net/charts/whoami"],
      }),
      sha256: sha256.optional().meta({
        class: "safe",
        normal: (value?: string) => value?.toLowerCase(),
        description:
          "SHA-256 checksum of the chart file. A new checksum upgrades the release, even to the same version.",
        rule: "64 hexadecimal digits, as printed by sha256sum; required with a chart file, and only allowed with one",
        examples: ["4c7e0a92b1d35f68e8a4c2d09b7f13e65a8d4c0f2e9b67a1d3c5f8e0b2a4d6c8"],
      }),
      version: nonEmptyStringSchema.optional().meta({
        class: "safe",
        description: "Version of the chart. An add-on that already runs without one stays at the installed version.",
        rule: "the full version as the chart specifies it: 1.10.0, not 1.10; required",
        examples: ["v1.21.1"],
      }),
      namespace: dnsLabelSchema.default("default").meta({
        class: "immutable",
        description: "Namespace to install the chart in. To change it, uninstall the add-on first.",
        rule: "a lowercase DNS label",
        examples: ["cert-manager"],
      }),
      timeout: timeout.optional().meta({
        class: "safe",
        description:
          "How long Helm waits for the add-on to become ready before it undoes the install or upgrade. Default: 10m.",
        rule: "a duration in h, m and s, in that order; from 10s to 6h",
        examples: ["30m"],
      }),
      repository: z
        .strictObject({
          name: checkedStringSchema(
            (value) =>
              /^[A-Za-z0-9][A-Za-z0-9._-]*$/.test(value) ? undefined : invalidValueMessages.repositoryName(value),
            { pattern: "^[A-Za-z0-9][A-Za-z0-9._-]*$" },
          ).meta({
            class: "safe",
            description: "Name of the repository.",
            rule: "letters, digits, dots, _ and -; a name must always have the same URL",
            examples: ["jetstack"],
          }),
          url: repositoryUrl.meta({
            class: "safe",
            description: "URL of the repository.",
            rule: "an https or http URL without a user or password; or oci://HOST, to log in to the registry of oci:// charts",
            examples: ["https://charts.jetstack.io"],
          }),
          ...loginFields("the repository"),
          passwordFrom: secretSourceSchema("the repository's password", "safe"),
        })
        .optional()
        .meta({
          description: "Declares a chart repository that all add-ons can use.",
          examples: [{ name: "jetstack", url: "https://charts.jetstack.io" }],
        }),
      values: freeFormMapSchema.optional().meta({
        class: "safe",
        hidden: "from-readers",
        isYaml11: true,
        description: "Values for the chart, parsed as Helm parses them (YAML 1.1): `no` is false and `0400` is 256.",
        rule: "a map",
        examples: [{ crds: { enabled: true } }],
      }),
      valuesFrom: secretFileSchema(
        "Secret values, as YAML that is merged over values. Maps are merged by key; all other values are replaced.",
        "/etc/corium/secrets/shop-values.yaml",
      ),
    }),
  )
  .default([])
  .meta({
    entry: "safe",
    isRemovable: true,
    description: "Helm charts that k0s installs.",
    rule: "not allowed on a worker",
    examples: [
      [
        {
          name: "cert-manager",
          chart: "jetstack/cert-manager",
          version: "v1.21.1",
          namespace: "cert-manager",
          repository: { name: "jetstack", url: "https://charts.jetstack.io" },
        },
      ],
    ],
  });

const stackName = checkedStringSchema(
  (value) => {
    if (RESERVED_K0S_STACK_NAMES.includes(value)) return invalidValueMessages.k0sStack(value);
    return isDnsLabel(value) ? undefined : invalidValueMessages.label(value);
  },
  { pattern: "^[a-z0-9]([a-z0-9-]*[a-z0-9])?$", maxLength: 63 },
);

const fileName = checkedStringSchema(
  (value) =>
    /^[A-Za-z0-9][A-Za-z0-9._-]*\.yaml$/.test(value) && value.length <= 200
      ? undefined
      : invalidValueMessages.manifestFileName(value),
  { pattern: "^[A-Za-z0-9][A-Za-z0-9._-]*[.]yaml$", maxLength: 200 },
);

const MANIFEST_EXAMPLE = "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: site-cni\n";

export const manifestsSchema = z
  .array(
    z.strictObject({
      name: stackName.meta({
        class: "immutable",
        description: "Name of the stack.",
        rule: "a lowercase DNS label; must be unique, and not the name of a k0s stack",
        examples: ["site-cni"],
      }),
      files: z
        .array(
          z.strictObject({
            name: fileName.meta({
              class: "immutable",
              description: "Name of the file.",
              rule: "must end in .yaml (k0s ignores other files), contain no slash, and be unique in the stack",
              examples: ["namespace.yaml"],
            }),
            content: z
              .string()
              .optional()
              .meta({
                class: "safe",
                description: "The Kubernetes objects, as YAML.",
                rule: "YAML documents, each with apiVersion and kind, and with a namespace if the kind is namespaced; set exactly one of content and contentFrom",
                examples: [MANIFEST_EXAMPLE],
              }),
            contentFrom: secretFileSchema(
              "Where to get the content, if it is secret.",
              "/etc/corium/secrets/shop-tls.yaml",
            ),
          }),
        )
        .meta({
          entry: "safe",
          isRemovable: true,
          description: "Manifest files in the stack.",
          rule: "at least one file",
          examples: [[{ name: "namespace.yaml", content: MANIFEST_EXAMPLE }]],
        }),
    }),
  )
  .default([])
  .meta({
    entry: "safe",
    isRemovable: true,
    description: "Manifest stacks that k0s applies.",
    rule: "not allowed on a worker",
    examples: [[{ name: "site-cni", files: [{ name: "namespace.yaml", content: MANIFEST_EXAMPLE }] }]],
  });

const PATCH_EXAMPLE = { spec: { images: { repository: "registry.example.net/k0s" } } };

export const k0sSchema = z
  .strictObject({
    patch: freeFormMapSchema.default({}).meta({
      class: "safe",
      hidden: "from-readers",
      isYaml11: true,
      description:
        "Patch that is merged into k0s.yaml last, parsed as k0s parses it (YAML 1.1). Maps are merged by key; all other values are replaced.",
      rule: "keys that k0s does not recognize cause warnings",
      examples: [PATCH_EXAMPLE],
    }),
    certificateRenewal: z
      .enum(["automatic", "manual"])
      .optional()
      .meta({
        class: "safe",
        description:
          "With automatic, a controller restarts k0s 90 days before its certificates expire; pods keep running. With manual, you restart it. Default: automatic.",
        examples: ["manual"],
      }),
  })
  .meta({
    description: "Certificate renewal, and direct k0s configuration for settings that Corium has no field for.",
    examples: [{ patch: PATCH_EXAMPLE }],
  });
