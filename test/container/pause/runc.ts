/** Starts containers on a node without k0s, with their files where containerd would put them. */
import { cpSync } from "node:fs";
import { join } from "node:path";
import { BUNDLES_DIRECTORY } from "../../../k0s/pods/directory-users.ts";
import { RUNC_ARGV } from "../../../k0s/pods/freezer.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { RUNC } from "./hold-pause.ts";

export const findHostRunc = (): string => Bun.which("runc", { PATH: `/usr/sbin:${process.env["PATH"]}` }) ?? "runc";

export function installRunc(node: ContainerNode): void {
  cpSync(findHostRunc(), join(node.directory, RUNC_ARGV[0]), { dereference: true });
}

/** Starts an idle container that mounts `source`. */
export async function startContainer(
  node: Pick<ContainerNode, "shell">,
  name: string,
  source: string,
  access: "rw" | "ro",
): Promise<void> {
  const spec = {
    ociVersion: "1.0.2",
    root: { path: "rootfs" },
    process: { args: ["/usr/bin/sleep", "infinity"], cwd: "/" },
    mounts: [
      { destination: "/proc", type: "proc", source: "proc" },
      { destination: "/dev", type: "tmpfs", source: "tmpfs" },
      ...["/usr", "/lib", "/lib64"].map((path) => ({ destination: path, source: path, options: ["rbind", "ro"] })),
      { destination: "/data", source, options: ["rbind", access] },
    ],
    linux: { cgroupsPath: `/test-pods/${name}`, namespaces: [{ type: "mount" }, { type: "pid" }] },
    annotations: { "io.kubernetes.cri.container-name": name },
  };
  const bundle = `${BUNDLES_DIRECTORY}/${name}`;
  await node.shell.must(
    `mkdir -p ${bundle}/rootfs && cd ${bundle} && printf %s '${JSON.stringify(spec)}' >config.json &&
     ${RUNC} run --detach ${name} >log 2>&1 || { cat log; false; }`,
  );
}
