/**
 * Defines what the finished image must not contain and how large it may be. Every build is checked against these rules.
 */
import { rootPartitionSizeBytes } from "../boot/layout.ts";

const OPTIONAL = "(ssh|iscsi|open-iscsi|multipath|nut|rpc|nfs|systemd-journal-(remote|upload|gatewayd))";

const FORBIDDEN: readonly (readonly [RegExp, string])[] = [
  [
    new RegExp(`^(etc|usr/lib)/systemd/system/[^/]+\\.target\\.(wants|requires)/${OPTIONAL}`),
    "would start on nodes that do not use it",
  ],
  [/^etc\/(ssh\/ssh_host_|iscsi\/initiatorname)/, "would be the same on every node"],
  [/\/udev\/rules\.d\/.*(sg3|-multipath\.rules)/, "would act on the machine's disks"],
  [/\/(\d+-)?qemu-guest-agent\.(rules|service)$/, "would let the hypervisor run commands"],
  [/\/modules-load\.d\/.*(iscsi|multipath)/, "would start its daemon on every node"],
];

/** Reports the forbidden files in the image. `paths` lists the whole tree, without leading slashes. */
export const findForbiddenImageFiles = (paths: readonly string[]): string[] =>
  paths.flatMap((path) => FORBIDDEN.filter(([pattern]) => pattern.test(path)).map(([, reason]) => `${path} ${reason}`));

/**
 * The size of the first release's root image without k0s. It sets the limit because slots never grow after
 * installation.
 */
const FIRST_ROOT_BYTES = 155 * 1024 * 1024;
const MAX_ISO_BYTES = 450_000_000;

/**
 * Checks the size of an image without k0s. An image with k0s has more headroom, because k0s was counted twice when the
 * slots were sized.
 */
export function checkOsImageSizes({ rootBytes, isoBytes }: { rootBytes: number; isoBytes: number }): string[] {
  const slot = rootPartitionSizeBytes(FIRST_ROOT_BYTES);
  return [
    ...(rootBytes > slot
      ? [`the root image (${rootBytes} bytes) does not fit in the slots of the oldest nodes (${slot} bytes)`]
      : []),
    ...(isoBytes >= MAX_ISO_BYTES
      ? [`the ISO is ${isoBytes} bytes, but must be smaller than ${MAX_ISO_BYTES} bytes`]
      : []),
  ];
}
