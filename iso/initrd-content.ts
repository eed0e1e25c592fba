/**
 * Defines what an initramfs must and must not contain, so that it never writes to a disk without being told to. An
 * assembled array is written to even while auto-read-only, and the mdadm and lvm hooks add their udev rules regardless
 * of what the image masks.
 */

const FORBIDDEN = [
  /(^|\/)udev\/rules\.d\/.*(md-raid|lvm|bcache|btrfs|nvmf|multipath|kpartx|sg3|iscsi).*\.rules$/,
  /^scripts\/local-(block|bottom|top|premount)\/(mdadm|lvm2|resume|iscsi)$/,
  // These drivers load from the root, which has their firmware.
  /\/(i915|xe|amdgpu)\.ko(\.\w+)?$/,
];

/**
 * Reports forbidden and missing files in an initramfs. `contents` maps each path to its size in bytes. An empty rules
 * file is allowed, because it masks the rule of that name.
 */
export function checkInitrdContents(contents: ReadonlyMap<string, number>, mdadmConf: string): string[] {
  const problems: string[] = [];
  for (const [path, sizeBytes] of contents) {
    if (sizeBytes > 0 && FORBIDDEN.some((pattern) => pattern.test(path)))
      problems.push(`${path} must not be in the initramfs`);
  }
  if (!/^AUTO -all$/m.test(mdadmConf)) problems.push("etc/mdadm/mdadm.conf does not contain AUTO -all");
  const arrays = mdadmConf.split("\n").filter((line) => line.startsWith("ARRAY "));
  if (arrays.some((line) => !line.startsWith("ARRAY <ignore> "))) {
    problems.push("etc/mdadm/mdadm.conf lists arrays of the build machine");
  }
  const paths = [...contents.keys()];
  const required = [
    "scripts/corium",
    "scripts/corium-disks",
    "scripts/corium-network",
    "etc/corium/kept",
    "/dmsetup",
    "/e2fsck",
    "/blkid",
    "/mdadm",
    "dm-verity.ko",
    "dm-delay.ko",
    "raid1.ko",
    "squashfs.ko",
    "isofs.ko",
  ];
  for (const part of required) {
    if (!paths.some((path) => path.includes(part))) problems.push(`${part} is missing`);
  }
  return problems;
}

const CPIO_HEADER_BYTES = 110;

/**
 * Returns the CPU vendors whose microcode the kernel would not find. The kernel only searches the uncompressed archives
 * at the start of the initrd.
 */
export function findMissingMicrocode(initrd: Buffer): string[] {
  const names = new Set<string>();
  const padded = (offset: number): number => Math.ceil(offset / 4) * 4;
  for (let position = 0; initrd.toString("latin1", position, position + 6) === "070701";) {
    const field = (index: number): number =>
      Number.parseInt(initrd.toString("latin1", position + 6 + 8 * index, position + 14 + 8 * index), 16);
    const [sizeBytes, nameEnd] = [field(6), position + CPIO_HEADER_BYTES + field(11)];
    if (sizeBytes > 0) names.add(initrd.toString("latin1", position + CPIO_HEADER_BYTES, nameEnd - 1));
    position = padded(padded(nameEnd) + sizeBytes);
    while (initrd[position] === 0) position += 4;
  }
  return ["AuthenticAMD", "GenuineIntel"].filter((vendor) => !names.has(`kernel/x86/microcode/${vendor}.bin`));
}
