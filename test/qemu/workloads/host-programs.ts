/** Shares programs of this host with a VM, for those that a real node gets from k0s or from container images. */
import { copyFileSync, cpSync, mkdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { isPrerequisiteMet, pathWithKubernetesTools } from "../../runner/needs.ts";
import { runHostTool } from "../harness/disk.ts";

export const SHARE = "/run/share";
export const MOUNT_SHARE = `mountpoint -q ${SHARE} || mount --mkdir -t 9p -o ro,cache=loose,msize=512000 share ${SHARE}`;

const SELF_CONTAINED = ["containerd", "containerd-shim-runc-v2", "ctr", "runc"];
/** The cases that need these programs are skipped without them. */
const OPTIONAL = ["kube-proxy", "kube-router"];
const IPTABLES = ["iptables", "ip6tables"].flatMap((name) => [name, `${name}-save`, `${name}-restore`]);
/** These programs need libraries that the image does not have. */
const WITH_LIBRARIES = ["qemu-nbd", "ipset", ...IPTABLES];

function locate(name: string): string {
  const path = Bun.which(name, { PATH: `${pathWithKubernetesTools}:/usr/sbin` });
  if (path === null) throw new Error(`${name} is not installed`);
  return path;
}

/** Fills the directory, and returns the QEMU arguments that share it. */
export async function shareHostPrograms(directory: string): Promise<readonly string[]> {
  for (const name of ["bin", "lib"]) mkdirSync(join(directory, name), { recursive: true });
  for (const name of [...SELF_CONTAINED, ...OPTIONAL.filter(isPrerequisiteMet)])
    copyFileSync(locate(name), join(directory, "bin", name));
  for (const name of WITH_LIBRARIES) {
    // The C library must match the guest's loader.
    const libraries = (await runHostTool(["ldd", locate(name)])).match(/(?<!lib[cm]\.so\.6 => )(?<==> )\S+/g) ?? [];
    for (const path of [locate(name), ...libraries]) copyFileSync(path, join(directory, "lib", basename(path)));
    const wrapper = `#!/bin/sh\nLD_LIBRARY_PATH=${SHARE}/lib XTABLES_LIBDIR=${SHARE}/xtables exec ${SHARE}/lib/${name} "$@"\n`;
    writeFileSync(join(directory, "bin", name), wrapper, { mode: 0o755 });
  }
  cpSync("/usr/lib/x86_64-linux-gnu/xtables", join(directory, "xtables"), { recursive: true, dereference: true });
  await Bun.build({ entrypoints: [join(import.meta.dir, "run-pods.main.ts")], outdir: directory, target: "bun" });
  return ["-virtfs", `local,path=${directory},mount_tag=share,security_model=none,readonly=on`];
}
