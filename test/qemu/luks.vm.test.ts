// budget: 4200 s
/**
 * Tests encrypted volumes on a real kernel with a software TPM. They are created on an array and on a disk at the first
 * boot, and unlock automatically at the next. With a different TPM the node still boots and reports the locked volume,
 * which a recovery key opens. One VM is used; each test continues from the previous one.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { NodeAnswer, OperationsAnswer, RecoveryAnswer } from "../../api/wire.ts";
import { createRawImage, runHostTool, hashDiskImage } from "./harness/disk.ts";
import { K0S_UNIT } from "./harness/documents.ts";
import { getTestImage } from "./harness/image.ts";
import { markClockSynchronized, readUnitRunState } from "./harness/inside.ts";
import { createSystemDiskOverlay } from "./harness/installed.ts";
import { createTestCctlUser, withoutHeartbeat } from "../../sandbox/qemu/node.ts";
import type { VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { findFreePort, startVm, type Vm } from "../../sandbox/qemu/vm.ts";

const PASSPHRASE = "a horse of no battery";
const MARK = "nobody reads this on the disk ".repeat(64);
/** Fakes the kernel argument, which is enough because only the planner reads it. */
const ACKNOWLEDGE_PCR7 = `{ tr -d '\\n' </proc/cmdline; echo ' corium.luks-pcr7=acknowledged'; } >/run/cmdline
  mount --bind /run/cmdline /proc/cmdline`;

/** The volume `vault` is on an array and holds the data of k0s. `attic` is a general-purpose disk. The array `bare` has no volume. */
const renderDocument = (attic: string): string => `role: single
cluster: { name: demo }
node: { name: node1 }
api: { enabled: true }
raid:
  - { name: crypt, level: 1, devices: [{ serial: data-a }, { serial: data-b }], filesystem: none }
  - { name: bare, level: 1, devices: [{ serial: bare-virtio }, { serial: bare-scsi }, { serial: bare-nvme }], filesystem: none }
luks:
  - { name: vault, device: /dev/md/crypt, unlock: tpm2, mountPoint: /var/lib/k0s }
  - name: attic
    device: { serial: ${attic} }
    unlock: passphrase
    passphrase: ${PASSPHRASE}
    filesystem: xfs
    mountPoint: /srv/attic
`;

const image = await getTestImage();
const operator = await createTestCctlUser();
const directory = mkdtempSync(join(tmpdir(), "corium-luks-"));
const pathTo = (name: string): string => join(directory, name);
/** The port stays the same across starts, because cctl identifies the node by its address. */
const port = await findFreePort();

const data = ["data-a", "data-b", "attic", "foreign", "annex"].map((serial) => ({
  serial,
  path: createRawImage(pathTo(serial), 512),
}));
const attic = pathTo("attic");
const foreign = pathTo("foreign");
writeFileSync(pathTo("key"), "somebody else's");
const format = ["--type", "luks2", "--pbkdf", "pbkdf2", "--pbkdf-force-iterations", "1000", "--label", "photos"];
await runHostTool(["cryptsetup", "-q", "luksFormat", ...format, foreign, pathTo("key")]);
const foreignHash = hashDiskImage(foreign);

const bare = (["virtio", "scsi", "nvme"] as const).map((bus) => ({
  serial: `bare-${bus}`,
  bus,
  path: createRawImage(pathTo(bus), 64),
}));
const disks: VmDiskOptions[] = [await createSystemDiskOverlay(image, directory), ...data, ...bare];
let started: Vm | undefined;
let recoveryKey = "";
afterAll(async () => {
  await started?.stop();
  operator.dispose();
  rmSync(directory, { recursive: true, force: true });
});

function machine(): Vm {
  if (started === undefined) throw new Error("the machine did not come up");
  return started;
}

/** Boots with the named TPM. Each name is a separate TPM with its own secrets. */
async function boot(tpm: string): Promise<Vm> {
  started = await startVm({
    name: "luks",
    memoryMiB: 1536,
    disks,
    forwards: [7443],
    hostPorts: { 7443: port },
    tpm: pathTo(tpm),
  });
  await started.shell.waitReady(600_000);
  return started;
}

async function powerOff(): Promise<void> {
  const vm = machine();
  await vm.powerdown();
  await vm.waitExit(300_000);
  await vm.stop();
  started = undefined;
}

/** Waits until the node's status satisfies the predicate. The timeout error includes the last status. */
async function until(what: string, predicate: (node: NodeAnswer) => boolean, limitMs = 600_000): Promise<NodeAnswer> {
  const deadline = performance.now() + limitMs;
  let last: NodeAnswer | undefined;
  for (;;) {
    last = (await operator.status("node1")) ?? last;
    if (last !== undefined && predicate(last)) return last;
    if (performance.now() > deadline) throw new Error(`not ${what}: ${JSON.stringify(last)}`);
    await Bun.sleep(5000);
  }
}

const stateOf = (node: NodeAnswer, name: string): string | undefined =>
  node.storage.volumes?.find((volume) => volume.name === name)?.state;
/** A status omits the volumes if they could not be read in time, as happens during a boot. */
const isActiveWithVolumes = (node: NodeAnswer): boolean =>
  node.phase === "in-service" && node.kubernetes?.active === true && node.storage.volumes !== undefined;

function readSavedKey(volume = "vault"): string {
  const saved = join(operator.directory, "store/recovery-keys");
  const files = readdirSync(saved).filter((file) => file.endsWith(`_${volume}.key`));
  expect(files).toHaveLength(1);
  return readFileSync(join(saved, files[0] ?? ""), "utf8");
}

const listSlotTypes = async (): Promise<readonly string[]> =>
  ((await machine().shell.must("systemd-cryptenroll /dev/md/crypt | tail -n +2")).match(/[a-z]\w+/g) ?? []).toSorted();

async function testKey(key: string, device = "/dev/md/crypt"): Promise<number | null> {
  const command = `printf %s ${key} | cryptsetup open --test-passphrase --disable-external-tokens --key-file - ${device}`;
  return (await machine().shell.run(command, 300_000)).exitCode;
}

/** dm-crypt protects the array `crypt`, so only the disks of `bare` have their write caches turned off. */
async function expectWriteCaches(): Promise<void> {
  const { shell } = machine();
  const read = (array: string): Promise<string> =>
    shell.must(`cd /sys/block/$(basename $(readlink -f /dev/md/${array}))/slaves; cat [sv]d*/queue/write_cache`);
  expect([await read("bare"), await read("crypt")]).toEqual(["write through\nwrite through", "write back\nwrite back"]);
  const getFeature = `sg_raw --readonly --cmdset=2 /dev/nvme0n1 0a ${"00 ".repeat(39)}06${" 00".repeat(23)} 2>&1`;
  expect(await shell.must(getFeature)).toMatch(/Result=0x0\b/);
}

describe("encrypted volumes", () => {
  test("refuses a disk with a foreign volume and a TPM that measures nothing, without writing a byte", async () => {
    const vm = await boot("tpm-a");
    await markClockSynchronized(vm.shell);
    await operator.enroll(vm, "node1", 600_000, renderDocument("foreign"));
    let reason: string | undefined;
    for (let tries = 0; reason === undefined && tries < 120; tries += 1) {
      await Bun.sleep(5000);
      const result = await operator.cctl(["operations", "node1", "--output", "json"]);
      const response = result.exitCode === 0 ? (JSON.parse(result.stdout) as OperationsAnswer) : undefined;
      reason = response?.operations.find(({ phase }) => phase === "failed")?.failureReason;
    }
    expect(reason).toContain("luks[0].unlock");
    expect(reason).toContain("corium.luks-pcr7=acknowledged");
    expect(reason).toContain('crypto_LUKS "photos" on the whole disk');
    for (const { serial } of data) expect([serial, await vm.writeCount(serial)]).toEqual([serial, 0]);
    expect(hashDiskImage(foreign)).toBe(foreignHash);
  }, 1_500_000);

  test("creates the volumes at first boot: vault opens only by TPM, and the key of attic is a 0600 file", async () => {
    const { shell } = machine();
    await shell.must(ACKNOWLEDGE_PCR7);
    writeFileSync(join(operator.directory, "node.yaml"), renderDocument("attic"));
    await operator.must(["apply", "node1", "--file", "node.yaml", "--yes"], 600_000);
    await operator.waitInService("node1", 900_000);
    const node = await until("degraded only by the missing key", ({ health }) => {
      const failed = health.checks.filter((check) => !check.ok).map(({ code }) => code);
      return health.verdict === "degraded" && failed.join() === "volume-key-missing";
    });
    expect(node.storage.volumes).toEqual([
      { name: "vault", unlock: "tpm2", state: "open", hasRecoveryKey: false },
      { name: "attic", unlock: "passphrase", state: "open", hasRecoveryKey: false },
    ]);
    expect(await shell.must("findmnt -no FSTYPE /var/lib/k0s; findmnt -no FSTYPE /srv/attic")).toBe("ext4\nxfs");
    const dump = await shell.must("systemd-cryptenroll /dev/md/crypt | tail -n +2");
    expect(dump.trim().split(/\s+/)).toEqual(["1", "tpm2"]);
    expect(await shell.must("cd /var/lib/corium/luks && stat -c '%n %a' *")).toBe("attic.key 600");
    expect(await shell.must("cat /proc/[0-9]*/cmdline | tr '\\0' ' '")).not.toContain("horse");
    await expectWriteCaches();
    await shell.must(`printf '%s' '${MARK}' >/srv/attic/mark; sync`);
  }, 1_500_000);

  test("the next apply adds a recovery key, which cctl saves and the node stores nowhere", async () => {
    await operator.must(["apply", "node1", "--file", "node.yaml", "--yes"], 600_000);
    recoveryKey = readSavedKey();
    expect(recoveryKey).toMatch(/^[a-z]{8}(-[a-z]{8}){7}$/);
    const again = await operator.cctl(["luks", "recovery", "node1", "vault"], 300_000);
    expect(again.exitCode).toBe(1);
    expect(again.stderr).toContain("already has a recovery key");
    const { shell } = machine();
    const search = await shell.run(
      `grep -rl -D skip --exclude='.t*' -F '${recoveryKey.slice(0, 30)}' /var/lib/corium /var/log/journal /etc /run`,
      300_000,
    );
    expect([search.exitCode, search.stdout]).toEqual([1, ""]);
    expect(await operator.must(["audit", "node1"])).toContain("/v1/luks/vault/recovery");
    const node = await until("healthy", ({ health }) => health.verdict === "healthy");
    expect(node.storage.volumes?.[0]).toMatchObject({ state: "open", hasRecoveryKey: true });
    expect(await listSlotTypes()).toEqual(["recovery", "tpm2"]);
    expect(await testKey(recoveryKey)).toBe(0);
  }, 900_000);

  test("systemd-cryptenroll, which older releases use too, replaces that key like one of its own", async () => {
    const minted = await operator.must(
      ["luks", "recovery", "node1", "vault", "--replace", "--output", "json"],
      300_000,
    );
    expect(await testKey(recoveryKey)).toBe(2);
    recoveryKey = (JSON.parse(minted) as RecoveryAnswer).recoveryKey;
    expect([readSavedKey(), await listSlotTypes()]).toEqual([recoveryKey, ["recovery", "tpm2"]]);
  }, 900_000);

  test("stops pods before closing the volumes at power-off, and unlocks both at the next boot", async () => {
    // Starts a process in a pod's cgroup that holds a file on `attic` open and ignores SIGTERM.
    await machine().shell.must(
      `mkdir -p /sys/fs/cgroup/kubepods/pod1
       sh -c 'trap "" TERM; exec 3>/srv/attic/busy; echo $$ >/sys/fs/cgroup/kubepods/pod1/cgroup.procs; while :; do sleep 5; done' >/dev/null 2>&1 &
       sleep 1; grep -q . /sys/fs/cgroup/kubepods/pod1/cgroup.procs`,
    );
    await powerOff();
    expect(readFileSync(attic).includes(MARK.slice(0, 64))).toBe(false);
    const { shell } = await boot("tpm-a");
    const node = await until("in service with its volumes", isActiveWithVolumes);
    expect([stateOf(node, "vault"), stateOf(node, "attic")]).toEqual(["open", "open"]);
    expect(await shell.must("cat /srv/attic/mark")).toBe(MARK);
    await expectWriteCaches();
    const before = await shell.must("journalctl -b -1 -o cat -u 'systemd-cryptsetup@*' -u corium-pods.service");
    expect(before).toContain("pods did not exit");
    expect(before.match(/systemd-cryptsetup@\S+: Deactivated successfully/g)).toHaveLength(2);
    expect(before).not.toMatch(/fail|busy/i);
    expect(await operator.must(["logs", "node1", "corium-pods", "--previous"], 120_000)).toContain("pods did not exit");
  }, 1_800_000);

  test("boots with a different TPM and names the locked volume; the saved key opens and rebinds it", async () => {
    await powerOff();
    const { shell } = await boot("tpm-b");
    // Both volumes are locked early in a boot.
    const locked = await until(
      "running with vault locked and attic open",
      (node) => stateOf(node, "vault") === "locked" && stateOf(node, "attic") === "open",
    );
    expect(locked.health.checks).toContainEqual(
      expect.objectContaining({
        name: "volume vault",
        ok: false,
        message: "locked; unlock it with `cctl luks unlock NODE vault`",
      }),
    );
    // The boot must finish. A failed unit makes the system degraded, but a unit whose device timed out does not.
    const settled = "systemctl is-system-running --wait";
    expect((await shell.run(settled, 900_000)).stdout).toMatch(/^(degraded|running)\n$/);
    expect((await readUnitRunState(shell, K0S_UNIT)).activeState).not.toBe("active");
    expect((await shell.run("ls /var/lib/k0s")).stdout).toBe("");
    const wrong = await operator.cctl(["luks", "unlock", "node1", "vault"], 300_000, "not the key\n");
    expect([wrong.exitCode, wrong.stdout]).toEqual([1, ""]);
    expect(wrong.stderr).toContain("the passphrase or recovery key does not unlock volume vault");
    const opened = await operator.cctl(["luks", "unlock", "node1", "vault"], 300_000, "");
    expect(withoutHeartbeat(opened.stderr)).toBe("");
    expect(opened.stdout).toBe("volume vault is unlocked\nthe TPM will unlock the volume again from the next boot\n");
    const node = await until("k0s runs", isActiveWithVolumes);
    expect(stateOf(node, "vault")).toBe("open");
    expect((await shell.run("ls /run/corium | grep luks")).stdout).toBe("");
  }, 1_800_000);

  test("unlocks with the new TPM from then on", async () => {
    await powerOff();
    await boot("tpm-b");
    const node = await until("in service with its volumes", isActiveWithVolumes);
    expect([stateOf(node, "vault"), stateOf(node, "attic")]).toEqual(["open", "open"]);
  }, 1_200_000);

  test("gives a volume that is added in service its own recovery key", async () => {
    await machine().shell.must(`${ACKNOWLEDGE_PCR7}; systemctl restart corium-apid`, 300_000);
    const annex = "  - { name: annex, device: { serial: annex }, unlock: tpm2, mountPoint: /srv/annex }\n";
    writeFileSync(join(operator.directory, "node.yaml"), renderDocument("attic") + annex);
    await operator.must(["disk", "add", "node1", "--file", "node.yaml", "--yes"], 900_000);
    expect(await testKey(readSavedKey("annex"), "/dev/disk/by-id/virtio-annex")).toBe(0);
    const node = await until("healthy", ({ health }) => health.verdict === "healthy");
    expect(node.storage.volumes?.at(-1)).toMatchObject({ name: "annex", state: "open", hasRecoveryKey: true });
  }, 1_500_000);
});
