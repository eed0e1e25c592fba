/** Runs pods in a VM on a real containerd, and mounts their volumes where the kubelet and a CSI driver would. */
import type { GuestShell } from "../../../sandbox/qemu/shell.ts";
import { MOUNT_SHARE, SHARE } from "./host-programs.ts";
import type { TestPod } from "./run-pods.main.ts";

const TIMEOUT_MS = 600_000;
const IMAGE = "example.net/pause:1";
const KUBELET = "/var/lib/kubelet";
export const LAST_WRITE = "the last order";

/** Replaces the simulator's containerd with one that stops with k0s, and imports an image that holds only `sleep`. */
export const startContainerd = (shell: GuestShell): Promise<string> =>
  shell.must(
    `set -e; ${MOUNT_SHARE}
cp ${SHARE}/bin/containerd* ${SHARE}/bin/runc /var/lib/k0s/bin
printf 'version = 2\\n[plugins."io.containerd.grpc.v1.cri"]\\nsandbox_image = "${IMAGE}"\\n' >/etc/k0s/containerd.toml
systemd-run -q -u containerd -p Type=notify -p KillMode=process -p PartOf=k0scontroller.service \\
  -p After=k0scontroller.service -E PATH=/var/lib/k0s/bin:/usr/sbin:/usr/bin /var/lib/k0s/bin/containerd \\
  --root=/var/lib/k0s/containerd --state=/run/k0s/containerd --address=/run/k0s/containerd.sock --config=/etc/k0s/containerd.toml
mkdir -p /var/log/pods /run/image && cd /run/image
tar -C / -chf layer.tar usr/bin/sleep usr/lib/x86_64-linux-gnu/libc.so.6 usr/lib64/ld-linux-x86-64.so.2
tar -C / -rf layer.tar bin lib lib64
cat >config.json <<END
{"architecture": "amd64", "os": "linux", "config": {"Entrypoint": ["/usr/bin/sleep", "infinity"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum layer.tar | cut -c 1-64)"]}}
END
echo '[{"Config": "config.json", "RepoTags": ["${IMAGE}"], "Layers": ["layer.tar"]}]' >manifest.json
tar -c * | ${SHARE}/bin/ctr -a /run/k0s/containerd.sock -n k8s.io images import -`,
    TIMEOUT_MS,
  );

interface PodOptions extends Pick<TestPod, "name" | "namespace" | "mounts"> {
  readonly onStart?: string;
  readonly onStop?: string;
}

/** Starts pods that use the node's programs, and waits until they handle SIGTERM. */
export async function runPods(shell: GuestShell, pods: readonly PodOptions[]): Promise<void> {
  const specs = pods.map(({ onStart = "true", onStop = "true", mounts, ...pod }): TestPod => ({
    ...pod,
    image: IMAGE,
    script: `trap '${onStop}; exit' TERM; ${onStart} & echo started; sleep infinity & wait`,
    mounts: { ...mounts, "/usr": "/usr", [SHARE]: SHARE },
  }));
  await shell.must(
    `set -e; BUN_BE_BUN=1 BUN_JSC_useJIT=0 corium run ${SHARE}/run-pods.main.js <<'END'\n${JSON.stringify(specs)}\nEND
${pods.map(({ name }) => `timeout 240 sh -c 'until grep -q started /var/log/pods/${name}.log; do sleep 1; done'`).join("\n")}`,
    TIMEOUT_MS,
  );
}

/**
 * Serves the disks with the serial numbers `csi` and `other` over NBD from pods in rook-ceph. On each, a pod writes the
 * file `orders` without fsync when it stops. Only the first is mounted as a CSI volume.
 */
export async function runDatabasesOnServedVolumes(shell: GuestShell): Promise<void> {
  const staging = `${KUBELET}/plugins/kubernetes.io/csi/rbd.csi.ceph.com/1/globalmount`;
  const volumes = [
    { serial: "csi", path: `${KUBELET}/pods/db-csi/volumes/kubernetes.io~csi/pvc-1/mount` },
    { serial: "other", path: "/run/other" },
  ] as const;
  await shell.must("modprobe nbd nbds_max=2", TIMEOUT_MS);
  const servers = volumes.map(({ serial }, at) => ({
    name: `osd-${serial}`,
    namespace: "rook-ceph",
    mounts: { "/disk": `/dev/disk/by-id/virtio-${serial}` },
    onStart: `${SHARE}/bin/qemu-nbd --verbose --format=raw --socket=/nbd.sock --connect=/dev/nbd${at} /disk`,
  }));
  await runPods(shell, servers);
  await shell.must(
    `set -e; timeout 240 sh -c 'until [ -e /sys/block/nbd0/pid ] && [ -e /sys/block/nbd1/pid ]; do sleep 1; done'
mount --mkdir -o _netdev /dev/nbd0 ${staging}
mount --mkdir -o bind,_netdev ${staging} ${volumes[0].path}
mount --mkdir /dev/nbd1 ${volumes[1].path}`,
    TIMEOUT_MS,
  );
  const onStop = `sleep 5; echo ${LAST_WRITE} >/data/orders`;
  await runPods(
    shell,
    volumes.map(({ serial, path }) => ({ name: `db-${serial}`, namespace: "shop", mounts: { "/data": path }, onStop })),
  );
}
