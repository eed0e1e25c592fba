// budget: 5400 s
// needs: network namespaces, dnsmasq
/** Installs a UEFI machine with a TPM over the network, with an encrypted system. Nobody types at its console. */
import { afterAll, expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NodeAnswer } from "../../api/wire.ts";
import { CLAIM_LINE_PATTERN, cctlPath } from "../../sandbox/qemu/node.ts";
import { startVm } from "../../sandbox/qemu/vm.ts";
import { createTestLan } from "../netboot/lan.ts";
import { createTestSequence } from "../support/sequence.ts";
import { BOOT_TIMEOUT_MS } from "./harness/encrypted-node.ts";
import { getTestImage } from "./harness/image.ts";
import { runOnLaptop } from "./harness/laptop.ts";
import { waitForNetbootServer } from "./harness/netboot-server.ts";

const MAC = "52:54:00:00:00:11";
const CLUSTER_FILE = `all:
  cluster: { name: mill }
  install: { disk: { type: nvme }, encrypt: tpm2 }
machines:
  - { name: mill-1, role: single, mac: "${MAC}" }
`;
/** This TPM2_EvictControl command removes the storage key, which the test of an earlier plan has created. */
const REMOVE_STORAGE_KEY = "8002000000230000012040000001810000010000000940000009000000000081000001";
/** These TPM2_HierarchyChangeAuth commands change the owner password from none to "pw", and back. */
const SET_OWNER_PASSWORD = "80020000001f00000129400000010000000940000009000000000000027077";
const CLEAR_OWNER_PASSWORD = "80020000001f00000129400000010000000b40000009000000000270770000";

const image = await getTestImage();
const lan = await createTestLan();
const home = lan.directory;
await lan.startRouter({ [MAC]: "192.0.2.11" });
writeFileSync(join(home, "cluster.yaml"), CLUSTER_FILE);
const vm = await startVm({
  name: "netboot-encrypted",
  firmware: "ovmf",
  tpm: join(home, "tpm"),
  mac: MAC,
  memoryMiB: 2048,
  disks: [{ serial: "system", bus: "nvme", bootIndex: 1, sizeMiB: 8192 }],
  tap: { ...(await lan.addTap()), hasIpxeRom: false },
});
afterAll(async () => {
  await vm.stop();
  await lan.close();
});

const cctl = (...args: readonly string[]) => runOnLaptop(lan, "netboot-encrypted", [cctlPath, ...args]);
const apply = (...flags: readonly string[]) =>
  cctl("cluster", "apply", "-f", "cluster.yaml", "--netboot", image.pxe, "--interface", "eth0", "--yes", ...flags);

/** Holds a machine that has just started in its firmware, until cctl can respond to it. */
async function bootAndApply(...flags: readonly string[]): ReturnType<typeof apply> {
  await vm.pause();
  const applying = apply(...flags);
  await waitForNetbootServer(lan);
  await vm.resume();
  return applying;
}

async function run(script: string): Promise<string> {
  await vm.shell.waitReady(BOOT_TIMEOUT_MS);
  return vm.shell.must(script, BOOT_TIMEOUT_MS);
}
const sendToTpm = (hex: string) =>
  run(`printf %s ${hex.toUpperCase()} | basenc -d --base16 >/run/command && dd if=/run/command of=/dev/tpmrm0`);
const readPcr7 = () => run("cat /sys/class/tpm/tpm0/pcr-sha256/7");

const step = createTestSequence(BOOT_TIMEOUT_MS);

step("without the owner's consent the plan is refused, and its hint names the flag", async () => {
  const { exitCode, output } = await bootAndApply();
  expect(output).toMatch(/Secure Boot is off[^]*--acknowledge-pcr7/);
  expect([exitCode, await vm.writeCount("system")]).toEqual([1, 0]);
});

step("with the flag and after a restart, the plan is accepted", async () => {
  await vm.reset();
  const accepted = { exitCode: 0, output: expect.stringContaining("this risk was acknowledged") };
  expect(await bootAndApply("--acknowledge-pcr7", "--dry-run")).toEqual(accepted);
});

step("a TPM that has an owner password and no storage key is refused before the disk is written", async () => {
  await sendToTpm(REMOVE_STORAGE_KEY);
  await sendToTpm(SET_OWNER_PASSWORD);
  const { exitCode, output } = await apply("--acknowledge-pcr7");
  expect(output).toMatch(/failed to bind a test key to the TPM[^]*clear the TPM/);
  expect([exitCode, await vm.writeCount("system")]).toEqual([1, 0]);
  await sendToTpm(CLEAR_OWNER_PASSWORD);
});

step("the TPM unlocks the first boot, although its PCR 7 is not the installer's", async () => {
  const installerPcr7 = await readPcr7();
  const applied = { exitCode: 0, output: expect.stringContaining("cluster mill: applied") };
  expect(await apply("--acknowledge-pcr7")).toEqual(applied);
  const { encryption } = JSON.parse((await cctl("status", "mill-1", "-o", "json")).output) as NodeAnswer;
  expect(encryption).toMatchObject({ unlockedBy: "tpm", isBoundToTpm: true, recoveryKeyDigest: expect.any(String) });
  expect(await run("findmnt -no SOURCE /var")).toBe("/dev/mapper/corium-data");
  expect(await readPcr7()).not.toBe(installerPcr7);
});

step("a reset tests the TPM in the initramfs, and binds the new volumes to PCR 7", async () => {
  const readHeader = () => run("cryptsetup luksDump --dump-json-metadata /dev/nvme0n1p7 | tr -d ' \\n'");
  expect(await readHeader()).toContain('"tpm2-pcrs":[]');
  // Nothing serves the network boot any more, so the firmware would wait minutes for it.
  await vm.qmp.execute("qom-set", { path: "nic0", property: "bootindex", value: -1 });
  vm.console.skip();
  expect(await cctl("reset", "mill-1", "--destroy-cluster", "--confirm", "mill-1")).toMatchObject({ exitCode: 0 });
  await vm.console.expect(CLAIM_LINE_PATTERN, BOOT_TIMEOUT_MS, { unless: /this node is locked.*/ });
  expect(await readHeader()).toContain('"tpm2-pcrs":[7]');
});
