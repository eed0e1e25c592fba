// budget: 3600 s
/**
 * Boots one disk in three machines: it is moved to the second and cloned to the third. Each test continues from the
 * previous one.
 */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { K0S_UNIT } from "./harness/documents.ts";
import { getTestImage } from "./harness/image.ts";
import { markClockSynchronized } from "./harness/inside.ts";
import { createSystemDiskOverlay } from "./harness/installed.ts";
import { createConsoleTypist } from "./harness/typist.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { startVm, type Vm } from "../../sandbox/qemu/vm.ts";

/**
 * The peer is an unused address on QEMU's user network, so the node sends an ARP request for it as soon as the overlay
 * transmits.
 */
const DOCUMENT = `role: single
cluster: { name: demo }
node: { name: node1 }
api: { enabled: true }
wireguard:
  - name: wg0
    address: 10.9.0.1/24
    listenPort: 51820
    generateKey: true
    peers:
      - publicKey: ${Buffer.from("a peer that is made up for tests").toString("base64")}
        endpoint: 10.0.2.99:51820
        allowedIPs: [10.9.0.2/32]
        persistentKeepalive: 5
`;
/** The end of an ARP request: from 10.0.2.15, for 10.0.2.99. */
const PEER_ARP_REQUEST = Buffer.from("0a00020f0000000000000a000263", "hex");

const FIRST_UUID = "8f3c21d7-5b6e-4a90-b1c4-0cc47a19e2f5";
const SECOND_UUID = "27e9a4b0-c813-4f5d-96aa-3cecef70d148";
const SECOND_UUID_SWAPPED = "b0a4e927-13c8-5d4f-96aa-3cecef70d148";
const THIRD_UUID = "d41b7c02-9e35-4c68-8a7f-b8599f2e6013";
const WAIT_MS = 600_000;
const TEST_MS = 1_500_000;

const operator = await createTestCctlUser();
const directory = mkdtempSync(join(tmpdir(), "corium-clone-"));
const system = await createSystemDiskOverlay(await getTestImage(), directory);
const capture = join(directory, "card.pcap");
let started: Vm | undefined;
afterAll(async () => {
  await started?.stop();
  operator.dispose();
  rmSync(directory, { recursive: true, force: true });
});

async function powerOn(uuid: string): Promise<Vm> {
  const hostPorts = started === undefined ? {} : { 7443: started.port(7443) };
  await started?.stop();
  started = await startVm({
    name: "clone",
    memoryMiB: 1536,
    disks: [system],
    forwards: [7443],
    hostPorts,
    capture,
    isRebootExit: true,
    extraArgs: ["-uuid", uuid, "-smbios", "type=1,serial=Default string"],
  });
  // Nothing may be sent to the shell's port before the console is up, because GRUB would read it.
  await started.console.expect(/address: .* 10\.0\.2\.15/, WAIT_MS);
  await started.shell.waitReady(WAIT_MS);
  return started;
}

const hasSentPeerArp = (): boolean => readFileSync(capture).includes(PEER_ARP_REQUEST);
const readIdentity = ({ shell }: Vm): Promise<string> => shell.must("cat /etc/machine-id; wg show wg0 public-key");
/** The overlay watch writes this file on its first poll. It starts together with the cluster watches. */
const IS_OVERLAY_WATCHED = "test -e /run/corium/overlays.json";
let original = "";

async function expectServicesHeld({ console, shell }: Vm): Promise<void> {
  await console.expect(/board: k0s and the overlay are blocked/, WAIT_MS, { fromStart: true });
  expect(await shell.must("systemctl is-system-running --wait || systemctl --failed", WAIT_MS)).toBe("running");
  expect(await shell.must(`systemctl show --value -p ExecMainStartTimestampMonotonic ${K0S_UNIT}`)).toBe("0");
  expect(await shell.must("ls /sys/class/net")).not.toContain("wg0");
}

test(
  "records the machine's identity on the first boot",
  async () => {
    const vm = await powerOn(FIRST_UUID);
    await operator.enroll(vm, "node", WAIT_MS, DOCUMENT);
    await markClockSynchronized(vm.shell);
    await operator.waitInService("node", WAIT_MS);
    original = await readIdentity(vm);
    expect(await vm.shell.must("sync; cat /var/lib/corium/state/board")).toContain(`uuid=${FIRST_UUID}`);
    expect((await operator.cctl(["reset", "node", "--clone", "--dry-run"], WAIT_MS)).stderr).toContain(
      "is not blocked by a move",
    );
    expect(hasSentPeerArp()).toBe(true);
  },
  TEST_MS,
);

test(
  "holds k0s and the overlay back on another machine, and cctl explains how to continue",
  async () => {
    const vm = await powerOn(SECOND_UUID);
    await expectServicesHeld(vm);
    expect(await operator.must(["status", "node"], WAIT_MS)).toMatch(
      /board: .*\n +fix: .*cctl nodes confirm-hardware.*--clone/,
    );
    const health = await operator.cctl(["health", "node"], WAIT_MS);
    expect([health.exitCode === 0, health.stdout + health.stderr]).toEqual([
      false,
      expect.stringContaining(SECOND_UUID),
    ]);
    expect(await operator.must(["reset", "node", "--clone", "--dry-run"], WAIT_MS)).toContain(
      "node1 in the cluster is the original",
    );
    expect((await vm.shell.run(IS_OVERLAY_WATCHED)).exitCode).toBe(1);
    await operator.must(["nodes", "confirm-hardware", "node", "--yes"], WAIT_MS);
    await vm.waitExit(WAIT_MS);
    expect(hasSentPeerArp()).toBe(false);
  },
  TEST_MS,
);

test(
  "a moved node keeps its identity, even if the UUID's bytes are swapped",
  async () => {
    const vm = await powerOn(SECOND_UUID_SWAPPED);
    await vm.console.expect(/k0s: \S+ active/, WAIT_MS, { fromStart: true });
    expect(await readIdentity(vm)).toBe(original);
    await vm.shell.must(`until ${IS_OVERLAY_WATCHED}; do sleep 3; done`, WAIT_MS);
    // The next boot has no API.
    await vm.shell.must("ln -s /dev/null /var/lib/corium/etc/systemd/system/corium-apid.service && sync");
  },
  TEST_MS,
);

test(
  "holds back a clone without the API, which can be reset at its console",
  async () => {
    const clone = await powerOn(THIRD_UUID);
    await expectServicesHeld(clone);
    expect((await clone.shell.run("test -e /run/corium/api.sock")).exitCode).toBe(1);
    const type = createConsoleTypist(clone, WAIT_MS);
    await type("b", /m, c, w, or q/);
    await type("c", /\(or q to go back\)/);
    await type("erase clone node1", /the clone is being reset/);
    await clone.waitExit(WAIT_MS);
    expect(hasSentPeerArp()).toBe(false);

    const vm = await powerOn(THIRD_UUID);
    await operator.enroll(vm, "new", WAIT_MS, DOCUMENT);
    await markClockSynchronized(vm.shell);
    await operator.waitInService("new", WAIT_MS);
    expect((await readIdentity(vm)).split("\n").map((line) => original.includes(line))).toEqual([false, false]);
  },
  TEST_MS,
);
