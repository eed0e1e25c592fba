/** Schemas for outbound connections: trusted CAs, the HTTP proxy and container registries. */
import * as z from "zod";
import { canonicalCertificates, parseCaBundle } from "../values/ca-bundle.ts";
import { hasPrivateKey } from "../values/certificate.ts";
import { clearCidrHostBits, parseCidr, parseIp, normalizeIp } from "../values/ip.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { proxyRegistryTrustMessages } from "../messages/outbound.ts";
import { isDnsName } from "../values/names.ts";
import {
  absentIfEmpty,
  absolutePathSchema,
  createUnorderedListNormalizer,
  boundedListSchema,
  isSimpleHttpUrl,
  MAX_DOCUMENT_LIST_ENTRIES,
  normalizeUrl,
  secretSourceSchema,
  checkedStringSchema,
} from "./fields.ts";

/** The proxy password goes into k0s's environment, and the kernel cannot start a program with a 128 KiB variable. */
const MAX_PASSWORD_LENGTH = 8192;

const MAX_MIRRORS = 16;

const CA_EXAMPLE = `-----BEGIN CERTIFICATE-----
MIIBhTCCASugAwIBAgIUCiUjLRKgqMuNJ5UO+PYgNY9nRHgwCgYIKoZIzj0EAwIw
FzEVMBMGA1UEAwwMZXhhbXBsZSBzaXRlMCAXDTI2MTIyNjAyMjI1OFoYDzIwNzYw
NDA3MDIyMjU4WjAXMRUwEwYDVQQDDAxleGFtcGxlIHNpdGUwWTATBgcqhkjOPQIB
BggqhkjOPQMBBwNCAAQ8kGPju9ty216wKWEtZafVfZW8pIrK4rkxjBGrrwtEp+rQ
3cTHSZqVg0YpWja8iS77gu+QyybBdUkbTGFj51tuo1MwUTAdBgNVHQ4EFgQUg4uC
E9ZiEUlC1dt1caA4/2IyKOEwHwYDVR0jBBgwFoAUg4uCE9ZiEUlC1dt1caA4/2Iy
KOEwDwYDVR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNIADBFAiEAg/I4zLyL4cW4
WjBpuegfsM/hW2ZiEmVblMB7WMfhZLYCIHLftkhl0o0Ua5aIC/KQS5lS687sdUF+
VwZmMh5m9eyL
-----END CERTIFICATE-----
`;

const certificates = checkedStringSchema((pem) => {
  if (hasPrivateKey(pem)) return proxyRegistryTrustMessages.privateKey();
  const blocks = parseCaBundle(pem);
  const [first] = blocks;
  if (first === undefined) return proxyRegistryTrustMessages.noCertificate();
  const damaged = blocks.find(
    ({ label, unused, lacksBegin }) => label === "CERTIFICATE" && unused !== undefined && lacksBegin !== true,
  );
  // Other unusable blocks get only a warning if the entry has a certificate, because released nodes accept them.
  const refused = damaged ?? (blocks.every(({ unused }) => unused !== undefined) ? first : undefined);
  return refused?.unused && proxyRegistryTrustMessages.unusableBlock(refused.position, refused.label, refused.unused);
});

export const caTrustSchema = z
  .strictObject({
    certificates: boundedListSchema(MAX_DOCUMENT_LIST_ENTRIES, certificates)
      .optional()
      .meta({
        class: "safe",
        normal: (value?: readonly string[]) => absentIfEmpty(canonicalCertificates(value ?? [])),
        description:
          "Certificates that Corium, k0s, Helm and containerd trust in addition to the public CAs: a root CA, an issuing CA or a server's own certificate. A change restarts k0s.",
        rule: `one or more PEM certificates or PKCS #7 chains per entry, without private keys; at most ${MAX_DOCUMENT_LIST_ENTRIES} entries`,
        examples: [[CA_EXAMPLE]],
      }),
  })
  .optional()
  .meta({
    description: "Additional CAs to trust for outbound connections.",
    examples: [{ certificates: [CA_EXAMPLE] }],
  });

const url = (isValid: (value: string) => boolean, createProblem: () => ValidationProblem) =>
  checkedStringSchema(
    (value) => {
      if (value.includes("@")) return proxyRegistryTrustMessages.passwordInUrl();
      return isValid(value) ? undefined : createProblem();
    },
    { pattern: "^[Hh][Tt][Tt][Pp][Ss]?:\\S+$" },
  );

const proxyUrl = (scheme: string) =>
  url((value) => isSimpleHttpUrl(value) && new URL(value).pathname === "/", proxyRegistryTrustMessages.proxyUrl)
    .optional()
    .meta({
      class: "safe",
      normal: normalizeUrl,
      description: `Proxy for ${scheme}:// URLs. If omitted, the node connects to them directly.`,
      rule: "an http or https URL with a host and port, without a user or password",
      examples: ["http://proxy.example.net:3128"],
    });

const isException = (value: string): boolean =>
  parseIp(value) !== undefined || parseCidr(value) !== undefined || isDnsName(value.replace(/^\./, ""));

/** Normalizes a proxy exception. A /32 or /128 range becomes a plain address. */
const normalizeException = (written: string): string =>
  normalizeIp(clearCidrHostBits(written.toLowerCase())).replace(written.includes(":") ? /\/128$/ : /\/32$/, "");

/** Normalizes a mirror URL. A trailing `/v2` is dropped, because containerd adds it when it is missing. */
const normalizeMirror = (written: string): string | undefined =>
  normalizeUrl(written)?.replace(/^(\w+:\/\/[^/]+)\/v2$/, "$1");

/**
 * The user must not contain a colon, because Basic authentication splits user and password at the first one (RFC 7617).
 */
export const loginFields = (where: string) => ({
  user: checkedStringSchema((value) =>
    /^[^:\p{Cc}]{1,255}$/u.test(value) ? undefined : proxyRegistryTrustMessages.user(),
  )
    .optional()
    .meta({
      class: "safe",
      description: `User name for authenticating to ${where}.`,
      rule: "one line without a colon; requires exactly one of password and passwordFrom",
      examples: ["harbour"],
    }),
  password: checkedStringSchema((value) =>
    value.length <= MAX_PASSWORD_LENGTH ? undefined : proxyRegistryTrustMessages.longPassword(MAX_PASSWORD_LENGTH),
  )
    .optional()
    .meta({
      class: "safe",
      hidden: "always",
      normal: (value?: string) => value?.trim(),
      description: "Password for the user. Leading and trailing whitespace is removed.",
      rule: `requires user; at most ${MAX_PASSWORD_LENGTH} characters`,
      examples: ["from-your-admin"],
    }),
});

export const proxySchema = z
  .strictObject({
    http: proxyUrl("http"),
    https: proxyUrl("https"),
    exceptions: boundedListSchema(
      MAX_DOCUMENT_LIST_ENTRIES,
      checkedStringSchema((value) => (isException(value) ? undefined : proxyRegistryTrustMessages.exception(value))),
    )
      .optional()
      .meta({
        class: "safe",
        normal: createUnorderedListNormalizer(normalizeException),
        description:
          "Destinations that bypass the proxy, in addition to the cluster's ranges and the node's own subnets.",
        rule: `a domain (including its subdomains), .domain (only its subdomains), an IP address or a range; at most ${MAX_DOCUMENT_LIST_ENTRIES}`,
        examples: [["example.net", "192.0.2.0/24"]],
      }),
    ...loginFields("the proxy"),
    passwordFrom: z
      .strictObject({
        file: absolutePathSchema.meta({
          class: "safe",
          description: "File on the node that contains the proxy password.",
          rule: "an absolute path",
          examples: ["/etc/corium/secrets/proxy"],
        }),
      })
      .optional()
      .meta({
        description:
          "Where to read the proxy password. A url is not supported, because fetching it would need the password.",
        examples: [{ file: "/etc/corium/secrets/proxy" }],
      }),
  })
  .optional()
  .meta({
    description: "HTTP proxy for Corium's own downloads and for k0s, Helm and containerd. A change restarts k0s.",
    rule: "set at least one of http and https",
    examples: [{ https: "http://proxy.example.net:3128", exceptions: ["example.net"] }],
  });

function isRegistryHost(value: string): boolean {
  const [, name = "", port = "1"] = /^([^:]+)(?::([1-9]\d{0,4}))?$/.exec(value) ?? [];
  return value.length <= 253 && (isDnsName(name) || parseIp(name) !== undefined) && Number(port) <= 65_535;
}

const registry = z.strictObject({
  host: checkedStringSchema((value) =>
    isRegistryHost(value) ? undefined : proxyRegistryTrustMessages.registryHost(value),
  ).meta({
    class: "safe",
    normal: (value: string) => value.toLowerCase(),
    description: "Registry host, as it appears in image names. Docker Hub is docker.io.",
    rule: "a host name or IPv4 address with an optional port; must be unique",
    examples: ["docker.io", "registry.example.net:5000"],
  }),
  mirrors: boundedListSchema(MAX_MIRRORS, url(isSimpleHttpUrl, proxyRegistryTrustMessages.mirrorUrl))
    .optional()
    .meta({
      class: "safe",
      normal: (value?: readonly string[]) => absentIfEmpty([...new Set(value?.map(normalizeMirror))]),
      description:
        "Mirrors to try before the registry, in this order. A mirror uses the CA and credentials of the registries entry for its own host.",
      rule: `at most ${MAX_MIRRORS} https or http URLs without a user or password; a path that starts with /v2/ is used as the API root`,
      examples: [["https://registry.example.net:5000"]],
    }),
  ca: certificates.optional().meta({
    class: "safe",
    normal: (value?: string) => value && canonicalCertificates([value]).join(""),
    description: "Additional CA certificates that containerd trusts for this host.",
    rule: "one or more PEM certificates or PKCS #7 chains, without private keys",
    examples: [CA_EXAMPLE],
  }),
  ...loginFields("this registry"),
  passwordFrom: secretSourceSchema("the registry password", "safe"),
});

export const registriesSchema = boundedListSchema(MAX_DOCUMENT_LIST_ENTRIES, registry)
  .optional()
  .meta({
    entry: "safe",
    description:
      "Mirrors, CAs and credentials that containerd uses for registries. A change applies from the next pull, without restarting k0s.",
    rule: `at most ${MAX_DOCUMENT_LIST_ENTRIES} entries; requires k0s 1.36 or later`,
    examples: [[{ host: "docker.io", mirrors: ["https://registry.example.net:5000"] }]],
  });
