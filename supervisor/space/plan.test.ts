import { asChecksWithFixes } from "../../test/support/health-checks.ts";
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { GIB, createSpaceTestNode } from "../../test/support/space-fixture.ts";
import { createTestStatusService, markBootstrapped } from "../../test/support/status-fixture.ts";
import { formatSpaceUsage } from "../../cctl/output/space.ts";
import { checkBackupStagingSpace } from "../backup/check-space.ts";
import { findDatastoreProblem } from "../../api/messages/datastore.ts";
import { renderFullStatusLines } from "../console/frame.ts";
import { formatPrometheusMetrics } from "../server/metrics.ts";
import { checkUpgradeBundleSpace } from "../upgrade/inbox.ts";
import { findSpaceProblems, planReserveBytes } from "./plan.ts";

const EARLY_EVICTION = { text: "role: single\nnode: {kubelet: {eviction: {disk: 30%}}}" };

test.each([
  ["19 % free", {}, { availableBytes: 19 * GIB }, undefined],
  ["17 % free", {}, { availableBytes: 17 * GIB }, "almost full, 17 GiB of 100 GiB free"],
  ["17 % free and no kubelet", { text: "role: controller" }, { availableBytes: 17 * GIB }, undefined],
  [
    "32 % free and eviction at 30 %",
    EARLY_EVICTION,
    { availableBytes: 32 * GIB },
    "almost full, 32 GiB of 100 GiB free",
  ],
  ["1 % free on a container's host", { varRoot: "/labs/n1/var" }, { availableBytes: GIB }, undefined],
  [
    "nothing free on a container's host",
    { varRoot: "/labs/n1/var" },
    { availableBytes: 0 },
    "full, 0 B of 100 GiB free",
  ],
  [
    "9 % free and eviction at 1 %",
    { text: EARLY_EVICTION.text.replace("30", "1") },
    { availableBytes: 9 * GIB },
    "almost full, 9 GiB of 100 GiB free",
  ],
  ["few inodes", {}, { freeInodes: 900 }, "almost out of inodes, 900 of 10000 free"],
  ["no inodes", {}, { freeInodes: 0 }, "out of inodes, 0 of 10000 free"],
  ["no fixed number of inodes", {}, { inodes: 0, freeInodes: 0 }, undefined],
])("evaluates a filesystem with %s", async (_, options, change, expected) => {
  const { disk, space } = createSpaceTestNode(options);
  Object.assign(disk, change);
  const problems = findSpaceProblems((await space.filesystems()) ?? [], undefined);
  expect(asChecksWithFixes(problems).map(({ message }) => message.split(";")[0])).toEqual(
    expected === undefined ? [] : [expected],
  );
});

test.each([
  ["pods are evicted at the default threshold", {}, 14 * GIB, true],
  ["pods still run", {}, 16 * GIB, false],
  ["the threshold is already 1 %", { text: EARLY_EVICTION.text.replace("30", "1") }, 0, false],
  ["the node runs no pods", { text: "role: controller" }, 0, false],
])("offers a lower eviction threshold only if it can help: %s", async (_, options, availableBytes, isOffered) => {
  const { disk, space } = createSpaceTestNode(options);
  disk.availableBytes = availableBytes;
  const filesystems = (await space.filesystems()) ?? [];
  const texts = [
    asChecksWithFixes(findSpaceProblems(filesystems, undefined))[0]?.message,
    formatSpaceUsage({ filesystems, consumers: [], warnings: [] }, "n1", true),
  ];
  expect(texts.map((text) => text?.includes("set node.kubelet.eviction.disk to 1%"))).toEqual([isOffered, isOffered]);
});

test("suggests a restart against DiskPressure only once there is space", async () => {
  const { disk, space } = createSpaceTestNode();
  const kubernetes = { service: "k0sworker.service", nodePressure: ["DiskPressure"] };
  const describe = async () =>
    asChecksWithFixes(findSpaceProblems((await space.filesystems()) ?? [], kubernetes)).at(-1)?.message;
  expect(await describe()).toContain("cctl restart NODE k0sworker");
  disk.availableBytes = GIB;
  expect(await describe()).toEndWith("`cctl disk usage NODE`");
});

test("the summary of DiskPressure names the filesystem that causes it", async () => {
  const { disk, space } = createSpaceTestNode();
  disk.freeInodes = 400;
  const kubernetes = { service: "k0sworker.service", nodePressure: ["DiskPressure"] };
  expect(findSpaceProblems((await space.filesystems()) ?? [], kubernetes).at(-1)?.summary).toBe(
    "the disk for /var is almost out of inodes (DiskPressure)",
  );
});

test("status, the console and the metrics show a full disk, and an unreadable one is not healthy", async () => {
  const { disk, space, state, fake } = createSpaceTestNode();
  markBootstrapped(state);
  const status = createTestStatusService(state, { space });
  disk.availableBytes = 0;
  const node = await status.node();
  expect(node.health.checks.find(({ ok }) => !ok)?.name).toBe("space /var");
  expect(formatPrometheusMetrics(node)).toContain('corium_mount_full{mount="/var"} 1');
  const lines = renderFullStatusLines({ version: "1", hostname: "n1", addresses: [], events: [], node });
  expect(lines).toContainEqual(expect.stringContaining("problem: the disk for /var is full; "));
  fake.drop("/proc/self/mountinfo");
  expect((await status.node()).health.checks).toContainEqual(
    expect.objectContaining({ name: "space", ok: false, message: "could not be read" }),
  );
});

test.each([
  [[], "the cluster's database is almost full"],
  [["NOSPACE"], "the cluster's database is full"],
])("the console shows a full etcd with the alarms %j, without its changing size", async (alarms, text) => {
  const { state } = createSpaceTestNode();
  markBootstrapped(state);
  const problem = findDatastoreProblem({ type: "etcd", sizeBytes: 9, inUseBytes: 1, quotaBytes: 10, alarms }, []);
  const node = await createTestStatusService(state, { healthProblems: () => (problem ? [problem] : []) }).node();
  const lines = renderFullStatusLines({ version: "1", hostname: "n1", addresses: [], events: [], node });
  expect(lines).toContain(`problem: ${text}; run \`cctl cluster defrag NODE\``);
});

test("the reserve does not change whether a backup fits", async () => {
  const mebibytes = fc.integer({ min: 1, max: 4096 }).map((count) => count * 2 ** 20);
  await fc.assert(
    fc.property(mebibytes, mebibytes, fc.integer({ min: -1, max: 1 }), (sizeBytes, dataBytes, offset) => {
      const heldBytes = planReserveBytes(sizeBytes);
      const freeBytes = 2 * dataBytes + Math.floor(sizeBytes / 10) + offset - heldBytes;
      expect(checkBackupStagingSpace("/var", dataBytes, { sizeBytes, freeBytes, heldBytes }).ok).toBe(offset >= 0);
    }),
  );
});

test("the reserve counts as the margin that an upgrade leaves free", async () => {
  const node = createSpaceTestNode();
  const fits = async (): Promise<boolean> => (await checkUpgradeBundleSpace(node, node.disk.availableBytes)).ok;
  expect(await fits()).toBe(false);
  await node.watcher.round();
  expect(await fits()).toBe(true);
});
