/**
 * What an initramfs must and must not hold, so that it writes to no disk that nobody decided about: an assembled
 * array is written even while it is auto-read-only, and the hooks of mdadm and lvm bring rules along whatever the
 * image masks.
 */

const FORBIDDEN = [
  /(^|\/)udev\/rules\.d\/.*(md-raid|lvm|bcache|btrfs|nvmf|multipath|kpartx|sg3|iscsi).*\.rules$/,
  /^scripts\/local-(block|bottom|top|premount)\/(mdadm|lvm2|resume|iscsi)$/,
];

/** `contents`: size in bytes of each file by its path in the initramfs; an empty rule masks one of that name. */
export function initrdComplaints(contents: ReadonlyMap<string, number>, mdadmConf: string): string[] {
  const complaints: string[] = [];
  for (const [path, sizeBytes] of contents) {
    if (sizeBytes > 0 && FORBIDDEN.some((pattern) => pattern.test(path))) complaints.push(`${path} must not be there`);
  }
  if (!/^AUTO -all$/m.test(mdadmConf)) complaints.push("etc/mdadm/mdadm.conf does not say AUTO -all");
  const arrays = mdadmConf.split("\n").filter((line) => line.startsWith("ARRAY "));
  if (arrays.some((line) => !line.startsWith("ARRAY <ignore> "))) {
    complaints.push("etc/mdadm/mdadm.conf names arrays of the machine that built it");
  }
  const paths = [...contents.keys()];
  const wanted = [
    "scripts/corium",
    "etc/corium/kept",
    "/dmsetup",
    "/e2fsck",
    "/blkid",
    "/mdadm",
    "dm-verity.ko",
    "raid1.ko",
    "squashfs.ko",
    "isofs.ko",
  ];
  for (const part of wanted) {
    if (!paths.some((path) => path.includes(part))) complaints.push(`${part} is missing`);
  }
  return complaints;
}

const CPIO_HEADER_BYTES = 110;

/** The makers whose microcode the kernel would not find: it looks only into the uncompressed archives at the front. */
export function lackingMicrocode(initrd: Buffer): string[] {
  const names = new Set<string>();
  const padded = (offset: number): number => Math.ceil(offset / 4) * 4;
  for (let at = 0; initrd.toString("latin1", at, at + 6) === "070701";) {
    const field = (index: number): number =>
      Number.parseInt(initrd.toString("latin1", at + 6 + 8 * index, at + 14 + 8 * index), 16);
    const [sizeBytes, nameEnd] = [field(6), at + CPIO_HEADER_BYTES + field(11)];
    if (sizeBytes > 0) names.add(initrd.toString("latin1", at + CPIO_HEADER_BYTES, nameEnd - 1));
    at = padded(padded(nameEnd) + sizeBytes);
    while (initrd[at] === 0) at += 4;
  }
  return ["AuthenticAMD", "GenuineIntel"].filter((maker) => !names.has(`kernel/x86/microcode/${maker}.bin`));
}
