/** Tests which way to an immutable change a refusal names. */
import { afterEach, expect, test } from "bun:test";
import { cleanUpApplyTestNodes, createApplyTestNode } from "../test/support/apply-test-node.ts";
import { handleApplyRequest } from "./service/serve.ts";

afterEach(cleanUpApplyTestNodes);

async function refuse(running: string, text: string): Promise<string> {
  const request = { text, requester: { kind: "local" }, acknowledgesPatch: false, isDryRun: true } as const;
  const outcome = await handleApplyRequest(createApplyTestNode(running).dependencies, request);
  expect(outcome).toMatchObject({ body: { reason: "immutable" } });
  return JSON.stringify(outcome);
}

const SINGLE = "role: single\n";
const ADDON = "addons: [{name: web, chart: 'oci://example.net/web', version: 1.0.0}]\n";
const DISK = "disks: [{name: data, device: {serial: A}, mountPoint: /srv/data}]\n";
const raidOf = (serial: string): string =>
  `${SINGLE}raid: [{name: data, level: 1, devices: [{serial: A}, {serial: ${serial}}], mountPoint: /srv/data}]`;
const workerWith = (file: string): string => `role: worker\njoin: {tokenFrom: {file: /etc/corium/secrets/${file}}}\n`;

test.each([
  ["cctl addon remove ADDR web", SINGLE + ADDON, SINGLE],
  ["cctl disk add ADDR", SINGLE + ADDON, SINGLE + DISK],
  ["cctl disk replace ADDR data", raidOf("B"), raidOf("C")],
  ["only at its first boot", workerWith("a"), workerWith("b")],
  ["install the node again", `${SINGLE}install: {disk: {type: ssd}}`, `${SINGLE}install: {disk: {type: nvme}}`],
  ["--grow", workerWith("a"), `${workerWith("a")}cluster: {endpoint: 192.0.2.100}`],
  ["set storage.type to etcd", "role: controller+worker", "role: controller+worker\nstorage: {type: sqlite}"],
])("names a gentler way than a reset: %s", async (way, running, proposal) => {
  const refused = await refuse(running, proposal);
  expect(refused).toContain(way);
  expect(refused).not.toContain("reset");
});

test("advises a reset only for the fields that need one, and a backup before it", async () => {
  const refused = await refuse(SINGLE + ADDON, `${SINGLE}${DISK}cluster: {name: other}`);
  expect(refused).toMatch(/changing cluster.name requires a reset.*cctl backup ADDR.*cctl disk add.*cctl addon remove/);
});

test("leads a single node to another role through a restore", async () => {
  expect(await refuse(SINGLE, "role: controller+worker")).toMatch(
    /cctl backup ADDR.*cctl restore ADDR BACKUP --config FILE.*volumes stay.*set storage.type to sqlite/,
  );
});

test.each([
  ["resetting this node alone does not", "role: controller", "role: controller\nnetwork: {podCIDR: 10.8.0.0/16}"],
  ["also needs --wipe-disks", SINGLE + DISK, SINGLE + DISK.replace("mountPoint", "filesystem: xfs, $&")],
])("says when a plain reset is not enough: %s", async (warning, running, proposal) => {
  expect(await refuse(running, proposal)).toContain(warning);
});
