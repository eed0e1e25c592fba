// budget: 5400 s
/** The life of a node with an encrypted system disk, with Secure Boot and a software TPM. */
import { afterAll, expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { createTestSequence } from "../support/sequence.ts";
import { createQcow2Image } from "./harness/disk.ts";
import { BOOT_TIMEOUT_MS, LOCKED_MENU_PATTERN, createEncryptedVmNode } from "./harness/encrypted-node.ts";
import { buildTestRelease } from "./harness/releases.ts";
import { createConsoleTypist } from "./harness/typist.ts";
import { UPGRADE_TIMEOUT_MS } from "./harness/upgraded-node.ts";
import { ORDINARY_MINI_PC, setDefaultVmTraits } from "../../sandbox/qemu/traits.ts";

setDefaultVmTraits(ORDINARY_MINI_PC);

const planted = (place: string): string => `planted-in-${place}-7f3a91c2`;
const DOCUMENT = `# ${planted("the-document")}
role: single
cluster: { name: shop }
node: { name: node1 }
api: { enabled: true }
install: { disk: { serial: system }, encrypt: tpm2 }
`;

const node = await createEncryptedVmNode("encrypted-system");
const { operator } = node;
const image = await node.buildImage();
const systemPath = join(operator.directory, "system.qcow2");
await createQcow2Image(systemPath, { sizeMiB: 6144 });
const disks: VmDiskOptions[] = [{ serial: "system", path: systemPath, format: "qcow2", bootIndex: 0 }];
afterAll(() => node.close());

const step = createTestSequence(2 * BOOT_TIMEOUT_MS);
const UNLOCKED_BY_TPM = {
  unlockedBy: "tpm",
  isBoundToTpm: true,
  recoveryKey: "present",
  recoveryKeyDigest: expect.any(String),
} as const;
const readKey = (): string => node.readSavedKeys()[0] ?? "";
const readData = (): Promise<string> => node.run("cat /srv/file /var/lib/k0s/file");
const DATA = `${planted("srv")}\n${planted("k0s")}`;

step("cctl saves a recovery key and installs, and the TPM unlocks the first boot", async () => {
  const vm = await node.boot({ disks, media: [{ path: image.iso, bootIndex: 1 }] });
  await operator.enroll(vm, "node1", BOOT_TIMEOUT_MS, DOCUMENT);
  await vm.console.expect(/reboot: Restarting system/, BOOT_TIMEOUT_MS, { unless: /^error: .*\n|Kernel panic.*/m });
  const { encryption } = await node.waitInService();
  expect(encryption).toEqual({ ...UNLOCKED_BY_TPM, isSecureBoot: true });
  await node.waitForStatus("every health check to pass", ({ health }) => health.checks.every(({ ok }) => ok));
  expect(await node.run("findmnt -no SOURCE /var; findmnt -no SOURCE /var/lib/corium")).toBe(
    "/dev/mapper/corium-data\n/dev/mapper/corium-state",
  );
  expect(node.readSavedKeys()).toHaveLength(1);
  expect(await node.testKey(readKey())).toEqual([0, 0]);
  expect(await operator.must(["status", "node1"])).toContain("leaves the machine");

  const type = createConsoleTypist(vm, BOOT_TIMEOUT_MS);
  await type("s", /this action needs its recovery key/);
  await type("q", /keys: p power/);
  expect(await node.run(`grep -rlF ${readKey()} /var/lib/corium /var/log /run/corium /run/log; true`)).toBe("");
});

step("the disk image contains none of the planted secrets", async () => {
  await node.run(`echo ${planted("srv")} >/srv/file; echo ${planted("k0s")} >/var/lib/k0s/file`);
  const metadata = { name: "shop", namespace: "default" };
  const object = { apiVersion: "v1", kind: "ConfigMap", metadata, data: { key: planted("kubernetes") } };
  await node.run(`printf %s '${JSON.stringify(object)}' | k0s kubectl apply -f - && sync`);
  await node.run(`grep -rqF ${planted("kubernetes")} /var/lib/k0s`);
  const privateKeyLine = await node.run("sed -n 3p /var/lib/corium/api/server.pem");
  const places = ["the-document", "srv", "k0s", "kubernetes"];
  const secrets = [...places.map(planted), privateKeyLine, readKey()];
  await node.cut();
  const disk = readFileSync(systemPath);
  expect(disk.includes("corium-unlock")).toBe(true);
  expect(secrets.filter((secret) => disk.includes(secret))).toEqual([]);
});

step("with another TPM the node stays locked, and says so on its console and to cctl", async () => {
  const vm = await node.boot({ disks, tpm: "other-tpm" });
  const [, reason] = await vm.console.expect(LOCKED_MENU_PATTERN, BOOT_TIMEOUT_MS);
  expect(reason).toContain("the TPM did not release the key");
  expect(await node.run("dmsetup ls | cut -f1")).toBe("corium-root");
  await node.waitListening();
  const status = await operator.cctl(["status", "node1"]);
  expect([status.exitCode === 0, status.stderr]).toEqual([
    false,
    expect.stringContaining("cctl luks unlock-system node1"),
  ]);
});

step("after a change of PCR 7 the console unlocks the node, and the next boot needs nobody", async () => {
  const vm = await node.boot({ disks, hasSecureBoot: false });
  await vm.console.expect(LOCKED_MENU_PATTERN, BOOT_TIMEOUT_MS);
  const type = createConsoleTypist(vm, BOOT_TIMEOUT_MS);
  await type("u", /input is hidden.*:/);
  await type(readKey().toUpperCase(), /type bind or skip.*:/);
  await type("bind", /the next boot needs no key[^]*the node is starting/);
  expect((await node.waitInService()).encryption).toMatchObject({ ...UNLOCKED_BY_TPM, unlockedBy: "console" });
  expect(await readData()).toBe(DATA);
  expect(await node.run("systemctl --failed --no-legend")).toBe("");
  expect(vm.console.text().toLowerCase()).not.toContain(readKey());

  await node.boot({ disks, hasSecureBoot: false });
  expect((await node.waitInService()).encryption).toEqual({ ...UNLOCKED_BY_TPM, isSecureBoot: false });
});

step("after another change, cctl luks unlock-system unlocks the node and replaces the key", async () => {
  const oldKey = readKey();
  const vm = await node.boot({ disks });
  await vm.console.expect(LOCKED_MENU_PATTERN, BOOT_TIMEOUT_MS);
  await node.waitListening();
  const unlocked = await operator.cctl(["luks", "unlock-system", "node1", "--yes", "--bind-tpm"], BOOT_TIMEOUT_MS);
  expect([unlocked.exitCode, unlocked.stderr]).toEqual([0, expect.stringContaining("no way to verify what")]);
  expect((await node.waitInService()).encryption).toMatchObject({ ...UNLOCKED_BY_TPM, unlockedBy: "network" });
  expect([await node.testKey(oldKey), await node.testKey(readKey())]).toEqual([
    [2, 2],
    [0, 0],
  ]);
});

step("an upgrade with Secure Boot on unlocks the new slot unattended", async () => {
  const next = await buildTestRelease(operator.directory, "2.0.0-dev", {});
  await operator.must(["upgrade", "node1", next.path, "--yes"], UPGRADE_TIMEOUT_MS);
  expect((await node.waitInService()).encryption).toEqual({ ...UNLOCKED_BY_TPM, isSecureBoot: true });
  expect(JSON.parse(await node.run("corium bootstate show"))).toMatchObject({ good: "B", booted: "B" });
  expect(await readData()).toBe(DATA);
});

step("a reset replaces both volumes, and the next owner gets a new recovery key", async () => {
  const { vm } = node;
  const { machineID } = await node.waitInService();
  const readVolumeKeyDigests = async (): Promise<string[]> => {
    const found: string[] = [];
    for (const device of ["/dev/vda7", "/dev/vda8"]) {
      const dump = await node.run(`cryptsetup luksDump --dump-json-metadata ${device}`);
      const { digests } = JSON.parse(dump) as { digests: Record<string, { digest: string }> };
      found.push(...Object.values(digests).map(({ digest }) => digest));
    }
    return found;
  };
  const [oldKey, oldDigests] = [readKey(), await readVolumeKeyDigests()];
  vm.console.skip();
  await operator.must(["reset", "node1", "--destroy-cluster", "--confirm", "node1"], BOOT_TIMEOUT_MS);
  await operator.enroll(vm, "node1", BOOT_TIMEOUT_MS);
  const status = await node.waitForStatus("the status after the reset", ({ encryption }) => encryption !== undefined);
  expect(status).toMatchObject({ machineID, encryption: { recoveryKey: "missing" } });
  expect(new Set([...oldDigests, ...(await readVolumeKeyDigests())]).size).toBe(4);
  expect(await node.testKey(oldKey)).toEqual([2, 2]);
  expect(await node.run("ls -A /srv")).toBe("");

  writeFileSync(join(operator.directory, "again.yaml"), DOCUMENT);
  await operator.must(["apply", "node1", "--file", "again.yaml", "--yes"], BOOT_TIMEOUT_MS);
  expect((await node.waitInService()).encryption).toMatchObject(UNLOCKED_BY_TPM);
  expect(await node.testKey(node.readSavedKeys().find((key) => key !== oldKey) ?? "")).toEqual([0, 0]);
});
