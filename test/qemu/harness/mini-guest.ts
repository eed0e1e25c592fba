/**
 * A minimal guest of Debian's kernel and busybox, for testing the harness without the Corium image. It boots in
 * seconds, prints `mini guest ready` on ttyS0, and has a root shell on ttyS1.
 */
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { basename, join } from "node:path";
import { buildCpioArchive, type CpioEntry } from "./cpio.ts";

export interface MiniGuest {
  readonly path: string;
  readonly initrd: string;
  readonly append: string;
}

/** These are loaded with their dependencies. Modules that are missing from the package are built into the kernel. */
const MODULES = ["virtio_pci", "virtio_blk", "virtio_scsi", "sd_mod", "nvme", "virtio_net", "efivarfs"];

const INIT = `#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/bin
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t devtmpfs dev /dev; mount -t tmpfs run /run
for m in $(cat /modules/order); do insmod /modules/$m.ko 2>/dev/null; done
ip link set lo up; ip link set eth0 up 2>/dev/null && ip addr add 10.0.2.15/24 dev eth0 && ip route add default via 10.0.2.2
setsid sh -c 'stty raw -echo </dev/ttyS1; while IFS= read -r line; do eval "$line"; done </dev/ttyS1 >/dev/ttyS1 2>/dev/null' &
echo "mini guest ready"
exec setsid sh -c 'exec </dev/ttyS0 >/dev/ttyS0 2>&1; while read -r line; do echo "you said $line"; done; sleep 99999'
`;

const CACHE_KEY = createHash("sha256").update(`${MODULES.join()}${INIT}`).digest("hex").slice(0, 12);
const CACHE = join(import.meta.dir, `../../../out/cache/mini-guest-${CACHE_KEY}`);

export async function getMiniGuest(): Promise<MiniGuest> {
  const guest = {
    path: join(CACHE, "vmlinuz"),
    initrd: join(CACHE, "initrd"),
    append: "console=ttyS0 panic=-1 quiet",
  };
  if (!existsSync(guest.initrd)) await build(guest);
  return guest;
}

async function run(argv: readonly string[], cwd: string): Promise<string> {
  const child = Bun.spawn([...argv], { cwd, stdout: "pipe", stderr: "pipe", env: { ...process.env, LC_ALL: "C" } });
  const [out, err, code] = await Promise.all([child.stdout.text(), child.stderr.text(), child.exited]);
  if (code !== 0) throw new Error(`${argv.join(" ")}: exit ${code}\n${err}`);
  return out;
}

/** Reads the modules and their dependencies from an unpacked kernel package, in the order in which they load. */
async function readModules(root: string): Promise<ReadonlyMap<string, Buffer>> {
  const normalize = (name: string): string => name.replaceAll("-", "_");
  const paths = new Map<string, string>();
  for (const path of (await run(["find", root, "-name", "*.ko", "-o", "-name", "*.ko.xz"], root)).trim().split("\n"))
    paths.set(normalize(basename(path).replace(/\.ko.*/, "")), path);
  const modules = new Map<string, Buffer>();
  const add = async (name: string): Promise<void> => {
    const path = paths.get(name);
    if (path === undefined || modules.has(name)) return;
    // Debian 13 compresses its modules.
    if (path.endsWith(".xz")) await run(["xz", "--decompress", path], root);
    const content = readFileSync(path.replace(/\.xz$/, ""));
    const dependencies = /depends=([\w,-]*)/.exec(content.toString("latin1"))?.[1] ?? "";
    for (const dependency of dependencies.split(",")) await add(normalize(dependency));
    modules.set(name, content);
  };
  for (const name of MODULES) await add(name);
  return modules;
}

async function build(guest: MiniGuest): Promise<void> {
  const work = `${CACHE}.new`;
  rmSync(work, { recursive: true, force: true });
  mkdirSync(work, { recursive: true });
  const depends = await run(["apt-cache", "depends", "linux-image-cloud-amd64"], work);
  const kernel = /Depends: (linux-image-\S+)/.exec(depends)?.[1];
  if (kernel === undefined) throw new Error("apt knows no linux-image-cloud-amd64: run apt-get update");
  await run(["apt-get", "download", kernel, "busybox-static"], work);
  for (const name of readdirSync(work)) if (name.endsWith(".deb")) await run(["dpkg-deb", "-x", name, "root"], work);
  const boot = join(work, "root/boot");
  const image = readdirSync(boot).find((name) => name.startsWith("vmlinuz")) ?? "";
  const modules = await readModules(join(work, "root"));
  const directoryEntry = (path: string): CpioEntry => ({ path, mode: 0o40755 });
  const busybox = ["bin/busybox", "usr/bin/busybox"].map((path) => join(work, "root", path)).find(existsSync) ?? "";
  const entries: CpioEntry[] = [
    ...["bin", "dev", "proc", "sys", "run", "modules"].map(directoryEntry),
    { path: "dev/console", mode: 0o20600, device: [5, 1] },
    { path: "bin/busybox", mode: 0o100755, content: readFileSync(busybox) },
    { path: "init", mode: 0o100755, content: INIT },
    { path: "modules/order", mode: 0o100644, content: `${[...modules.keys()].join("\n")}\n` },
    ...[...modules].map(([name, content]) => ({ path: `modules/${name}.ko`, mode: 0o100644, content })),
  ];
  mkdirSync(CACHE, { recursive: true });
  renameSync(join(boot, image), guest.path);
  // The initrd is written last and by rename, because its presence marks the guest as complete.
  writeFileSync(`${guest.initrd}.new`, gzipSync(buildCpioArchive(entries)));
  renameSync(`${guest.initrd}.new`, guest.initrd);
  rmSync(work, { recursive: true, force: true });
}
