// budget: 5400 s
/**
 * Tests backups of a single SQLite node on the simulator. The node is backed up by cctl and by the scheduled service,
 * changed, and restored over its old data, once with a power loss midway. It is then restored onto another machine,
 * which gets the disk with the copies of its volumes, and then loses its system disk. Each test continues from the
 * previous one.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createQcow2Image } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { enableSimulatorFault } from "./harness/inside.ts";
import { openSingleVmNode } from "./harness/one-node.ts";
import { ORDINARY_MINI_PC, setDefaultVmTraits } from "../../sandbox/qemu/traits.ts";

setDefaultVmTraits(ORDINARY_MINI_PC);

const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-backup-"));
/** Creates a blank disk that keeps its data when its VM stops. */
async function createDisk(serial: string, sizeMiB = 512) {
  const path = join(directory, `${crypto.randomUUID()}.qcow2`);
  await createQcow2Image(path, { sizeMiB });
  return { serial, path, format: "qcow2" } as const;
}
const copies = await createDisk("copies", 4096);
const first = await openSingleVmNode(image, { name: "backup", disks: [copies, await createDisk("volumes")] });
const dataDisks = [await createDisk("k0s"), await createDisk("volumes"), copies];
const second = await openSingleVmNode(image, { name: "restored", disks: dataDisks });
const third = await openSingleVmNode(image, { name: "new-system-disk", disks: dataDisks });
const { operator, until } = first;
/** The node that is currently powered on. */
let node = first;
afterAll(async () => {
  await Promise.all([first.close(), second.close(), third.close()]);
  rmSync(directory, { recursive: true });
});

const declareDisk = (name: string, mountPoint: string): string =>
  `  - { name: ${name}, device: { serial: ${name} }, filesystem: ext4, mountPoint: ${mountPoint} }\n`;
const DOCUMENT = `role: single
cluster: { name: demo }
node: { name: node1 }
api: { enabled: true }
volumes: { path: /srv/volumes }
backup:
  enabled: true
  recipients: [${(await operator.must(["backup", "key"])).trim()}]
  path: /var/corium/backups
  volumes: { path: /srv/copies }
disks:
${declareDisk("volumes", "/srv/volumes")}${declareDisk("copies", "/srv/copies")}`;
/** The simulator has no provisioner, so the test creates this volume and its directory. */
const VOLUME = "/srv/volumes/pvc-1_shop_db";
const ON_NODE1 = { matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: ["node1"] }] };
const PERSISTENT_VOLUME = {
  apiVersion: "v1",
  kind: "PersistentVolume",
  metadata: { name: "pvc-1" },
  spec: {
    local: { path: VOLUME },
    claimRef: { namespace: "shop", name: "db" },
    nodeAffinity: { required: { nodeSelectorTerms: [ON_NODE1] } },
  },
};
const SLOW_MS = 800_000;
setDefaultTimeout(3 * SLOW_MS);
const [MANUAL_BACKUP, SCHEDULED_BACKUP] = [
  join(operator.directory, "asked.age"),
  join(operator.directory, "scheduled.age"),
];

const applyObject = (object: object): Promise<string> =>
  node.shell.must(`printf %s '${JSON.stringify(object)}' | k0s kubectl apply -f -`, SLOW_MS);
const writeConfigMap = (text: string): Promise<string> =>
  applyObject({
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name: "stock", namespace: "default" },
    data: { text },
  });
const readConfigMap = (): Promise<string> =>
  node.shell.must("k0s kubectl get configmap stock -n default -o 'jsonpath={.data.text}'");
const lastRestore = async () => (await node.operations()).find(({ kind }) => kind === "restore");

const restoreWithK0sDisk = (...flags: readonly string[]): string[] => [
  "restore",
  "node1",
  MANUAL_BACKUP,
  "--key",
  join(operator.directory, "store/backups.key"),
  "--config",
  node.file("other.yaml", `${DOCUMENT}${declareDisk("k0s", "/var/lib/k0s")}`),
  ...flags,
];

/** Runs `work` and adds the node's journal to any error. */
async function withJournalOnFailure(work: () => Promise<unknown>): Promise<void> {
  await work().catch(async (thrown: unknown) => {
    const journal = await node.shell.run("journalctl -b -n 60 --no-pager -u 'corium-*' -u k0scontroller");
    throw new Error(journal.stdout, { cause: thrown });
  });
}

test("cctl and the scheduled service each create a backup", async () => {
  await node.switchOn(DOCUMENT);
  await node.shell.must(`mkdir ${VOLUME} && echo 42 >${VOLUME}/orders && chown 999 ${VOLUME}/orders`);
  await withJournalOnFailure(async () => {
    await applyObject(PERSISTENT_VOLUME);
    await writeConfigMap("first");
    await operator.must(["backup", "node1", "--file", MANUAL_BACKUP], SLOW_MS);
    await writeConfigMap("second");
    await node.shell.must("systemctl start corium-backup.service", SLOW_MS);
    await operator.must(["backup", "fetch", "node1", "--file", SCHEDULED_BACKUP], SLOW_MS);
    await writeConfigMap("third");
    await until("the volume is copied", async () =>
      /shop\/db .*copied/.test((await operator.cctl(["volume", "list", "node1"])).stdout),
    );
  });
});

test("refuses a truncated or modified backup, and names the file", async () => {
  const bytes = readFileSync(MANUAL_BACKUP);
  const damaged = {
    "is truncated": bytes.subarray(0, -1000),
    "was modified": bytes.map((byte, at) => (at === 5000 ? byte ^ 1 : byte)),
  };
  for (const [message, content] of Object.entries(damaged)) {
    const file = join(operator.directory, `${message.split(" ")[1]}.age`);
    writeFileSync(file, content);
    const result = await operator.cctl(["restore", "node1", file, "--yes"]);
    expect([result.exitCode, result.stderr]).toEqual([1, expect.stringContaining(`${file} ${message}`)]);
  }
  expect([await lastRestore(), await readConfigMap()]).toEqual([undefined, "third"]);
});

test("keeps the old data if power is lost before the restored cluster responds", async () => {
  await enableSimulatorFault(node.shell, "never-ready", "");
  const restoring = operator.cctl(["restore", "node1", MANUAL_BACKUP, "--yes"], 2 * SLOW_MS);
  await withJournalOnFailure(() =>
    until("k0s is started with the backup's data", async () => {
      const operation = await lastRestore();
      if (operation?.failureReason !== undefined) throw new Error(operation.failureReason);
      return operation?.steps.some(({ id, state }) => id === "restore:start" && state === "running");
    }),
  );
  await node.cut();
  await node.switchOn();
  await node.shell.must("rm -f /etc/k0s/sim-faults/never-ready");
  expect(await restoring).toMatchObject({ exitCode: 1, stderr: expect.stringContaining("failed and was rolled back") });
  await withJournalOnFailure(async () =>
    expect(await until("k0s answers", () => readConfigMap().catch(() => undefined))).toBe("third"),
  );
});

test("a restore over old data brings back the backup's objects and leaves no stray keys", async () => {
  await withJournalOnFailure(async () => {
    const output = await operator.must(["restore", "node1", SCHEDULED_BACKUP, "--yes"], SLOW_MS);
    expect(output).toContain("every change to the cluster's objects since");
  });
  expect(await readConfigMap()).toBe("second");
  expect(await node.shell.must("find /var /var/lib/corium /tmp /run -xdev -path '*pki/ca.key'", SLOW_MS)).toBe(
    "/var/lib/k0s/pki/ca.key",
  );
});

test("restores onto another machine with a different operator CA and a separate disk for k0s", async () => {
  await first.cut();
  node = second;
  await node.claim();
  await withJournalOnFailure(() => node.operator.must(restoreWithK0sDisk("--yes"), 2 * SLOW_MS));
  expect(await readConfigMap()).toBe("first");
  expect(await node.shell.must("findmnt -no TARGET -T /var/lib/k0s/db/state.db")).toBe("/var/lib/k0s");
  await node.operator.must(["diff", "node1"], SLOW_MS);
});

test("that machine has the volume's data on its own blank disk, also after a power loss", async () => {
  await node.cut();
  await node.switchOn();
  const file = `${VOLUME}/orders`;
  const found = await node.shell.must(`cat ${file}; stat -c %u ${file}; findmnt -no TARGET -T ${file}`);
  expect(found.split(/\s+/)).toEqual(["42", "999", "/srv/volumes"]);
  await withJournalOnFailure(async () =>
    expect(await until("k0s answers", () => readConfigMap().catch(() => undefined))).toBe("first"),
  );
});

test("a restore onto a new system disk stops at the surviving datastore, and a power loss changes nothing", async () => {
  const hashDatastore = "cd /var/lib/k0s && find db pki -type f | sort | xargs sha256sum";
  const expectConflict = async (flag: string): Promise<void> => {
    const { exitCode, stdout, stderr } = await node.operator.cctl(restoreWithK0sDisk(flag), 2 * SLOW_MS);
    expect([exitCode, stdout + stderr]).toEqual([
      1,
      expect.stringMatching(/disk: a SQLite datastore of cluster .* --prefer datastore=disk\n.*backup: .* DELETED/),
    ]);
  };
  await writeConfigMap("survivor");
  const before = await node.shell.must(`systemctl stop k0scontroller && sync && ${hashDatastore}`, SLOW_MS);
  await node.cut();
  node = third;
  await node.claim();
  await withJournalOnFailure(() => expectConflict("--yes"));
  await node.cut();
  await node.powerOn();
  await withJournalOnFailure(() => expectConflict("--dry-run"));
  expect(await node.shell.must(hashDatastore)).toBe(before);
});

test("--prefer disk continues on that datastore", async () => {
  await withJournalOnFailure(() => node.operator.must(restoreWithK0sDisk("--yes", "--prefer", "disk"), 2 * SLOW_MS));
  expect([await readConfigMap(), await node.shell.must(`cat ${VOLUME}/orders`)]).toEqual(["survivor", "42"]);
});
