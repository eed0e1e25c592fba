import { asWarningIf, problem, quoteUserText, type ValidationProblem } from "./codes.ts";
import { valueTypeHints } from "./kinds.ts";

/** Messages for the rules about disks, arrays, encrypted volumes, pools and mounts. */
export const storageValidationMessages = {
  claimedTwice: (device: string, other: string): ValidationProblem =>
    problem("conflict", `${device} is already used by ${other}`, "use each disk only once"),
  mountTwice: (mount: string, other: string): ValidationProblem =>
    problem("conflict", `${quoteUserText(mount)} is already the mount point of ${other}`, "choose another directory"),
  mountWithoutFilesystem: (): ValidationProblem =>
    problem("conflict", "mountPoint cannot be used with filesystem none", "remove mountPoint, or choose ext4 or xfs"),
  fewMembers: (level: number, min: number, got: number): ValidationProblem =>
    problem("value", `RAID ${level} needs at least ${min} devices, got ${got}`, "add disks, or choose another level"),
  noZfs: (): ValidationProblem =>
    problem("not-yet", "ZFS is not supported", "remove the zfs block, and use raid and luks instead"),
  systemArray: (name: string): ValidationProblem =>
    problem(
      "conflict",
      `the array name ${quoteUserText(name)} is reserved for the system disk mirror`,
      "choose another name",
    ),
  arrayNumber: (name: string): ValidationProblem =>
    problem(
      "value",
      `mdadm treats ${quoteUserText(name)} as a device number, which another array may already use`,
      "use a word as the name, e.g. data",
    ),
  sparesOnStripe: (): ValidationProblem =>
    problem(
      "conflict",
      "RAID 0 cannot use spares, because it has no redundancy",
      "remove spares, or choose another level",
    ),
  luksUndeclared: (name: string): ValidationProblem =>
    problem(
      "reference",
      `array ${quoteUserText(name)} is not declared in raid`,
      "declare the array with filesystem: none, or use a disk",
    ),
  luksFilesystem: (name: string): ValidationProblem =>
    problem(
      "conflict",
      `the array ${quoteUserText(name)} cannot be encrypted: it has its own filesystem`,
      "set filesystem: none on the array",
    ),
  passphraseWithTpm: (): ValidationProblem =>
    problem(
      "conflict",
      "a passphrase cannot be used with unlock: tpm2",
      "set unlock: passphrase, or remove the passphrase",
    ),
  sizesCross: (min: string, max: string): ValidationProblem =>
    problem("conflict", `minSize ${min} is greater than maxSize ${max}`, "swap them"),
  kindOnBus: (type: string, bus: string): ValidationProblem =>
    problem(
      "conflict",
      `no disk can have both type ${type} and bus ${bus}`,
      "remove one of them; type nvme and bus nvme always go together",
    ),
  unstableDevice: (path: string, isWiped: boolean): ValidationProblem =>
    asWarningIf(
      !isWiped,
      problem(
        "unstable-device",
        `${path} may refer to a different disk after a reboot${isWiped ? ", and wipe would erase that disk" : ""}`,
        "use /dev/disk/by-id/…, /dev/disk/by-path/… or a selector such as {serial: …}",
      ),
    ),
  diskTemplate: (value: string): ValidationProblem =>
    problem("node-refuses", `${quoteUserText(value)} will not match any disk`, valueTypeHints.template),
};
