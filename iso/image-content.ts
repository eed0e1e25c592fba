/** What the finished image must not hold, and how large it may be. Every build is judged by this. */
import { slotBytes } from "../boot/layout.ts";

const OPTIONAL = "(ssh|iscsi|open-iscsi|multipath|rpc|nfs|systemd-journal-(remote|upload|gatewayd))";

const FORBIDDEN: readonly (readonly [RegExp, string])[] = [
  [
    new RegExp(`^(etc|usr/lib)/systemd/system/[^/]+\\.target\\.(wants|requires)/${OPTIONAL}`),
    "would start on nodes that do not use it",
  ],
  [/^etc\/(ssh\/ssh_host_|iscsi\/initiatorname)/, "would be the same on every node"],
  [/\/udev\/rules\.d\/.*(sg3|-multipath\.rules)/, "would act on the disks of the machine"],
  [/\/modules-load\.d\/.*(iscsi|multipath)/, "would start its daemon on every node"],
];

/** `paths`: all of the tree, without a leading slash. */
export const treeComplaints = (paths: readonly string[]): string[] =>
  paths.flatMap((path) => FORBIDDEN.filter(([pattern]) => pattern.test(path)).map(([, why]) => `${path} ${why}`));

/** The root image of the first release, without k0s. The slots of a disk never grow after its installation. */
const FIRST_ROOT_BYTES = 155 * 1024 * 1024;
const MOST_ISO_BYTES = 450_000_000;

/** Judges an image without k0s. One with it has more room to spare, since k0s counted twice when the slots were made. */
export function sizeComplaints({ rootBytes, isoBytes }: { rootBytes: number; isoBytes: number }): string[] {
  const slot = slotBytes(FIRST_ROOT_BYTES);
  return [
    ...(rootBytes > slot ? [`the root image has ${rootBytes} bytes, and the slots of the oldest nodes ${slot}`] : []),
    ...(isoBytes >= MOST_ISO_BYTES ? [`the ISO has ${isoBytes} bytes, and must stay below ${MOST_ISO_BYTES}`] : []),
  ];
}
