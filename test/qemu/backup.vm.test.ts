// budget: 1500 s
/**
 * One node with SQLite: backed up by cctl and by its schedule's service, changed, and restored over its old data, once with
 * a power cut in the middle; then onto another machine. k0s is the stand-in. Each test goes on with what the one before left.
 */
import { afterAll, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { testImage } from "./harness/image.ts";
import { setFault } from "./harness/inside.ts";
import { openOneNode } from "./harness/one-node.ts";

const image = await testImage();
const first = await openOneNode(image, { name: "backup" });
const second = await openOneNode(image, { name: "restored", disks: [{ serial: "data", sizeMiB: 512 }] });
const { operator, until } = first;
/** The one that is switched on. */
let node = first;
afterAll(() => Promise.all([first.close(), second.close()]));

const DOCUMENT = "role: single\ncluster: { name: demo }\nnode: { name: node1 }\napi: { enabled: true }\n";
const SLOW_MS = 400_000;
const [ASKED, SCHEDULED] = [join(operator.directory, "asked.age"), join(operator.directory, "scheduled.age")];

const put = (text: string): Promise<string> => {
  const object = {
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name: "stock", namespace: "default" },
    data: { text },
  };
  return node.shell.must(`printf %s '${JSON.stringify(object)}' | k0s kubectl apply -f -`);
};
const stock = (): Promise<string> =>
  node.shell.must("k0s kubectl get configmap stock -n default -o 'jsonpath={.data.text}'");
const lastRestore = async () => (await node.operations()).find(({ kind }) => kind === "restore");

/** A failure tells what the node has said. */
async function explained(work: () => Promise<unknown>): Promise<void> {
  await work().catch(async (thrown: unknown) => {
    const journal = await node.shell.run("journalctl -b -n 60 --no-pager -u 'corium-*' -u k0scontroller");
    throw new Error(journal.stdout, { cause: thrown });
  });
}

test("cctl and the schedule's service each make a backup", async () => {
  const key = (await operator.must(["backup", "key"])).trim();
  await node.switchOn(`${DOCUMENT}backup: { enabled: true, recipients: [${key}], path: /var/corium/backups }\n`);
  await explained(async () => {
    await put("first");
    await operator.must(["backup", "node1", "--file", ASKED], SLOW_MS);
    await put("second");
    await node.shell.must("systemctl start corium-backup.service", SLOW_MS);
    await operator.must(["backup", "fetch", "node1", "--file", SCHEDULED], SLOW_MS);
    await put("third");
  });
}, 1_400_000);

test("a file that was cut or changed is refused by name", async () => {
  const bytes = readFileSync(ASKED);
  const damaged = { cut: bytes.subarray(0, -1000), changed: bytes.map((byte, at) => (at === 5000 ? byte ^ 1 : byte)) };
  for (const [how, content] of Object.entries(damaged)) {
    const file = join(operator.directory, `${how}.age`);
    writeFileSync(file, content);
    const ran = await operator.cctl(["restore", "node1", file, "--yes"]);
    expect([ran.exitCode, ran.stderr]).toEqual([1, expect.stringContaining(`${file} was ${how}`)]);
  }
  expect([await lastRestore(), await stock()]).toEqual([undefined, "third"]);
}, 1_400_000);

test("power goes before the restored cluster answers: it has its old data", async () => {
  await setFault(node.shell, "never-ready", "");
  const restoring = operator.cctl(["restore", "node1", ASKED, "--yes"], 1_400_000);
  await explained(() =>
    until("k0s is started with the backup's data", async () => {
      const operation = await lastRestore();
      if (operation?.failureReason !== undefined) throw new Error(operation.failureReason);
      return operation?.steps.some(({ id, state }) => id === "restore:start" && state === "running");
    }),
  );
  await node.cut();
  await node.switchOn();
  await node.shell.must("rm -f /etc/k0s/sim-faults/never-ready");
  expect(await restoring).toMatchObject({ exitCode: 1, stderr: expect.stringContaining("failed and was undone") });
  await explained(async () => expect(await until("k0s answers", () => stock().catch(() => undefined))).toBe("third"));
}, 1_400_000);

test("restored over its old data, it has the objects of the backup, and no keys lie about", async () => {
  await explained(async () => {
    const said = await operator.must(["restore", "node1", SCHEDULED, "--yes"], SLOW_MS);
    expect(said).toContain("every change to the cluster's objects since");
  });
  expect(await stock()).toBe("second");
  expect(await node.shell.must("find /var /var/lib/corium /tmp /run -xdev -path '*pki/ca.key'")).toBe(
    "/var/lib/k0s/pki/ca.key",
  );
}, 1_400_000);

test("another machine, with another operator's CA and a disk for k0s, goes on from the backup", async () => {
  await first.cut();
  node = second;
  await node.claim();
  const disks = "disks: [{ name: k0s, device: { serial: data }, filesystem: ext4, mountPoint: /var/lib/k0s }]\n";
  const flags = [
    "--key",
    join(operator.directory, "store/backups.key"),
    "--config",
    node.file("other.yaml", `${DOCUMENT}${disks}`),
  ];
  await explained(() => node.operator.must(["restore", "node1", ASKED, "--yes", ...flags], SLOW_MS));
  expect(await stock()).toBe("first");
  expect(await node.shell.must("findmnt -no TARGET -T /var/lib/k0s/db/state.db")).toBe("/var/lib/k0s");
  await node.operator.must(["diff", "node1"]);
}, 1_400_000);
