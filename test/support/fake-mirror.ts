/**
 * A fake machine with the two disks of a mirrored system. It simulates the relevant parts of md, lsblk and the tools
 * that write ESPs.
 */
import { SYSTEM_PARTITIONS } from "../../boot/layout.ts";
import { MBR_ACTIVE_ENTRY_OFFSET } from "../../boot/loader.ts";
import type { MirroredPartitionRole } from "../../boot/uuids.ts";
import {
  deriveSystemArrayUuid,
  formatHexAsGuid,
  MIRRORED_PARTITION_ROLES,
  derivePartitionUuids,
  deriveSecondDiskId,
} from "../../boot/uuids.ts";
import { STATE_PARTITION_NAME } from "../../provision/install/table.ts";
import type { FakeHost } from "./fake-host.ts";
import { fakeHost } from "./fake-host.ts";

export const MIRROR_INSTALLATION_ID = "0123456789abcdef0123456789abcdef";

export interface FakeMirrorDisk {
  /** The disk's kernel name in this boot, for example `vda`. */
  name: string;
  /** The installation ID from which its partition UUIDs are derived. */
  installation: string;
  isPresent: boolean;
  /** True if its partitions have never been array members. */
  isBlank: boolean;
  /** The md state shared by all of the disk's member partitions. */
  state: "in_sync" | "spare" | "faulty" | "out";
  /** The disk was started without the other one at some time. */
  hasRunAlone: boolean;
  code: string;
  core: string;
  hasActiveFlag: boolean;
  /** The name of the state partition in the partition table. */
  stateLabel: string;
  isFat: boolean;
  /** Content by path below the ESP. */
  readonly esp: Map<string, string>;
}

export interface FakeMirror {
  readonly host: FakeHost;
  readonly disks: readonly [FakeMirrorDisk, FakeMirrorDisk];
  /** Returns true once every array is writable, which lets a resync proceed. */
  readonly isCopying: () => boolean;
  /** Updates the fake sysfs and /dev after a test has changed the disks. */
  readonly show: () => void;
  /** Simulates power returning. Nothing is mounted, and writes to an ESP that was still mounted are lost. */
  readonly reboot: () => void;
}

const numberOf = (role: string): number => SYSTEM_PARTITIONS.find((each) => each.role === role)?.number ?? 0;

export function fakeMirror(env: string, onCall?: () => void): FakeMirror {
  const disk = (name: string, installation: string): FakeMirrorDisk => ({
    name,
    installation,
    isPresent: true,
    isBlank: false,
    state: "in_sync",
    hasRunAlone: false,
    code: "boot code",
    core: "core",
    hasActiveFlag: false,
    stateLabel: STATE_PARTITION_NAME,
    isFat: true,
    esp: new Map([
      ["EFI/BOOT/BOOTX64.EFI", "shim"],
      ["corium/id.cfg", `set installation=${MIRROR_INSTALLATION_ID}\n`],
      ["corium/env", env],
    ]),
  });
  const disks = [disk("vda", MIRROR_INSTALLATION_ID), disk("vdb", deriveSecondDiskId(MIRROR_INSTALLATION_ID))] as const;
  const presentDisks = (): readonly FakeMirrorDisk[] => disks.filter(({ isPresent }) => isPresent);
  const mounts = new Map<string, FakeMirrorDisk>();
  /** The arrays that have been written to. State and data are written from their first mount. */
  const written = new Set(["/dev/md124", "/dev/md125"]);
  const diskOf = (path: string): FakeMirrorDisk | undefined =>
    presentDisks().find(
      ({ name, installation }) =>
        path.startsWith(`/dev/${name}`) ||
        Object.values(derivePartitionUuids(installation)).some((partUuid) => path.endsWith(partUuid)),
    );
  const roleOf = ({ installation }: FakeMirrorDisk, path: string): MirroredPartitionRole | undefined =>
    MIRRORED_PARTITION_ROLES.find(
      (role) => path.endsWith(String(numberOf(role))) || path.endsWith(derivePartitionUuids(installation)[role]),
    );
  /** `/dev/vda` holds the boot code, and `/dev/vda1` the core image. */
  const part = (path: string): "code" | "core" => (path.endsWith("1") ? "core" : "code");

  const lsblk = (): string =>
    JSON.stringify({
      blockdevices: presentDisks().map(({ name, installation }) => ({
        name,
        kname: name,
        path: `/dev/${name}`,
        type: "disk",
        size: 6 * 1024 ** 3,
        "log-sec": 512,
        children: SYSTEM_PARTITIONS.map((each) => ({
          name: `${name}${each.number}`,
          kname: `${name}${each.number}`,
          path: `/dev/${name}${each.number}`,
          type: "part",
          size: 1,
          partn: each.number,
          partuuid:
            each.role === "bios" ? formatHexAsGuid(installation) : derivePartitionUuids(installation)[each.role],
          partlabel: each.name,
        })),
      })),
    });

  const sfdisk = (argv: readonly string[]): string | { exitCode: number } => {
    const found = diskOf(argv.find((word) => word.startsWith("/dev/")) ?? "");
    if (found === undefined) return { exitCode: 1 };
    if (argv.includes("--part-label")) found.stateLabel = argv.at(-1) ?? "";
    const names = SYSTEM_PARTITIONS.map(({ role, name }) => (role === "state" ? found.stateLabel : name));
    const partitions = names.map((name) => ({ start: 0, size: 0, type: "", uuid: "", name }));
    return JSON.stringify({ partitiontable: { label: "gpt", id: "", partitions } });
  };

  const mdadm = (argv: readonly string[]): string | { exitCode: number; stdout?: string; stderr?: string } => {
    const path = argv.at(-1) ?? "";
    const found = diskOf(path);
    if (argv.includes("--examine")) {
      const role = found === undefined || found.isBlank ? undefined : roleOf(found, path);
      if (found === undefined || role === undefined) return { exitCode: 1 };
      const state = found.hasRunAlone ? "A." : "AA";
      return argv.includes("--export")
        ? `MD_UUID=${deriveSystemArrayUuid(MIRROR_INSTALLATION_ID, role)}\n`
        : `   Array State : ${state} ('A' == active, '.' == missing, 'R' == replacing)\n`;
    }
    if (argv.includes("--detail")) {
      const role =
        MIRRORED_PARTITION_ROLES.find((each) => path.endsWith(deriveSystemArrayUuid(MIRROR_INSTALLATION_ID, each))) ??
        "data";
      const members = disks.filter(({ state }) => state !== "out").map(({ name }) => `${name}${numberOf(role)}`);
      return members
        .map((each, index) => `MD_DEVICE_${each}_ROLE=${index}\nMD_DEVICE_${each}_DEV=/dev/${each}\n`)
        .join("");
    }
    // Like mdadm 4.4, refuse a long device name for an array that is being modified.
    const long = argv.find((word) => word.startsWith("/dev/disk/by-id/md-uuid-"));
    if (long !== undefined) {
      const stderr = `mdadm: Value "${long}" cannot be set as devname. Reason: Too long or empty.`;
      return { exitCode: 1, stderr };
    }
    if (argv.includes("--zero-superblock")) return "";
    if (argv.includes("--readwrite")) {
      written.add(path);
      return "";
    }
    if (argv.includes("--remove")) {
      for (const each of disks) if (!each.isPresent && argv.includes("detached")) each.state = "out";
    } else if (found !== undefined) {
      found.state = "spare";
      found.isBlank = false;
    }
    return "";
  };

  const mount = (argv: readonly string[], fake: FakeHost): string | { exitCode: number; stderr: string } => {
    const [device = "", directory = ""] = argv.slice(-2);
    const found = diskOf(device);
    if (found?.isFat !== true) return { exitCode: 32, stderr: `mount: ${directory}: no FAT` };
    mounts.set(directory, found);
    for (const [name, content] of found.esp) fake.put(`${directory}/${name}`, content);
    return "";
  };
  const umount = (directory: string, fake: FakeHost): string => {
    const found = mounts.get(directory);
    for (const path of fake.paths(`${directory}/`)) {
      found?.esp.set(path.slice(directory.length + 1), fake.text(path) ?? "");
      fake.drop(path);
    }
    mounts.delete(directory);
    return "";
  };
  const dd = (argv: readonly string[], stdin: string, fake: FakeHost): string => {
    const value = (key: string): string => argv.find((each) => each.startsWith(`${key}=`))?.slice(key.length + 1) ?? "";
    const [from, to] = [diskOf(value("if")), diskOf(value("of"))];
    if (to !== undefined && value("seek") === String(MBR_ACTIVE_ENTRY_OFFSET)) to.hasActiveFlag = true;
    else if (value("if") === "") fake.put(value("of"), stdin);
    else if (from !== undefined && to !== undefined) to[part(value("of"))] = from[part(value("if"))];
    return "";
  };
  const contentOf = (fake: FakeHost, directory: string, excluded: readonly Bun.Glob[]): string =>
    JSON.stringify(
      fake
        .paths(`${directory}/`)
        .filter((path) => !path.split("/").some((name) => excluded.some((glob) => glob.match(name))))
        .map((path) => [path.slice(directory.length), fake.text(path)]),
    );

  const host = fakeHost({
    keptEtc: null,
    ...(onCall && { onCall }),
    programs: {
      lsblk: ({ argv }) => (argv.includes("PKNAME") ? (diskOf(argv.at(-1) ?? "")?.name ?? "") : lsblk()),
      sfdisk: ({ argv }) => sfdisk(argv),
      mdadm: ({ argv }) => mdadm(argv),
      mount: ({ argv }, fake) => mount(argv, fake),
      umount: ({ argv }, fake) => umount(argv.at(-1) ?? "", fake),
      dd: ({ argv, stdinText }, fake) => dd(argv, stdinText, fake),
      cmp: ({ argv }) => {
        const [a = "", b = ""] = argv.slice(-2);
        if (argv.includes(`--ignore-initial=0:${MBR_ACTIVE_ENTRY_OFFSET}`))
          return { exitCode: diskOf(b)?.hasActiveFlag === true ? 0 : 1 };
        return { exitCode: diskOf(a)?.[part(a)] === diskOf(b)?.[part(b)] ? 0 : 1 };
      },
      diff: ({ argv }, fake) => {
        const [a = "", b = ""] = argv.slice(-2);
        const excluded = argv
          .flatMap((word) => /^--exclude=(.*)/.exec(word)?.slice(1) ?? [])
          .map((each) => new Bun.Glob(each));
        return { exitCode: contentOf(fake, a, excluded) === contentOf(fake, b, excluded) ? 0 : 1 };
      },
      "mkfs.vfat": ({ argv }) => {
        const found = diskOf(argv.at(-1) ?? "");
        found?.esp.clear();
        if (found !== undefined) found.isFat = true;
        return "";
      },
      cp: ({ argv }, fake) => {
        const [a = "", b = ""] = argv.slice(-2);
        for (const path of fake.paths(a)) fake.put(b + path.slice(a.length), fake.text(path) ?? "");
        return "";
      },
      sync: () => "",
      mkdir: () => "",
    },
  });
  const show = (): void => {
    for (const path of [...host.paths("/sys/block/"), ...host.paths("/sys/class/block/")]) host.drop(path);
    for (const { name, installation } of presentDisks()) {
      for (const { role, number } of SYSTEM_PARTITIONS) {
        const link = `/dev/disk/by-partuuid/${derivePartitionUuids(installation)[role]}`;
        host.put(link, "", { kind: "symlink", target: `/dev/${name}${number}` });
        host.put(`/dev/${name}${number}`, "");
      }
      host.put(`/sys/block/${name}/size`, "1");
      for (const { number } of SYSTEM_PARTITIONS)
        host.put(`/sys/class/block/${name}${number}/partition`, String(number));
    }
    MIRRORED_PARTITION_ROLES.forEach((role, index) => {
      const array = `/sys/block/md${120 + index}/md`;
      const link = `/dev/disk/by-id/md-uuid-${deriveSystemArrayUuid(MIRROR_INSTALLATION_ID, role)}`;
      host.put(link, "", { kind: "symlink", target: `/dev/md${120 + index}` });
      host.put(`/dev/md${120 + index}`, "");
      host.put(`${array}/array_state`, written.has(`/dev/md${120 + index}`) ? "clean\n" : "read-auto\n");
      host.put(
        `${array}/uuid`,
        `${formatHexAsGuid(deriveSystemArrayUuid(MIRROR_INSTALLATION_ID, role).replaceAll(":", ""))}\n`,
      );
      for (const { name, state } of disks.filter((each) => each.state !== "out"))
        host.put(`${array}/dev-${name}${numberOf(role)}/state`, `${state}\n`);
    });
  };
  show();
  const reboot = (): void => {
    mounts.clear();
    host.boot();
    show();
  };
  return { host, disks, show, reboot, isCopying: () => written.size === MIRRORED_PARTITION_ROLES.length };
}
