// budget: 5400 s
// needs: arm64 tools, network namespaces, dnsmasq
/** Builds a cluster of an amd64 controller and an arm64 worker over the network, and stages a release on both. */
import { afterAll, expect } from "bun:test";
import { symlinkSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { UpgradeAnswer } from "../../api/upgrade.ts";
import { ARCHITECTURE_NAMES } from "../../lib/core/architecture.ts";
import { cctlPath, createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { type Vm, startVm } from "../../sandbox/qemu/vm.ts";
import { createTestLan } from "../netboot/lan.ts";
import { createTestSequence } from "../support/sequence.ts";
import { buildTestImage } from "./harness/image.ts";
import { DISABLE_ASLR_ARGUMENT } from "../../sandbox/qemu/options.ts";
import { buildTestRelease } from "./harness/releases.ts";

const TIMEOUT_MS = 4_200_000;
const MACS = { amd64: "52:54:00:00:00:11", arm64: "52:54:00:00:00:21" };
const CLUSTER_FILE = `all:
  cluster: { name: mixed }
  install: { disk: { serial: system } }
machines:
  - { name: amd64, role: controller+worker, address: 192.0.2.11, mac: "${MACS.amd64}" }
  - { name: arm64, role: worker, mac: "${MACS.arm64}" }
`;

const lan = await createTestLan();
const operator = await createTestCctlUser({ command: [...lan.laptop, cctlPath] });
const vms: Vm[] = [];
afterAll(async () => {
  await Promise.all(vms.map((vm) => vm.stop()));
  operator.dispose();
  await lan.close();
});
await lan.startRouter({ [MACS.amd64]: "192.0.2.11" });
writeFileSync(join(operator.directory, "cluster.yaml"), CLUSTER_FILE);
for (const architecture of ARCHITECTURE_NAMES) {
  const image = await buildTestImage(undefined, DISABLE_ASLR_ARGUMENT, ["--arch", architecture]);
  symlinkSync(image.pxe, join(operator.directory, `pxe-${architecture}`));
}

const step = createTestSequence(TIMEOUT_MS);

step("one command boots each machine with the files of its architecture, and forms the cluster", async () => {
  for (const architecture of ARCHITECTURE_NAMES) {
    const tap = { ...(await lan.addTap()), hasIpxeRom: architecture === "amd64" };
    const disks = [{ serial: "system", sizeMiB: 8192, bootIndex: 1 }];
    vms.push(
      await startVm({
        name: `mixed-${architecture}`,
        architecture,
        mac: MACS[architecture],
        // An emulated arm64 CPU is so slow that a single one can miss the five minutes in which systemd expects a disk.
        cpus: architecture === "arm64" ? 2 : 1,
        memoryMiB: 2048,
        disks,
        tap,
      }),
    );
  }
  const apply = ["cluster", "apply", "-f", "cluster.yaml", "--netboot", ".", "--interface", "eth0", "--yes"];
  expect(await operator.must(apply, TIMEOUT_MS)).toContain("cluster mixed: applied");
  for (const { shell } of vms) await shell.waitReady(TIMEOUT_MS);
  expect(await Promise.all(vms.map(({ shell }) => shell.must("uname -m")))).toEqual(["x86_64", "aarch64"]);
  expect(await vms[0]?.shell.must("k0s kubectl get nodes", TIMEOUT_MS)).toMatch(/amd64 +Ready[^]*arm64 +Ready/);
});

step("one upgrade command writes each node's own bundle to its other slot", async () => {
  const digests: Record<string, string> = {};
  for (const architecture of ARCHITECTURE_NAMES) {
    const buildOptions = ["--arch", architecture];
    const { path, release } = await buildTestRelease(join(lan.directory, architecture), "2.0.0-dev", { buildOptions });
    symlinkSync(path, join(operator.directory, basename(path)));
    digests[architecture] = release.digest;
  }
  const upgrade = ["upgrade", "-f", "cluster.yaml", "corium-2.0.0-dev-amd64.raucb", "--stage-only", "--yes"];
  await operator.must(upgrade, TIMEOUT_MS);
  for (const architecture of ARCHITECTURE_NAMES) {
    const status = JSON.parse(
      await operator.must(["upgrade", architecture, "--status", "-o", "json"]),
    ) as UpgradeAnswer;
    expect(status).toMatchObject({ architecture, target: { digest: digests[architecture], state: "staged" } });
  }
});
