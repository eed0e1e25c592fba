// budget: 4200 s
/**
 * Cuts the power at the worst moments and checks that the machine still reaches the same end state. One set of disks
 * goes through all power losses, and each test continues from the previous one. QEMU is killed, so exactly the writes
 * that the guest had not yet sent to its disks are lost.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Operation } from "../../api/records.ts";
import { HELLO_ADDON_YAML, K0S_UNIT, MIRRORED_NODE_DOCUMENT } from "./harness/documents.ts";
import { createRawImage, readImageBytes } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import {
  listManagedFileHashes,
  readNodeDatabaseRows,
  enableSimulatorFault,
  markClockSynchronized,
  readUnitRunState,
} from "./harness/inside.ts";
import { createSystemDiskOverlay } from "./harness/installed.ts";
import { type CctlRunResult, createTestCctlUser } from "../../sandbox/qemu/node.ts";
import type { VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { findFreePort, type Vm, withVm } from "../../sandbox/qemu/vm.ts";

/** This timeout only catches hangs. It is generous because the emulated VM may run next to another one. */
const WAIT_MS = 600_000;

const MARKER = "/var/lib/corium/bootstrapped";
// This path is on the data disk, which is mounted long after the API daemon has started.
const MANIFESTS = "/var/lib/k0s/manifests/site";
const withAddon = `${MIRRORED_NODE_DOCUMENT}${HELLO_ADDON_YAML}manifests:
  - name: site
    files:
      - name: namespace.yaml
        content: "{apiVersion: v1, kind: Namespace, metadata: {name: site}}"
`;
const withNewerAddon = withAddon.replace("1.2.3", "1.2.4");

const image = await getTestImage();
const operator = await createTestCctlUser();
const root = mkdtempSync(join(tmpdir(), "corium-cuts-"));
afterAll(() => {
  operator.dispose();
  rmSync(root, { recursive: true, force: true });
});

/** The port stays the same across starts, because cctl identifies the node by its address. */
const port = await findFreePort();

interface Machine {
  readonly disks: readonly VmDiskOptions[];
  readonly members: readonly string[];
}

async function newMachine(name: string): Promise<Machine> {
  const directory = join(root, name);
  const members = ["data-a", "data-b"].map((serial) => createRawImage(join(directory, `${serial}.raw`), 512));
  const system = await createSystemDiskOverlay(image, directory);
  return {
    disks: [system, ...members.map((path, index) => ({ serial: `data-${"ab"[index]}`, path }))],
    members,
  };
}

let chosenMachine: Machine | undefined;
/** The UUID is chosen before the first power loss, and no later boot may choose a new one. */
let arrayUuid = "";

function machine(): Machine {
  if (chosenMachine === undefined) throw new Error("there is no machine: its first boot failed");
  return chosenMachine;
}

/**
 * Boots the machine and runs `use`. `early` runs while the bootstrap is still waiting for the clock and has changed
 * nothing.
 */
function boot<T>(
  target: Machine,
  name: string,
  use: (vm: Vm) => Promise<T>,
  early: (vm: Vm) => Promise<unknown> = async () => undefined,
): Promise<T> {
  const options = { name, memoryMiB: 1536, disks: target.disks, forwards: [7443], hostPorts: { 7443: port } };
  return withVm(options, async (vm) => {
    await vm.shell.waitReady(WAIT_MS);
    await early(vm);
    await markClockSynchronized(vm.shell);
    return use(vm);
  });
}

async function operations(): Promise<readonly Operation[]> {
  const result = await operator.cctl(["operations", "node1", "--output", "json"], 60_000);
  if (result.exitCode !== 0) return [];
  return (JSON.parse(result.stdout) as { readonly operations: readonly Operation[] }).operations;
}

const bootstraps = async (): Promise<readonly Operation[]> =>
  (await operations()).filter(({ kind }) => kind === "bootstrap");

/**
 * Waits until the bootstrap is at this step. Throws if it is past the step or has failed, because a power loss would
 * then prove nothing.
 */
async function waitForStep(id: string, timeoutMs: number): Promise<void> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const [operation] = await bootstraps();
    const step = operation?.steps.find((each) => each.id === id);
    if (step?.state === "running") return;
    const isPast = step !== undefined && step.state !== "pending";
    if (isPast || operation?.phase === "failed" || performance.now() > deadline)
      throw new Error(`the bootstrap was not found at ${id}: ${JSON.stringify(operation)}`);
    await Bun.sleep(3000);
  }
}

async function waitForApplyStep(id: string): Promise<void> {
  const deadline = performance.now() + WAIT_MS;
  for (;;) {
    const [newest] = (await operations()).filter(({ kind }) => kind === "apply");
    if (newest?.phase === "running" && newest.steps.some((step) => step.id === id && step.state === "running")) return;
    if (performance.now() > deadline) throw new Error(`no apply was found at ${id}: ${JSON.stringify(newest)}`);
    await Bun.sleep(3000);
  }
}

/** Reads the md 1.2 superblock, and the ext4 superblock inside the array, from a member's image on the host. */
function inspectMember(member: string): { readonly array: string; readonly isExt4: boolean; readonly label: string } {
  const md = readImageBytes(member, 4096, 256);
  if (md.readUInt32LE(0) !== 0xa92b4efc) throw new Error(`${member} is no member of an array`);
  const words = [0, 4, 8, 12].map((at) => md.subarray(16 + at, 20 + at).toString("hex"));
  const ext4 = readImageBytes(member, Number(md.readBigUInt64LE(128)) * 512 + 1024, 256);
  const label = ext4.subarray(0x78, 0x88).toString("latin1").replaceAll("\0", "");
  return { array: words.join(":"), isExt4: ext4.readUInt16LE(0x38) === 0xef53, label };
}

async function waitHealthy(): Promise<void> {
  const deadline = performance.now() + WAIT_MS;
  for (;;) {
    const node = await operator.status("node1");
    if (node?.health.verdict === "healthy") {
      expect(node.storage.arrays).toMatchObject([{ name: "data", active: 2, expected: 2 }]);
      return;
    }
    if (performance.now() > deadline) throw new Error(`node1 is not healthy: ${JSON.stringify(node?.health)}`);
    await Bun.sleep(1000);
  }
}

/** Expects the originally chosen array and filesystem to be mounted, and exactly one k0s to be running. */
async function expectFullyProvisioned(vm: Vm): Promise<void> {
  await operator.waitInService("node1", WAIT_MS);
  const { shell } = vm;
  // A node counts as in service once its marker exists, so on later boots everything else comes up after the API.
  await shell.must("until k0s kubectl get nodes | grep -q '^node1  *Ready'; do sleep 5; done", WAIT_MS);
  await waitHealthy();
  expect(await shell.must("mdadm --detail --export /dev/md/data | sed -n s/^MD_UUID=//p")).toBe(arrayUuid);
  expect(await shell.must("findmnt -no SOURCE,FSTYPE,LABEL /var/lib/k0s")).toMatch(
    /^\/dev\/mapper\/corium-md-data +ext4 +corium-data$/,
  );
  expect(await shell.must("systemctl list-unit-files --no-legend 'k0s*' | awk '{print $1}'")).toBe(K0S_UNIT);
  expect(await readUnitRunState(shell, K0S_UNIT)).toMatchObject({ activeState: "active", restarts: 0 });
  expect(await shell.must(`ls ${MARKER}`)).toBe(MARKER);
  expect(await bootstraps()).toMatchObject([{ phase: "succeeded" }]);
  // The persistent part of /etc is restored without errors, because it excludes the image's own symlinks.
  expect(vm.console.text()).not.toContain("can't create");
  const { journal, owned } = await readNodeDatabaseRows(shell);
  expect(owned).toEqual([{ kind: "raid", name: "data", uuid: arrayUuid }]);
  expect(journal.filter(({ is_closed }) => is_closed === 0)).toEqual([]);
}

/** Runs the first boot and cuts the power. Returns whether mkfs was still running at that moment. */
async function cutInMkfs(target: Machine): Promise<boolean> {
  await boot(target, "cut-mkfs", async (vm) => {
    // Throttles the disks to the speed of an old USB drive, so that mkfs runs long enough to be caught.
    for (const id of ["disk1", "disk2"].map((each) => `/machine/peripheral/${each}/virtio-backend`))
      await vm.qmp.execute("block_set_io_throttle", {
        id,
        bps: 0,
        bps_rd: 0,
        bps_wr: 1_000_000,
        iops: 0,
        iops_rd: 0,
        iops_wr: 0,
      });
    await operator.enroll(vm, "node1", WAIT_MS, MIRRORED_NODE_DOCUMENT);
    // Waits for mkfs to start and to write to the array. It must still be running afterwards.
    const seen = await vm.shell.must(
      `found=
       until [ -n "$found" ]; do
         for comm in /proc/[0-9]*/comm; do
           name=; read -r name 2>/dev/null <$comm
           [ "$name" = mkfs.ext4 ] && found=\${comm%/comm}
         done
       done
       array=$(basename $(readlink -f /dev/md/data))
       until read -r _ _ _ _ _ _ written _ </sys/block/$array/stat && [ $written -gt 0 ]; do
         [ -d $found ] || break
       done
       name=; read -r name 2>/dev/null <$found/comm
       echo "$name $written"`,
      WAIT_MS,
    );
    expect(seen).toMatch(/^mkfs.ext4 [1-9]/);
    await vm.kill();
  });
  // The label is set after mkfs has finished, so it marks a complete filesystem.
  return target.members.every((member) => inspectMember(member).label === "");
}

describe("a power loss", () => {
  test("during mkfs leaves both members in the same array", async () => {
    // A power loss that came too late proves nothing, so the test retries on a new machine.
    for (let attempt = 1; chosenMachine === undefined; attempt += 1) {
      if (attempt > 3) throw new Error("mkfs was over before the cut, three times");
      const candidate = await newMachine(`machine${attempt}`);
      if (await cutInMkfs(candidate)) chosenMachine = candidate;
    }
    const found = chosenMachine.members.map(inspectMember);
    arrayUuid = found[0]?.array ?? "";
    expect(found.map(({ array }) => array)).toEqual([arrayUuid, arrayUuid]);
  }, 1_200_000);

  test("right after k0s install leaves the filesystem on the originally chosen array", async () => {
    await boot(machine(), "cut-install", async (vm) => {
      // Stops the bootstrap as soon as the unit file appears, so that nothing after `k0s install` has run yet.
      const held = await vm.shell.must(
        `[ ! -e /etc/systemd/system/${K0S_UNIT} ] || { echo too late; exit 1; }
         until pid=$(systemctl show corium-bootstrap -p MainPID --value) && [ "$pid" != 0 ]; do sleep 1; done
         until [ -e /etc/systemd/system/${K0S_UNIT} ]; do sleep 0.05; done
         kill -STOP $pid && sleep 1 && sed -n 's/^State:[[:space:]]*//p' /proc/$pid/status
         [ ! -e ${MARKER} ] || { echo too late; exit 1; }
         systemctl show ${K0S_UNIT} -p ActiveState --value`,
        WAIT_MS,
      );
      expect(held).toMatch(/^T \(stopped\)\ninactive$/);
      expect(await vm.shell.must("mdadm --detail --export /dev/md/data | sed -n s/^MD_UUID=//p")).toBe(arrayUuid);
      await waitForStep("k0s:install", WAIT_MS);
      await vm.kill();
    });
    expect(inspectMember(machine().members[0] ?? "")).toEqual({ array: arrayUuid, isExt4: true, label: "corium-data" });
  }, 1_200_000);

  test("after k0s has started but before the marker leaves the bootstrap unfinished", async () => {
    const cut = async (vm: Vm): Promise<void> => {
      await waitForStep("k0s:ready", WAIT_MS);
      expect(await readUnitRunState(vm.shell, K0S_UNIT)).toMatchObject({ activeState: "active" });
      expect(await vm.shell.must(`[ -e ${MARKER} ] && echo there || echo absent`)).toBe("absent");
      await vm.kill();
    };
    await boot(machine(), "cut-start", cut, ({ shell }) => enableSimulatorFault(shell, "never-ready"));
  }, 1_200_000);

  let before = "";
  let documents: unknown;
  /** cctl outlives the power loss, and learns the outcome of its apply when the node is back. */
  let applying: Promise<CctlRunResult> | undefined;

  test("during an apply follows one resumed bootstrap, and leaves k0s.yaml written but nothing recorded", async () => {
    await boot(machine(), "cut-apply", async (vm) => {
      await expectFullyProvisioned(vm);
      const { shell } = vm;
      before = await listManagedFileHashes(shell);
      const database = await readNodeDatabaseRows(shell);
      documents = { documents: database.documents, baseline: database.baseline };
      await enableSimulatorFault(shell, "never-ready");
      const pid = (await readUnitRunState(shell, K0S_UNIT)).mainPid;
      writeFileSync(join(operator.directory, "addon.yaml"), withAddon);
      applying = operator.cctl(["apply", "node1", "--file", "addon.yaml", "--yes"], 2 * WAIT_MS);
      await shell.must(
        `until pid=$(systemctl show ${K0S_UNIT} -p MainPID --value) && [ "$pid" != ${pid} ] && [ "$pid" != 0 ]; do sleep 2; done
         test -f ${MANIFESTS}/namespace.yaml && grep -q site/hello /etc/k0s/k0s.yaml && grep -q site/hello /var/lib/corium/etc/k0s/k0s.yaml`,
        WAIT_MS,
      );
      const now = await readNodeDatabaseRows(shell);
      expect({ documents: now.documents, baseline: now.baseline }).toEqual(documents as typeof database);
      expect((await operations()).filter(({ kind }) => kind === "apply")).toMatchObject([{ phase: "running" }]);
      await vm.kill();
    });
  }, 1_200_000);

  test("during an apply is rolled back before k0s starts, and the same apply then succeeds", async () => {
    await boot(machine(), "cut-after", async (vm) => {
      await expectFullyProvisioned(vm);
      const { shell } = vm;
      expect(await listManagedFileHashes(shell)).toBe(before);
      // The stack's directory stays until it is certain that k0s has no objects left to delete.
      expect(await shell.must(`mountpoint -q /var/lib/k0s && ls -A ${MANIFESTS} | wc -l`)).toBe("0");
      const now = await readNodeDatabaseRows(shell);
      expect({ documents: now.documents, baseline: now.baseline }).toEqual(documents as typeof now);
      const [undone] = (await operations()).filter(({ kind }) => kind === "apply");
      expect(undone).toMatchObject({ phase: "rolled-back" });
      expect(undone?.failureReason).toContain("all changes were rolled back");
      expect(await applying).toMatchObject({ exitCode: 1 });
      expect((await operator.cctl(["diff", "node1"])).stdout).toBe("in-sync\n");
      expect(await shell.must("systemctl show corium-bootstrap -p ConditionResult --value")).toBe("no");
      // k0s waited for the rollback and never read the reverted file, so no release was installed and then uninstalled.
      const log = await shell.must(`journalctl --boot --unit ${K0S_UNIT} --output cat`);
      expect(log.match(/control plane is up/g)).toHaveLength(1);
      expect(log).not.toContain("hello");
      expect(await shell.must("k0s kubectl get namespace site --ignore-not-found -o name")).toBe("");

      await operator.must(["apply", "node1", "--file", "addon.yaml", "--yes"], WAIT_MS);
      expect(await shell.must("cat /etc/k0s/k0s.yaml")).toContain("site/hello");
      expect(await shell.must("k0s kubectl get chart -n kube-system k0s-addon-chart-hello -o name")).toContain("hello");

      // The next power loss comes after the apply is recorded, when k0s responds again but Helm has not started.
      await enableSimulatorFault(shell, "chart-waits", "hello");
      writeFileSync(join(operator.directory, "newer.yaml"), withNewerAddon);
      applying = operator.cctl(["apply", "node1", "--file", "newer.yaml", "--yes"], 2 * WAIT_MS);
      await waitForApplyStep("apply:charts");
      await vm.kill();
    });
  }, 1_200_000);

  test("after an apply was recorded keeps the new document, and Helm continues", async () => {
    await boot(machine(), "cut-recorded", async (vm) => {
      await expectFullyProvisioned(vm);
      const { shell } = vm;
      expect(await shell.must("cat /etc/k0s/k0s.yaml")).toContain("1.2.4");
      expect(await shell.must("cat /etc/corium/config.yaml")).toBe(withNewerAddon.trimEnd());
      expect((await operator.cctl(["diff", "node1"])).stdout).toBe("in-sync\n");
      const applies = (await operations()).filter(({ kind }) => kind === "apply");
      // The operation fails, and reports that nothing waited for the Helm release.
      expect(applies[0]?.phase).toBe("failed");
      expect(applies[0]?.failureReason).toMatch(/the change is recorded and in effect.*helm/);
      expect(await applying).toMatchObject({ exitCode: 1 });
      const again = await operator.must(["apply", "node1", "--file", "newer.yaml", "--yes"], WAIT_MS);
      expect(again).toContain("unchanged");
      const chart = "k0s kubectl get chart -n kube-system k0s-addon-chart-hello -o yaml";
      await shell.must(`until ${chart} | grep -q 'appVersion: .*1.2.4'; do sleep 5; done`, WAIT_MS);
    });
  }, 1_200_000);
});
