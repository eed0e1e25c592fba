// budget: 4200 s
/**
 * Tests renewing a node from boot media. The node is installed with the test image and then made unbootable. If
 * CORIUM_VM_EARLIER_IMAGE is set, it is installed with that image instead and left intact.
 */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { until } from "../../sandbox/until.ts";
import { createRawImage } from "./harness/disk.ts";
import { MIRRORED_NODE_DOCUMENT } from "./harness/documents.ts";
import {
  findEarlierReleaseImage,
  readTestImageMetadata,
  prepareDirectLiveBoot,
  getTestImage,
} from "./harness/image.ts";
import { markClockSynchronized } from "./harness/inside.ts";
import { createMirroredSystemOverlays, createSystemDiskOverlay } from "./harness/installed.ts";
import { addOverlay, corruptPartitions, listWrittenPartitions } from "./harness/partitions.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import type { VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { createConsoleTypist } from "./harness/typist.ts";
import { findFreePort, type Vm, withVm } from "../../sandbox/qemu/vm.ts";

const BOOT_MS = 600_000;
const RESCUE = "corium.rescue=1 systemd.unit=corium-rescue.target";

const image = await getTestImage();
const earlier = findEarlierReleaseImage();
const directory = mkdtempSync(join(tmpdir(), "corium-renew-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/**
 * Reads the UIDs of the cluster and of an object in it, files on the data partition and the array, and the node's own
 * kernel arguments.
 */
const readPreservedState = ({ shell }: Vm): Promise<string> =>
  until(
    "the cluster",
    async () => {
      const found = await shell.run(
        `set -e
        k0s kubectl get namespace kube-system -o 'jsonpath={.metadata.uid}'; echo
        k0s kubectl get configmap kept -n default -o 'jsonpath={.metadata.uid}'; echo
        cat /etc/machine-id; sha256sum /srv/kept /var/lib/k0s/kept
        sed 's/.*corium.part.data=[^ ]* //' /proc/cmdline`,
        BOOT_MS,
      );
      return found.exitCode === 0 && found.stdout;
    },
    { limitMs: BOOT_MS, everyMs: 5000 },
  );

async function renewAtTheMenu(vm: Vm): Promise<void> {
  const key = createConsoleTypist(vm, BOOT_MS);
  await vm.console.expect(/w {2}renew: [^]*type a letter, then press Enter:/, BOOT_MS);
  const [prompt] = await key("w", /(q to go back|nothing was changed)/);
  expect(vm.console.tail(14), prompt).toMatch(
    /node: node1, [^]*disk: .*serial system[^]*from: \S+ with k0s v.* in slot A\nto: \S+ with k0s v.* in slot B\n[^]*type: renew node1\n/,
  );
  const [output] = await key("renew node1", /[^]*(was renewed|Corium rescue menu)/);
  expect(output).toContain("node1 was renewed");
}

test(
  "a node is renewed from the boot media's menu, and keeps its claim, its cluster and its data",
  async () => {
    const operator = await createTestCctlUser();
    const installed = await createSystemDiskOverlay(earlier ?? image, directory);
    const data = ["data-a", "data-b"].map((serial) => ({ serial, path: createRawImage(join(directory, serial), 512) }));
    const machine = { memoryMiB: 1536, forwards: [7443], hostPorts: { 7443: await findFreePort() } };
    try {
      const stateBefore = await withVm(
        { ...machine, name: "renew-before", disks: [installed, ...data] },
        async (vm) => {
          await operator.enroll(vm, "node1", BOOT_MS, MIRRORED_NODE_DOCUMENT);
          await vm.shell.waitReady(BOOT_MS);
          await markClockSynchronized(vm.shell);
          const node = await operator.waitInService("node1", BOOT_MS);
          expect(node.os.booted.digest).toBe(readTestImageMetadata(earlier ?? image).rootHash);
          await vm.shell.must(
            `set -e
          echo '{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"kept","namespace":"default"}}' | k0s kubectl apply -f -
          head -c 1M /dev/urandom >/srv/kept; head -c 1M /dev/urandom >/var/lib/k0s/kept`,
            BOOT_MS,
          );
          const found = await readPreservedState(vm);
          await vm.shell.must("sync");
          await vm.kill();
          return found;
        },
      );
      if (earlier === undefined) await corruptPartitions(installed, "corium-bios", "corium-esp", "corium-root-a");

      const system = await addOverlay(installed);
      const disks = [system, ...data];
      const rescue = prepareDirectLiveBoot(image, { append: `${RESCUE} hostname=medium` });
      await withVm({ ...machine, name: "renew-menu", disks, ...rescue, shell: false }, async (vm) => {
        await renewAtTheMenu(vm);
        expect([await vm.writeCount("data-a"), await vm.writeCount("data-b")]).toEqual([0, 0]);
      });
      expect(await listWrittenPartitions(system)).toEqual(["boot-b", "root-b"]);

      await withVm({ ...machine, name: "renew-after", disks }, async (vm) => {
        await vm.console.expect(/phase: [a-z -]+\(slot B\)/, BOOT_MS);
        await vm.shell.waitReady(BOOT_MS);
        await markClockSynchronized(vm.shell);
        const node = await operator.waitInService("node1", BOOT_MS);
        expect(node.os.booted.digest).toBe(readTestImageMetadata(image).rootHash);
        expect(await readPreservedState(vm)).toBe(stateBefore);
        const document = MIRRORED_NODE_DOCUMENT.replace(
          "node: { name: node1 }",
          "node: { name: node1, sysctls: { vm.swappiness: 7 } }",
        );
        writeFileSync(join(operator.directory, "next.yaml"), document);
        await operator.must(["apply", "node1", "--file", "next.yaml", "--confirm-within", "1h", "--yes"], BOOT_MS);
        await operator.must(["confirm", "node1"], BOOT_MS);
        expect(await vm.shell.must("cat /proc/sys/vm/swappiness")).toBe("7");
      });
    } finally {
      operator.dispose();
    }
  },
  4 * BOOT_MS,
);

async function renewUnattended(name: string, disks: readonly VmDiskOptions[]): Promise<void> {
  const live = prepareDirectLiveBoot(image, { append: "corium.renew=first" });
  await withVm({ name, memoryMiB: 1536, disks, ...live, isRebootExit: true, shell: false }, async (vm) => {
    await vm.console.expect(/reboot: Restarting system/, BOOT_MS, {
      unless: /error: .*|already has this build of \S+/,
    });
    await vm.waitExit(120_000);
  });
}

test.skipIf(process.env["CORIUM_VM_MIRRORED"] === undefined)(
  "a mirrored system is renewed unattended on both disks, then on one alone; the stale disk does not win [needs CORIUM_VM_MIRRORED]",
  async () => {
    const pair = await createMirroredSystemOverlays(earlier ?? image, join(directory, "pair"));
    for (const disk of pair) await corruptPartitions(disk, "corium-root-a");
    const [first, second] = [await addOverlay(pair[0]), await addOverlay(pair[1])];
    await renewUnattended("renew-both", [first, second]);
    for (const disk of [first, second]) expect(await listWrittenPartitions(disk)).toEqual(["boot-b", "root-b"]);

    // Without an ESP, nothing records the generation of the missing disk.
    await corruptPartitions(first, "corium-esp", "corium-boot-a", "corium-root-b");
    await renewUnattended("renew-alone", [first]);
    const disks = [
      { ...second, bootIndex: 0 },
      { ...first, bootIndex: 1 },
    ];
    await withVm({ name: "renew-stale-first", firmware: "ovmf", disks, shell: false }, async (vm) => {
      const [, slot] = await vm.console.expect(/phase: [a-z -]+\(slot (.)\)/, BOOT_MS, {
        unless: /boot failed; rebooting/,
      });
      expect(slot).toBe("A");
      await vm.console.expect(/array: system raid1 healthy 2\/2/, BOOT_MS);
    });
  },
  4 * BOOT_MS,
);
