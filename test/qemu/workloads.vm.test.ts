// budget: 5400 s
// needs: Kubernetes, containerd, iptables, ipset, wg
/**
 * Tests the pods' traffic and data on two nodes with an overlay. containerd, kube-router and kube-proxy are real, and the
 * test does the work of the kubelet. The first test has a VM of its own; each later one continues from the previous one.
 */
import { afterAll, expect, test } from "bun:test";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { createTestCctlUser, withoutHeartbeat } from "../../sandbox/qemu/node.ts";
import { findFreePort } from "../../sandbox/qemu/vm.ts";
import { until } from "../../sandbox/until.ts";
import { type KubernetesTestCluster, startKubernetesTestCluster } from "../kubernetes/cluster.ts";
import { testNeeding } from "../runner/needs.ts";
import { type VmClusterMember, prepareVmClusterMember } from "./harness/cluster.ts";
import { createRawImage, makeFilesystem, runHostTool } from "./harness/disk.ts";
import { ETHERTYPE_IPV4, joinVmLan } from "./harness/frames.ts";
import { getTestImage } from "./harness/image.ts";
import { shareHostPrograms } from "./workloads/host-programs.ts";
import { LAST_WRITE, runDatabasesOnServedVolumes, runPods, startContainerd } from "./workloads/pods.ts";
import { CNI_CONFIG, SERVICE, createNodesAndService, startPodNetwork } from "./workloads/services.ts";
import { UNPACKED_FILE, unpackAndCutPower } from "./workloads/unpack.ts";

const LONG_MS = 1_800_000;
const WAIT = { limitMs: 600_000, everyMs: 3000 };
const [IP_PROTOCOL_OFFSET, IP_IN_IP, TCP] = [23, 4, 6];

const image = await getTestImage();
const operator = await createTestCctlUser();
const site = { lanPort: await findFreePort(), network: "192.168.77" };
const extraArgs = await shareHostPrograms(join(operator.directory, "share"));
const keys = { 11: (await runHostTool(["wg", "genkey"])).trim(), 12: (await runHostTool(["wg", "genkey"])).trim() };

async function prepareNode(number: 11 | 12, other: 11 | 12): Promise<VmClusterMember> {
  const name = `n${number}`;
  const document = `role: single
node: { name: ${name} }
api: { enabled: true }
disks: [{ name: data, device: { serial: data }, mountPoint: /srv/my-data }]
wireguard:
  - name: wg0
    address: 10.9.0.${number}/24
    listenPort: 51820
    nodeAddress: true
    privateKey: "${keys[number]}"
    peers:
      - publicKey: "${(await runHostTool(["wg", "pubkey"], keys[other])).trim()}"
        endpoint: ${site.network}.${other}:51820
        allowedIPs: [10.9.0.${other}/32]
`;
  const served = ["csi", "other"].map((serial) => ({ serial, path: join(operator.directory, `${name}-${serial}`) }));
  for (const { path } of served) await makeFilesystem(createRawImage(path, 32), "ext4");
  const disks = [{ serial: "data", sizeMiB: 128, bus: "scsi" } as const, ...served];
  const options = { name, number, site, document, memoryMiB: 2048, disks, extraArgs };
  return prepareVmClusterMember(image, operator.directory, options);
}

let nodes: readonly VmClusterMember[] = [];
let n11: VmClusterMember;
let n12: VmClusterMember;
let cluster: KubernetesTestCluster | undefined;
afterAll(async () => {
  await Promise.all([...nodes.map((node) => node.stop()), cluster?.stop()]);
  operator.dispose();
});

const runOn = (node: VmClusterMember, script: string): Promise<string> => node.vm().shell.must(script, WAIT.limitMs);

const waitForDiskLog = (node: VmClusterMember, text: string): Promise<boolean> =>
  until(text, async () => (await runOn(node, "journalctl -b -o cat -u corium-data-disks")).includes(text), WAIT);

/** Requests the Service in each way from n11. Returns the responses, and the frames that the LAN carried meanwhile. */
async function captureRequests(
  timeoutSeconds: number,
): Promise<{ responses: string[]; all: Buffer[]; clear: Buffer[] }> {
  const all: Buffer[] = [];
  const lan = await joinVmLan(site.lanPort, (frame) => all.push(frame));
  const get = `timeout ${timeoutSeconds} busybox wget -qO-`;
  const requests = [
    `${get} http://${SERVICE.clusterIP}`,
    `ip netns exec pod ${get} http://${SERVICE.clusterIP}`,
    `ip netns exec outside ${get} http://${n11.address}:${SERVICE.nodePort}`,
  ];
  const output = await runOn(n11, requests.map((line) => `${line} || echo failed`).join("\n")).finally(() =>
    lan.close(),
  );
  const isClear = (frame: Buffer): boolean =>
    frame.readUInt16BE(12) === ETHERTYPE_IPV4 && [TCP, IP_IN_IP].includes(frame.readUInt8(IP_PROTOCOL_OFFSET));
  return { responses: output.split("\n"), all, clear: all.filter(isClear) };
}

/** Reads a file from a copy of a disk, after replaying the journal. */
async function readFromDisk(disk: string, path: string): Promise<string> {
  const copy = join(operator.directory, "copy");
  copyFileSync(disk, copy);
  await runHostTool(["e2fsck", "-p", "-E", "journal_only", copy]);
  return (await runHostTool(["debugfs", "-R", `cat ${path}`, copy])).trim();
}

const readOrders = (node: VmClusterMember, serial: string): Promise<string> =>
  readFromDisk(node.vm().diskPath(serial), "orders");

testNeeding(
  ["containerd 2"],
  "a pulled and an imported image survive a power loss, and each needs its own setting for that",
  async () => {
    const disks = await unpackAndCutPower(image, operator.directory, [
      { source: "pull", without: "image_pull_with_sync_fs" },
      { source: "import", without: "sync_fs" },
      { source: "pull" },
      { source: "import" },
    ]);
    const contents: string[] = [];
    for (const disk of disks) contents.push(await readFromDisk(disk, UNPACKED_FILE.path));
    expect(contents).toEqual(["", "", UNPACKED_FILE.content, UNPACKED_FILE.content]);
  },
  LONG_MS,
);

test(
  "two nodes come into service on an overlay",
  async () => {
    [n11, n12] = [await prepareNode(11, 12), await prepareNode(12, 11)];
    nodes = [n11, n12];
    await Promise.all(
      nodes.map(async (node) => {
        await node.start();
        await node.ready();
        await operator.enroll(node.vm(), node.name, LONG_MS, node.document);
        await operator.waitInService(node.name, LONG_MS);
      }),
    );
  },
  LONG_MS,
);

testNeeding(
  ["kube-router", "kube-proxy"],
  "the LAN carries no Service traffic in clear",
  async () => {
    cluster = await startKubernetesTestCluster();
    await createNodesAndService(cluster);
    // Masquerading falls back to the machine's first address. On a real node that is the LAN's, and not QEMU's own.
    await runOn(n11, `ip address add ${n11.address}/32 dev lo`);
    await Promise.all([startPodNetwork(cluster, n11.vm().shell, 11), startPodNetwork(cluster, n12.vm().shell, 12)]);
    const { responses, all, clear } = await captureRequests(60);
    expect(responses).toEqual([SERVICE.response, SERVICE.response, SERVICE.response]);
    expect([all.length > 0, clear]).toEqual([true, []]);
  },
  LONG_MS,
);

testNeeding(
  ["kube-router", "kube-proxy"],
  "the LAN carries the replies in clear without Corium's source NAT",
  async () => {
    await runOn(n11, "nft flush chain inet corium pod_snat");
    const { clear } = await captureRequests(60);
    await runOn(n11, "nft -f /etc/corium/firewall.nft");
    expect(clear.some((frame) => frame.includes(SERVICE.response))).toBe(true);
  },
  LONG_MS,
);

testNeeding(
  ["kube-router", "kube-proxy"],
  "requests do not follow the default route while the route to their pod is missing",
  async () => {
    await Promise.all(nodes.map((node) => runOn(node, "systemctl stop kube-router kube-proxy")));
    await cluster?.stop();
    await runOn(
      n11,
      `ip route flush 10.244.12.0/24
     ip neighbour replace ${site.network}.1 lladdr 52:54:00:20:00:01 $(ip route show default | grep -o 'dev [^ ]*')`,
    );
    expect(await captureRequests(3)).toMatchObject({ responses: ["failed", "failed", "failed"], clear: [] });
    await runOn(n11, "nft flush chain inet corium pod_leaks");
    expect((await captureRequests(3)).clear).not.toEqual([]);
  },
  LONG_MS,
);

test(
  "a write without fsync to a CSI volume that a pod in rook-ceph serves is there after cctl reboot",
  async () => {
    const vm = n11.vm();
    await startContainerd(vm.shell);
    await runDatabasesOnServedVolumes(vm.shell);
    // The next test needs a boot without the data disk. An emulated boot can use up systemd's whole wait for a disk.
    await n11.lay("systemd/system/device.d/90-test.conf", "[Unit]\nJobRunningTimeoutSec=20min\n");
    await runOn(n11, "umount /srv/my-data");
    await vm.pull("data");
    vm.console.skip();
    await operator.must(["reboot", "n11", "--yes"], WAIT.limitMs);
    await vm.console.expect(/reboot: Restarting system/, LONG_MS);
    await vm.console.expect(/^phase: /m, LONG_MS);
    await vm.shell.waitReady(LONG_MS);
    const log = await runOn(n11, "journalctl -b -1 -o cat -u corium-pods");
    expect(await readOrders(n11, "csi"), log).toBe(LAST_WRITE);
    expect(log).toMatch(/db-csi\/main: stopped.*unmounted the volumes.*osd-csi\/main: stopped/s);
    // This database stopped together with its storage, which shows that the order is what saves the write.
    expect(await readOrders(n11, "other"), log).toBe("");
  },
  LONG_MS,
);

test(
  "k0s waits for a slow data disk, and the API does not",
  async () => {
    await waitForDiskLog(n11, "k0s is waiting for /srv/my-data");
    await until("the API responds", () => operator.status("n11"), WAIT);
    expect(await runOn(n11, "systemctl show -P ActiveState k0scontroller")).toBe("inactive");
    await n11.vm().plug("data");
    await runOn(n11, "until systemctl -q is-active k0scontroller; do sleep 2; done; mountpoint /srv/my-data");
  },
  LONG_MS,
);

testNeeding(
  ["kube-router", "kube-proxy"],
  "the pods' MTU is that of the tunnel, on an existing node from its next boot",
  async () => {
    expect(await runOn(n12, "cat /sys/class/net/tun-*/mtu")).toBe("1400");
    expect(await runOn(n12, "cat /etc/k0s/k0s.yaml")).toMatch(/mtu"?: 1400/);
    expect(await runOn(n12, `cat ${CNI_CONFIG}`)).toContain('"mtu":1420');
    expect(await runOn(n11, `cat ${CNI_CONFIG}`)).toContain('"mtu":1400');
    await n11.stop();
  },
  LONG_MS,
);

test(
  "a disk that is mounted after k0s gave up on it stops only the containers that use it",
  async () => {
    const { shell } = n12.vm();
    await startContainerd(shell);
    await runDatabasesOnServedVolumes(shell);
    await runOn(n12, "umount /srv/my-data && systemctl restart corium-data-disks");
    await runPods(shell, [{ name: "files", namespace: "shop", mounts: { "/data": "/srv/my-data" } }]);
    await runOn(n12, "systemctl start /srv/my-data");
    await waitForDiskLog(n12, "stopping containers that started without /srv/my-data: 1\nshop/files/main: stopped");
  },
  LONG_MS,
);

test(
  "cctl cluster shutdown releases the volumes before it powers a node off",
  async () => {
    const vm = n12.vm();
    const machine = `{ name: n12, role: single, address: "127.0.0.1:${vm.port(7443)}" }`;
    await Bun.write(
      join(operator.directory, "cluster.yaml"),
      `all: { cluster: { name: corium } }\nmachines: [${machine}]\n`,
    );
    const result = await operator.cctl(["cluster", "shutdown", "-f", "cluster.yaml", "--yes"], LONG_MS);
    expect([result.exitCode, withoutHeartbeat(result.stderr)]).toEqual([0, ""]);
    expect(result.stdout).toContain("unmounting the volumes\nshutting down n12");
    await vm.waitExit(LONG_MS);
    expect(await readOrders(n12, "csi")).toBe(LAST_WRITE);
  },
  LONG_MS,
);
