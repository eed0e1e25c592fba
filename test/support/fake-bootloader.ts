/**
 * A node in service whose image has a newer boot loader than its disks. Changes to an ESP are durable only after they
 * are written back and the disk is flushed. Until then, a power loss keeps or drops each of them independently.
 */
import { createInitialBootEnv, encodeBootEnv } from "../../boot/bootenv.ts";
import { patchBiosBootImages } from "../../boot/loader.ts";
import { derivePartitionUuids } from "../../boot/uuids.ts";
import { type BootFacts, nodePaths } from "../../lib/core/paths.ts";
import { createInMemoryState } from "../../state/open.ts";
import { createBootloaderService } from "../../supervisor/upgrade/bootloader/service.ts";
import type { UnflushedWriteFate } from "../crash/volatile-disk.ts";
import type { FakeProgram } from "./fake-host.ts";
import { type FakeMirrorDisk, MIRROR_INSTALLATION_ID, fakeMirror } from "./fake-mirror.ts";
import { recordBaseline } from "./in-service.ts";

export const IMAGE_BOOT_DIRECTORY = "/usr/share/corium/boot";
const MIB = 1024 * 1024;
const ESP_FILES = {
  "shimx64.efi": "EFI/BOOT/BOOTX64.EFI",
  "grubx64.efi": "EFI/BOOT/grubx64.efi",
  "mmx64.efi": "EFI/BOOT/mmx64.efi",
  "grub.cfg": "EFI/debian/grub.cfg",
} as const;

type Age = "old" | "new";
type Change = { isWrittenBack?: true } & (
  | { readonly kind: "write"; readonly path: string; readonly content: string }
  | { readonly kind: "exchange" | "remove"; readonly path: string }
);

const bootImage = Buffer.alloc(512, "b");
const coreImage = (age: Age): Buffer => Buffer.alloc(1024, age);

/** Returns the boot code and core image in hex, as they are written for one half of the BIOS boot partition. */
function renderBiosImages(age: Age, half: number): readonly [string, string] {
  const [boot, core] = [Uint8Array.from(bootImage), Uint8Array.from(coreImage(age))];
  const images = patchBiosBootImages(boot, core, MIB + (half * MIB) / 2, MIB / 2);
  if (!images.ok) throw new Error(images.error.message);
  return [Buffer.from(images.value.bootCode).toString("hex"), Buffer.from(images.value.core).toString("hex")];
}

/** Returns which boot loader each kind of firmware would start. */
export function describeBootloaderOf({ esp, code, core }: FakeMirrorDisk): Record<"uefi" | "bios", Age | "broken"> {
  const findAge = (isWhole: (age: Age) => boolean) => (["old", "new"] as const).find(isWhole) ?? "broken";
  return {
    uefi: findAge((age) => Object.entries(ESP_FILES).every(([name, path]) => esp.get(path) === `${age} ${name}`)),
    bios: findAge((age) => core.split("|").some((half, at) => renderBiosImages(age, at).join() === `${code},${half}`)),
  };
}

function applyChanges(files: Map<string, string>, changes: readonly Change[], fate: () => UnflushedWriteFate): void {
  let isExchangeLost = false;
  for (const change of changes) {
    const outcome = fate();
    isExchangeLost ||= change.kind === "exchange" && outcome === "lost";
    if (outcome === "lost") continue;
    if (change.kind === "write") {
      files.set(change.path, outcome === "torn" ? "" : change.content);
      continue;
    }
    const take = (directory: string) =>
      [...files].flatMap(([path, content]) =>
        path.startsWith(`${directory}/`) && files.delete(path)
          ? [[path.slice(directory.length), content] as const]
          : [],
      );
    // If the exchange was lost, the clusters that are freed still belong to EFI.
    const own = take(change.kind === "remove" && isExchangeLost ? "EFI" : change.path);
    if (change.kind === "remove") continue;
    for (const [path, content] of take("EFI")) files.set(change.path + path, content);
    for (const [path, content] of own) files.set(`EFI${path}`, content);
  }
}

export interface FakeBootloaderOptions {
  readonly isMirrored?: boolean;
  readonly isEncrypted?: boolean;
  readonly document?: string;
  readonly onCall?: (() => void) | undefined;
}

export type FakeBootloaderNode = ReturnType<typeof fakeBootloaderNode>;

export function fakeBootloaderNode(options: FakeBootloaderOptions = {}) {
  const { isMirrored = false, isEncrypted = false, document = "role: single\n" } = options;
  const env = Buffer.from(encodeBootEnv(createInitialBootEnv(MIRROR_INSTALLATION_ID))).toString();
  const mirror = fakeMirror(env, options.onCall);
  const { host } = mirror;
  mirror.disks[1].isPresent = isMirrored;
  mirror.show();
  const disks = mirror.disks.filter(({ isPresent }) => isPresent);
  for (const disk of disks) {
    [disk.code, disk.core] = renderBiosImages("old", 0);
    for (const [name, path] of Object.entries(ESP_FILES)) disk.esp.set(path, `old ${name}`);
  }
  for (const name of Object.keys(ESP_FILES)) host.put(`${IMAGE_BOOT_DIRECTORY}/${name}`, `new ${name}`);
  host.put(`${IMAGE_BOOT_DIRECTORY}/boot.img`, Uint8Array.from(bootImage));
  host.put(`${IMAGE_BOOT_DIRECTORY}/core.img`, Uint8Array.from(coreImage("new")));
  host.put("/usr/share/corium/packages", "grub-common 2.12-9+deb13u4 aa\nshim-signed 1.51+16.1-2 bb\n");
  host.put("/sys/firmware/efi/fw_platform_size", "64\n");
  host.sync();

  const pending = new Map<FakeMirrorDisk, Change[]>(disks.map((disk) => [disk, []]));
  const mounts = new Map<string, FakeMirrorDisk>();
  const diskOf = (path = ""): FakeMirrorDisk => mirror.disks[path.startsWith("/dev/vdb") ? 1 : 0];
  const changesOf = (disk: FakeMirrorDisk): Change[] => pending.get(disk) ?? [];
  const mountOf = (path = "") => [...mounts].find(([root]) => `${path}/`.startsWith(`${root}/`));
  const show = (root: string): void => {
    for (const path of host.paths(`${root}/`)) host.drop(path);
    const disk = mounts.get(root);
    if (disk === undefined) return;
    const files = new Map(disk.esp);
    applyChanges(files, changesOf(disk), () => "kept");
    for (const [path, content] of files) host.put(`${root}/${path}`, content);
  };
  const record = (change: Change): string => {
    const [root, disk] = mountOf(change.path) ?? [];
    if (root === undefined || disk === undefined) throw new Error(`${change.path} is not on an ESP`);
    changesOf(disk).push({ ...change, path: change.path.slice(root.length + 1) });
    show(root);
    return "";
  };
  const writeBack = (root?: string): void => {
    const disk = mountOf(root)?.[1];
    for (const change of disk === undefined ? [] : changesOf(disk)) change.isWrittenBack = true;
  };
  const flush = (disk: FakeMirrorDisk): void => {
    if (host.isTearing) return;
    const count = changesOf(disk).filter(({ isWrittenBack }) => isWrittenBack).length;
    applyChanges(disk.esp, changesOf(disk).splice(0, count), () => "kept");
  };
  const operand = (argv: readonly string[], name: string): string | undefined =>
    argv.find((word) => word.startsWith(`${name}=`))?.slice(name.length + 1);
  const hexOf = (stdin: unknown): string => Buffer.from(stdin as Uint8Array).toString("hex");
  const [mirrorDd, mirrorCmp] = [host.programs.get("dd"), host.programs.get("cmp")];
  const programs: Readonly<Record<string, FakeProgram>> = {
    udevadm: () => "",
    mount: ({ argv }) => {
      const [device, root = ""] = argv.slice(-2);
      if (!diskOf(device).isFat) return { exitCode: 32, stderr: "mount: wrong fs type\n" };
      mounts.set(root, diskOf(device));
      return (show(root), "");
    },
    umount: ({ argv }) => {
      const root = argv.at(-1) ?? "";
      writeBack(root);
      mounts.delete(root);
      return (show(root), "");
    },
    sync: ({ argv }) => (argv.length === 2 ? flush(diskOf(argv[1])) : writeBack(argv[2]), ""),
    mv: ({ argv }) => record({ kind: "exchange", path: argv.at(-2) ?? "" }),
    rm: ({ argv }) => record({ kind: "remove", path: argv.at(-1) ?? "" }),
    cp: ({ argv }) => {
      const [from = "", to = ""] = argv.slice(-2);
      for (const path of host.node(from)?.kind === "file" ? [from] : host.paths(`${from}/`))
        record({ kind: "write", path: to + path.slice(from.length), content: host.text(path) ?? "" });
      return "";
    },
    dd: (request) => {
      const { argv, stdin, stdinText } = request;
      const to = operand(argv, "of") ?? "";
      if (operand(argv, "if") !== undefined) return mirrorDd?.(request, host) ?? "";
      // The boot environment is overwritten in place and synced, which also flushes the disk.
      if (to.endsWith("/env")) {
        record({ kind: "write", path: to, content: stdinText });
        writeBack(to);
        return (flush(mountOf(to)?.[1] ?? diskOf()), "");
      }
      if (!to.startsWith("/dev/")) return record({ kind: "write", path: to, content: stdinText });
      const disk = diskOf(to);
      const halves = disk.core.split("|");
      if (!to.endsWith("1")) disk.code = host.isTearing ? disk.code : hexOf(stdin);
      else halves[operand(argv, "seek") === undefined ? 0 : 1] = host.isTearing ? "torn" : hexOf(stdin);
      disk.core = halves.join("|");
      return "";
    },
    cmp: (request) => {
      const { argv, stdin } = request;
      const [a = "", b = ""] = argv.slice(-2);
      if (a.startsWith("/dev/")) return mirrorCmp?.(request, host) ?? "";
      if (a !== "-") return { exitCode: host.text(a) === host.text(b) ? 0 : 1 };
      const offset = Number(operand(argv, "--ignore-initial")?.slice("0:".length) ?? 0);
      const { code, core } = diskOf(b);
      const found = b.endsWith("1") ? core.split("|")[offset === 0 ? 0 : 1] : code.slice(2 * offset);
      return { exitCode: found?.startsWith(hexOf(stdin)) === true ? 0 : 1 };
    },
  };
  for (const [name, program] of Object.entries(programs)) host.programs.set(name, program);

  const state = createInMemoryState();
  recordBaseline(state, document);
  state.meta.set("in-service-at-ms", "1");
  const uuids = derivePartitionUuids(MIRROR_INSTALLATION_ID);
  const boot: BootFacts = {
    mode: "disk",
    slot: "A",
    rootHash: "a".repeat(64),
    installation: MIRROR_INSTALLATION_ID,
    isMirrored,
    partUuids: { esp: uuids.esp, boot: uuids.bootA, root: uuids.rootA, state: uuids.state, data: uuids.data },
    ...(isEncrypted && { encryption: { devices: { state: "/dev/vda7", data: "/dev/vda8" } } }),
  };
  const ports = { host, state, boot, paths: nodePaths(), version: "0.2.0", emit: (): void => undefined };
  return {
    host,
    state,
    disks,
    mirror,
    ports,
    env,
    /** Starts the service, as a new daemon does. */
    start: () => createBootloaderService(ports),
    describePending: (): string => JSON.stringify([...pending.values()]),
    powerCut(fate: () => UnflushedWriteFate): void {
      for (const [disk, changes] of pending) applyChanges(disk.esp, changes.splice(0), fate);
      for (const root of mounts.keys()) if (mounts.delete(root)) show(root);
      mirror.reboot();
    },
  };
}
