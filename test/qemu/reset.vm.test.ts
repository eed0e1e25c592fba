// budget: 3600 s
/**
 * Tests resetting a node, first keeping its data disks and then wiping them. One system disk and two data disks are
 * used, and each test continues from the previous one. QEMU is restarted instead of rebooting the guest, because the
 * next kernel then loads faster.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createQcow2Image } from "./harness/disk.ts";
import { K0S_UNIT, MIRRORED_NODE_DOCUMENT } from "./harness/documents.ts";
import { getTestImage } from "./harness/image.ts";
import {
  listManagedFileStats,
  readNodeDatabaseRows,
  enableSimulatorFault,
  markClockSynchronized,
  readUnitRunState,
} from "./harness/inside.ts";
import { createSystemDiskOverlay } from "./harness/installed.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import type { VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { startVm, type Vm } from "../../sandbox/qemu/vm.ts";
import { until } from "../../sandbox/until.ts";

/** `wipe: true` would destroy the kept array if the node did not recognize it as its own. */
const document = `${MIRRORED_NODE_DOCUMENT.replace("/var/lib/k0s", "/srv/data\n    wipe: true")}wireguard:
  - name: wg0
    address: 10.9.0.1/24
    listenPort: 51820
    generateKey: true
`;

const VOLUME = "/var/lib/volumes/pvc-1_shop_db";
const BOOT_MS = 600_000;
const SERVICE_MS = 900_000;
const SERIALS = ["data-a", "data-b"] as const;

const image = await getTestImage();
const operator = await createTestCctlUser();
const directory = mkdtempSync(join(tmpdir(), "corium-reset-"));
const system = await createSystemDiskOverlay(image, directory);
const data = await Promise.all(
  SERIALS.map(async (serial): Promise<VmDiskOptions> => {
    const path = join(directory, `${serial}.qcow2`);
    await createQcow2Image(path, { sizeMiB: 512 });
    return { serial, path, format: "qcow2" };
  }),
);
let started: Vm | undefined;
afterAll(async () => {
  await started?.stop();
  operator.dispose();
  rmSync(directory, { recursive: true, force: true });
});

/** Boots and claims the machine under a new name, because it is a different node after each reset. */
async function powerOn(name: string, nodeDocument?: string): Promise<Vm> {
  await started?.stop();
  const disks = [system, ...data];
  const vm = await startVm({ name: "reset", memoryMiB: 1536, disks, forwards: [7443], isRebootExit: true });
  started = vm;
  // Nothing may be sent to the shell's port before the console is up, because GRUB would read it.
  await operator.enroll(vm, name, BOOT_MS, nodeDocument);
  await vm.shell.waitReady(BOOT_MS);
  await markClockSynchronized(vm.shell);
  return vm;
}

function machine(): Vm {
  if (started === undefined) throw new Error("the machine did not come into service");
  return started;
}

async function reset(name: string, ...flags: readonly string[]): Promise<string> {
  const argv = ["reset", name, "--destroy-cluster", "--yes", "--confirm", "node1", ...flags];
  const output = await operator.must(argv, 600_000);
  await machine().console.expect(/reboot: Restarting system/, 300_000);
  await machine().waitExit(120_000);
  return output;
}

const readStatus = (name: string) =>
  until(`the status of ${name}`, () => operator.status(name), { limitMs: BOOT_MS, everyMs: 3000 });

const printArrayUuid = (serial: string): string =>
  `mdadm --examine --export /dev/disk/by-id/virtio-${serial} 2>/dev/null | sed -n 's/^MD_UUID=//p'`;
let before = { array: "", machineId: "", precious: "" };

describe("a node in service", () => {
  test("comes into service, with a file on its array", async () => {
    const { shell } = await powerOn("first", document);
    await operator.waitInService("first", SERVICE_MS);
    await shell.must(
      "head -c 3000000 /dev/urandom >/srv/data/precious; sync -f /srv/data; touch /opt/cni/bin/old-plugin",
    );
    before = {
      array: await shell.must(printArrayUuid("data-a")),
      machineId: await shell.must("cat /etc/machine-id"),
      precious: await shell.must("sha256sum </srv/data/precious"),
    };
    expect(before.array).toMatch(/^[0-9a-f:]{35}$/);
  }, 2_000_000);

  test(
    "shows what a reset would erase, and refuses one without --destroy-cluster or with the wrong name",
    async () => {
      const { shell } = machine();
      const snapshotState = async (): Promise<unknown> => [
        await listManagedFileStats(shell),
        await readUnitRunState(shell, K0S_UNIT),
      ];
      const untouched = await snapshotState();
      const plan = await operator.must(["reset", "first", "--destroy-cluster", "--dry-run"], BOOT_MS);
      expect(plan).toMatch(/erased:\n +- the configuration of node node1 in cluster demo/);
      expect(plan).toMatch(/kept:\n[^:]*\n +- array data on /);
      const alone = await operator.cctl(["reset", "first", "--yes", "--confirm", "node1"], BOOT_MS);
      expect([alone.exitCode, alone.stderr]).toEqual([1, expect.stringContaining("this is the only controller")]);
      const other = await operator.cctl(
        ["reset", "first", "--destroy-cluster", "--yes", "--confirm", "node2"],
        BOOT_MS,
      );
      expect([other.exitCode, other.stderr]).toEqual([
        1,
        expect.stringContaining("does not match the host name node1"),
      ]);
      expect(await snapshotState()).toEqual(untouched);
    },
    SERVICE_MS,
  );
});

describe("reset with its data disks kept", () => {
  test("comes back unclaimed and on hold with no node state left, and keeps waiting after a claim without a document", async () => {
    const output = await reset("first");
    expect(output).toContain("the node reboots unclaimed, with a new fingerprint");
    const { shell } = await powerOn("second");
    const { baseline, documents, owned } = await readNodeDatabaseRows(shell);
    expect([baseline, documents, owned.map(({ name }) => name)]).toEqual([null, [], ["data"]]);
    expect(await shell.must("cat /etc/machine-id")).toBe(before.machineId);
    expect(await shell.must("ls /var/lib/corium/etc")).toBe("machine-id");
    expect(
      await shell.must("ls -A /var/lib/k0s /opt/cni/bin /usr/libexec/k0s | grep -v ':$' | grep -c . || true"),
    ).toBe("0");
    for (const path of ["reset.json", "reset-erasing", "bootstrapped"])
      expect((await shell.run(`test -e /var/lib/corium/${path}`)).exitCode).toBe(1);
    expect(await shell.must("cat /proc/mdstat 2>/dev/null | grep -c raid1 || true")).toBe("0");
    expect((await shell.run("ip link show wg0")).exitCode).not.toBe(0);
    expect((await readUnitRunState(shell, K0S_UNIT)).activeState).toBe("inactive");
    // A node that is claimed without a document must do nothing. The claim restarts bootstrap, which then exits.
    await shell.must(
      `until grep -qs 'waiting for a new document' /run/corium/bootstrap.json &&
         systemctl is-active -q corium-bootstrap; do sleep 3; done`,
      BOOT_MS,
    );
    const node = await readStatus("second");
    expect([node.bootstrapped, node.storage.arrays]).toEqual([false, []]);
    expect(await shell.must(printArrayUuid("data-a"))).toBe(before.array);
  }, 1_500_000);

  test("adopts its array with its data when given the same document, despite wipe: true", async () => {
    const { shell } = machine();
    const path = join(operator.directory, "again.yaml");
    writeFileSync(path, document);
    await operator.must(["apply", "second", "--file", path, "--yes"], 300_000);
    const node = await operator.waitInService("second", SERVICE_MS);
    expect(node.storage.arrays).toMatchObject([{ name: "data", active: 2, expected: 2 }]);
    expect(await shell.must(printArrayUuid("data-b"))).toBe(before.array);
    expect(await shell.must("sha256sum </srv/data/precious")).toBe(before.precious);
    expect((await readUnitRunState(shell, K0S_UNIT)).activeState).toBe("active");
  }, 1_200_000);
});

describe("reset with its data disks wiped", () => {
  test("completes the reset and wipes the array even if k0s reset fails", async () => {
    await enableSimulatorFault(machine().shell, "reset-busy");
    // QEMU discards only whole clusters of its image, so the marker is far from both ends of the file.
    await machine().shell.must(
      `mkdir -p ${VOLUME}; pad() { yes | head -c 8M; }
       { pad; printf 'orders-of-%s-shop\\n' the; pad; } >${VOLUME}/rows; sync`,
    );
    expect(await reset("second", "--wipe-disks")).toContain("`cctl reset --wipe-volumes` erases it");
    const { shell } = await powerOn("third");
    expect((await readNodeDatabaseRows(shell)).owned).toEqual([]);
    for (const serial of SERIALS) {
      const left = await shell.must(`wipefs --noheadings /dev/disk/by-id/virtio-${serial}`);
      expect([serial, left]).toEqual([serial, ""]);
    }
    expect(await shell.must("ls -A /var/lib/k0s")).toBe("");
    expect(await readStatus("third")).toMatchObject({ bootstrapped: false });
  }, 1_500_000);
});

describe("reset with its volumes wiped", () => {
  test("deletes the volume that --wipe-disks has kept, and leaves none of its blocks on the system disk", async () => {
    // The pattern keeps the marker out of everything but the volume.
    const countMarkers =
      "sync; LC_ALL=C grep -azc 'orders-of-[t]he-shop' $(findmnt -no SOURCE /var | cut -d[ -f1) || true";
    expect(await machine().shell.must(`grep orders ${VOLUME}/rows`)).toBe("orders-of-the-shop");
    expect(await machine().shell.must(countMarkers, BOOT_MS)).not.toBe("0");
    const { hostname } = await readStatus("third");
    const argv = ["reset", "third", "--wipe-volumes", "--confirm", hostname];
    expect((await operator.cctl(argv, BOOT_MS)).stderr).toContain("refusing to erase shop/db without a copy");
    await operator.must([...argv, "--no-backup"], BOOT_MS);
    await machine().waitExit(420_000);
    const { shell } = await powerOn("fourth");
    expect(await shell.must("ls -A /var/lib/volumes")).toBe("");
    expect(await shell.must(countMarkers, BOOT_MS)).toBe("0");
  }, 2_000_000);
});
