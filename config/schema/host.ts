/** Schemas for host settings: the kubelet, the journal, SSH, and network access to the API. */
import * as z from "zod";
import {
  isLinkLocal,
  isAssignableAddress,
  isIpv4Mapped,
  clearCidrHostBits,
  parseCidr,
  parseIp,
  normalizeIp,
} from "../values/ip.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { hostValidationMessages } from "../messages/host.ts";
import { invalidValueMessages } from "../messages/values.ts";
import { BYTES_PER_MIB, formatMebibytes, parseMebibytes, parseSize } from "../values/size.ts";
import { findSshKeyProblem, hasSshPrivateKey, normalizeSshKeyLine } from "../values/ssh-key.ts";
import {
  createUnorderedListNormalizer,
  boundedListSchema,
  isSimpleHttpUrl,
  toZodIssue,
  MAX_DOCUMENT_LIST_ENTRIES,
  normalizeUrl,
  checkedStringSchema,
  integerRangeSchema,
  switchSchema,
} from "./fields.ts";

const normalizeSize = (value?: string): string | undefined => value && formatMebibytes(parseMebibytes(value) ?? 0);

function size(minMiB: number, maxMiB: number) {
  const range = `${formatMebibytes(minMiB)} to ${formatMebibytes(maxMiB)}`;
  return checkedStringSchema((value) => {
    const count = (parseSize(value) ?? 0) / BYTES_PER_MIB;
    return count >= minMiB && count <= maxMiB ? undefined : hostValidationMessages.size(value, range);
  })
    .optional()
    .meta({
      normal: normalizeSize,
      rule: `${range}, with a unit such as Mi, Gi, M or G; rounded up to whole Mi`,
    });
}

/** Parses a CPU quantity below 1000 cores into millicores. Returns 0 if it is invalid. */
function parseMillicores(written: string | number): number {
  const text = String(written);
  if (/^\d{1,6}m$/.test(text)) return Number.parseInt(text, 10);
  return /^\d{1,3}(?:\.\d{1,3})?$/.test(text) ? Math.round(Number(text) * 1000) : 0;
}

const cpu = z
  .union([z.string(), z.number()])
  .superRefine((value, context) => {
    if (parseMillicores(value) === 0) context.addIssue(toZodIssue(hostValidationMessages.cpu(String(value))));
  })
  .optional()
  .meta({
    class: "safe",
    normal: (value?: string | number) => value && `${parseMillicores(value)}m`,
    description: "Amount of CPU to reserve.",
    rule: "a number with up to three decimals, or millicores with the suffix m; must be less than the machine has",
    examples: ["500m", 2],
  });

const MAX_MEMORY_MIB = 1024 * 1024;

export const kubeletSchema = z
  .strictObject({
    maxPods: integerRangeSchema(10, 250)
      .optional()
      .meta({
        class: "safe",
        description: "Maximum number of pods on the node. Default: 110, the kubelet's default.",
        rule: "10 to 250, because each node has a /24 for its pods",
        examples: [200],
      }),
    podPidsLimit: integerRangeSchema(100, 4_194_304)
      .optional()
      .meta({
        class: "safe",
        refusesNull: true,
        description: "Maximum number of processes and threads in each new pod. Default: half of the machine's PIDs.",
        rule: "100 to 4194304",
        examples: [4096],
      }),
    seccompDefault: switchSchema.meta({
      class: "safe",
      refusesNull: true,
      description:
        "Give new containers the seccomp profile RuntimeDefault, unless they name another or are privileged. Default: true.",
      examples: [false],
    }),
    reserved: z
      .strictObject({
        cpu,
        memory: size(1, MAX_MEMORY_MIB).meta({
          class: "safe",
          description: "Amount of memory to reserve.",
          examples: ["1Gi"],
        }),
      })
      .optional()
      .meta({
        description: "Resources reserved for the system and k0s, which are not available to pods.",
        examples: [{ cpu: "500m", memory: "1Gi" }],
      }),
    eviction: z
      .strictObject({
        memory: size(1, MAX_MEMORY_MIB).meta({
          class: "safe",
          description: "Minimum free memory. Default: 100Mi, the kubelet's default.",
          examples: ["500Mi"],
        }),
        disk: checkedStringSchema((value) =>
          /^(?:[1-9]|[1-4]\d|50)%$/.test(value) ? undefined : hostValidationMessages.percent(value),
        )
          .optional()
          .meta({
            class: "safe",
            description:
              "Minimum free space on the disk that holds pods and images. Default: the kubelet's 10% for pods and 15% for images.",
            rule: "1% to 50%",
            examples: ["5%"],
          }),
      })
      .optional()
      .meta({
        description: "Eviction thresholds. The kubelet evicts pods when less than this is free.",
        examples: [{ memory: "500Mi" }],
      }),
  })
  .optional()
  .meta({
    description: "Limits for this node's kubelet. A change restarts k0s; running pods are not affected.",
    rule: "has no effect for role controller",
    examples: [{ maxPods: 200, reserved: { memory: "1Gi" } }],
  });

/** The URL must not end in `/upload`, because systemd-journal-upload appends that itself. */
const isCollector = (value: string): boolean => isSimpleHttpUrl(value) && !/\/upload\/?$/.test(new URL(value).pathname);

/** The journal size limit that the image already configures. */
const DEFAULT_JOURNAL_SIZE = "256Mi";

export const logsSchema = z
  .strictObject({
    maxSize: size(64, 4096).meta({
      class: "host",
      normal: (value?: string) => (normalizeSize(value) === DEFAULT_JOURNAL_SIZE ? undefined : normalizeSize(value)),
      description: `Maximum space that the journal may use on the data partition. Default: ${DEFAULT_JOURNAL_SIZE}.`,
      examples: ["1Gi"],
    }),
    upload: checkedStringSchema((value) => (isCollector(value) ? undefined : hostValidationMessages.collector()))
      .optional()
      .meta({
        class: "host",
        normal: normalizeUrl,
        description: "URL of a collector that receives the whole journal, using the systemd-journal-upload protocol.",
        rule: "a URL without a trailing /upload; https, unless the address is local or in a WireGuard tunnel",
        examples: ["https://logs.example.net:19532"],
      }),
  })
  .optional()
  .meta({ description: "Settings for the node's systemd journal.", examples: [{ maxSize: "1Gi" }] });

const sshKey = checkedStringSchema((value) => {
  if (hasSshPrivateKey(value)) return hostValidationMessages.privateSshKey();
  return findSshKeyProblem(normalizeSshKeyLine(value));
});

export const sshAccessSchema = z
  .strictObject({
    ssh: boundedListSchema(MAX_DOCUMENT_LIST_ENTRIES, sshKey)
      .optional()
      .meta({
        class: "host",
        normal: createUnorderedListNormalizer(normalizeSshKeyLine),
        description:
          "SSH public keys that may log in as root on port 22. The SSH server runs only while at least one key is set.",
        rule: `lines from .pub files (ssh-ed25519 AAAA… ann@example.net), without options, or PuTTY (RFC 4716) exports; at most ${MAX_DOCUMENT_LIST_ENTRIES}`,
        // The example is empty because no SSH key fits in the 80 columns of `explain`.
        examples: [[]],
      }),
  })
  .optional()
  .meta({ description: "Ways to access the node other than the API.", examples: [{ ssh: [] }] });

export const normalizeSourceRange = (written: string): string =>
  normalizeIp(written.includes("/") ? written : `${written}/${written.includes(":") ? 128 : 32}`);

/** Checks an IP address or range from which connections are accepted. */
export function findSourceRangeProblem(value: string): ValidationProblem | undefined {
  const cidr = parseCidr(value);
  if (cidr?.hasHostBits === true) return invalidValueMessages.hostBits(value, clearCidrHostBits(value));
  const ip = cidr?.ip ?? parseIp(value);
  return ip === undefined || isIpv4Mapped(ip) ? hostValidationMessages.caller(value) : undefined;
}

export const apiListenSchema = boundedListSchema(
  MAX_DOCUMENT_LIST_ENTRIES,
  checkedStringSchema((value) => {
    const ip = parseIp(value);
    return ip !== undefined && isAssignableAddress(ip) && !isLinkLocal(ip)
      ? undefined
      : hostValidationMessages.listenAddress(value);
  }),
)
  .optional()
  .meta({
    class: "guarded",
    refusesNull: true,
    normal: createUnorderedListNormalizer(normalizeIp),
    description:
      "IP addresses on which the API serves operators. If omitted, or while the node has none of these addresses, all addresses are used.",
    rule: `1 to ${MAX_DOCUMENT_LIST_ENTRIES} IP addresses; the port is always 7443`,
    examples: [["192.0.2.11"]],
  });

export const apiAllowFromSchema = boundedListSchema(
  MAX_DOCUMENT_LIST_ENTRIES,
  checkedStringSchema(findSourceRangeProblem),
)
  .optional()
  .meta({
    class: "guarded",
    refusesNull: true,
    normal: createUnorderedListNormalizer(normalizeSourceRange),
    description:
      "Source addresses from which operators may connect to the API. Default: any. Requests between nodes need no entry.",
    rule: `1 to ${MAX_DOCUMENT_LIST_ENTRIES} IP addresses or ranges`,
    examples: [["192.0.2.0/24", "2001:db8::7"]],
  });
