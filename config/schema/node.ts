import * as z from "zod";
import { clearCidrHostBits, isAssignableAddress, isLinkLocal, parseCidr, parseIp } from "../values/ip.ts";
import { addressMessages } from "../messages/addresses.ts";
import { invalidValueMessages } from "../messages/values.ts";
import { workloadStorageMessages } from "../messages/workload-storage.ts";
import { isKubernetesLabelValue, isKubernetesQualifiedName } from "../values/names.ts";
import {
  boundedListSchema,
  checkedStringSchema,
  createUnorderedListNormalizer,
  dnsLabelSchema,
  MAX_DOCUMENT_LIST_ENTRIES,
} from "./fields.ts";
import { kubeletSchema, normalizeSourceRange } from "./host.ts";
import { kernelArgsSchema, kernelModulesSchema } from "./kernel.ts";
import { sysctlsSchema } from "./sysctls.ts";

const labelValue = z
  .string()
  .superRefine((value, context) => {
    if (isKubernetesLabelValue(value)) return;
    const found = invalidValueMessages.labelValue(value);
    context.addIssue({ code: "custom", message: found.message, params: { problem: found } });
  })
  .meta({ pattern: "^([A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?)?$", maxLength: 63 });

const volumeGroupName = checkedStringSchema((value) =>
  /^(?!-|\.\.?$)[\w+.-]{1,127}$/.test(value) ? undefined : workloadStorageMessages.volumeGroupName(value),
);

const addressOrSubnet = checkedStringSchema((value) => {
  const cidr = parseCidr(value);
  const ip = cidr?.ip ?? parseIp(value);
  if (ip === undefined || !isAssignableAddress(ip) || isLinkLocal(ip)) return addressMessages.invalid(value);
  if (cidr?.hasHostBits !== true) return undefined;
  return addressMessages.hostBits(value.split("/")[0] ?? value, clearCidrHostBits(value));
});

export const nodeBlockSchema = z
  .strictObject({
    name: dnsLabelSchema.optional().meta({
      class: "immutable",
      description: "Host name of the node. Default: derived from the machine.",
      rule: "a lowercase DNS label of up to 63 characters",
      examples: ["harbour-1"],
    }),
    addresses: boundedListSchema(MAX_DOCUMENT_LIST_ENTRIES, addressOrSubnet)
      .optional()
      .meta({
        class: "host",
        normal: (list: readonly string[] = []) => (list.length === 0 ? undefined : list.map(normalizeSourceRange)),
        description:
          "Addresses or subnets from which the node takes its address for the kubelet, the Kubernetes API and etcd. In each IP family, the first entry that matches one of the machine's addresses is used. Default: the address on the interface of the virtual IP, of the cluster file's address, or of the default route.",
        rule: "needs an IPv4 entry; not allowed if an overlay has nodeAddress; on a running node, a list that excludes its address needs a move",
        examples: [["198.51.100.0/24"], ["198.51.100.11", "2001:db8:1::/64"]],
      }),
    labels: z
      .record(z.string(), labelValue)
      .default({})
      .meta({
        class: "safe",
        description: "Labels of the Kubernetes Node. Labels that others set are kept.",
        rule: "Kubernetes label syntax; only labels that a kubelet may set on its own node",
        examples: [{ "example.com/site": "north", pool: "press" }],
      }),
    taints: z
      .array(
        z.strictObject({
          key: checkedStringSchema((value) =>
            isKubernetesQualifiedName(value) ? undefined : invalidValueMessages.labelKey(value),
          ).meta({
            description: "Key of the taint.",
            rule: "[prefix/]name; each combination of key and effect must be unique",
            examples: ["dedicated"],
          }),
          value: labelValue.optional().meta({
            description: "Value of the taint.",
            rule: "a Kubernetes label value",
            examples: ["press"],
          }),
          effect: z
            .enum(["NoSchedule", "PreferNoSchedule", "NoExecute"])
            .meta({ description: "Effect of the taint on pods that do not tolerate it.", examples: ["NoSchedule"] }),
        }),
      )
      .default([])
      .meta({
        class: "safe",
        isSet: true,
        description:
          "Taints of the Kubernetes Node. Taints that others set are kept. Startup taints, such as Cilium's, are set only at registration. A change on a worker needs a controller.",
        examples: [[{ key: "dedicated", value: "press", effect: "NoSchedule" }]],
      }),
    sysctls: sysctlsSchema,
    modules: kernelModulesSchema,
    kernelArgs: kernelArgsSchema,
    kubelet: kubeletSchema,
    lvmVolumeGroups: boundedListSchema(MAX_DOCUMENT_LIST_ENTRIES, volumeGroupName)
      .optional()
      .meta({
        class: "host",
        normal: createUnorderedListNormalizer((name) => name),
        description:
          "LVM volume groups to activate immediately and at every boot, before k0s starts. Corium does not create them. A group removed from the list stays active until the next boot.",
        rule: `names of volume groups; at most ${MAX_DOCUMENT_LIST_ENTRIES}`,
        examples: [["openebs"]],
      }),
  })
  .meta({
    description: "The node's name, address, labels and taints, and its kernel and kubelet settings.",
    examples: [{ name: "harbour-1", labels: { "example.com/site": "north" } }],
  });
