/** Unpacks an image with the containerd that k0s ships and the node's drop-ins, and then cuts the power. */
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { withVm } from "../../../sandbox/qemu/vm.ts";
import { k0sContainerdProgram } from "../../runner/needs.ts";
import { createOciLayout } from "../../support/fake-images.ts";
import { createRawImage, makeFilesystem } from "../harness/disk.ts";
import { type TestImage, prepareDirectLiveBoot } from "../harness/image.ts";
import { MOUNT_SHARE, SHARE, shareHostPrograms } from "./host-programs.ts";

const TIMEOUT_MS = 600_000;
export const UNPACKED_FILE = {
  path: "io.containerd.snapshotter.v1.overlayfs/snapshots/1/fs/platform",
  content: "linux/amd64",
} as const;

export interface Unpacking {
  readonly source: "pull" | "import";
  /** A setting to delete from the drop-ins. */
  readonly without?: string;
}

/**
 * Returns the path of each unpacking's disk. Each has its own, because a flush covers a whole filesystem and would also
 * save the others.
 */
export async function unpackAndCutPower(
  image: TestImage,
  directory: string,
  unpackings: readonly Unpacking[],
): Promise<readonly string[]> {
  const share = join(directory, "unpack-share");
  const extraArgs = await shareHostPrograms(share);
  copyFileSync(k0sContainerdProgram, join(share, "bin/containerd"));
  await Bun.build({ entrypoints: [join(import.meta.dir, "pull-image.main.ts")], outdir: share, target: "bun" });
  const layout = createOciLayout();
  const { manifest } = layout.addImage(UNPACKED_FILE.content);
  const annotations = { "io.containerd.image.name": "example.net/till:1" };
  await Bun.write(join(share, "bundle.tar"), layout.pack({ ...manifest, annotations }));
  for (const [path, blob] of Object.entries(layout.files)) await Bun.write(join(share, path), blob as Uint8Array);
  const commands = {
    pull: `BUN_BE_BUN=1 BUN_JSC_useJIT=0 corium run ${SHARE}/pull-image.main.js ${SHARE}/blobs/sha256 ${manifest.digest}`,
    import: `${SHARE}/bin/ctr -a /run/k0s/containerd.sock -n k8s.io images import ${SHARE}/bundle.tar`,
  };
  const disks = unpackings.map((_, at) => ({ serial: `images-${at}`, path: join(directory, `images-${at}`) }));
  for (const { path } of disks) await makeFilesystem(createRawImage(path, 64), "ext4");
  const append = "systemd.mask=corium-bootstrap.service systemd.mask=corium-apid.service";
  const boot = prepareDirectLiveBoot(image, { append });
  await withVm({ name: "unpack", memoryMiB: 1536, ...boot, disks, extraArgs }, async (vm) => {
    await vm.shell.waitReady(TIMEOUT_MS);
    // Without periodic writeback, the result does not depend on how long an emulated machine takes.
    await vm.shell.must(`set -e; ${MOUNT_SHARE}; echo 0 >/proc/sys/vm/dirty_writeback_centisecs`, TIMEOUT_MS);
    for (const [at, { source, without }] of unpackings.entries()) {
      const root = `/run/images-${at}`;
      await vm.shell.must(
        `set -e; udevadm wait /dev/disk/by-id/virtio-images-${at}; mount --mkdir /dev/disk/by-id/virtio-images-${at} ${root}
cp -r /etc/k0s/containerd.d ${root}.d
${without === undefined ? "" : `sed -i '/^${without} =/d' ${root}.d/*.toml`}
printf 'version = 3\\nimports = ["${root}.d/*.toml"]\\n' >${root}.toml
systemd-run -q -u containerd-${at} -p Type=notify -p TimeoutStartSec=infinity ${SHARE}/bin/containerd \\
  --root=${root} --state=${root}.state --address=/run/k0s/containerd.sock --config=${root}.toml
${commands[source]}
grep -qx ${UNPACKED_FILE.content} ${root}/${UNPACKED_FILE.path}
systemctl stop containerd-${at}`,
        TIMEOUT_MS,
      );
    }
    await vm.kill();
  });
  return disks.map(({ path }) => path);
}
