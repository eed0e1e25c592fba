import { expect, test } from "bun:test";
import { beginOperation } from "../../state/runner.ts";
import { GIB, createSpaceTestNode } from "../../test/support/space-fixture.ts";
import { RESERVE_PATH } from "./model.ts";

const listEvents = ({ state }: ReturnType<typeof createSpaceTestNode>): readonly string[] =>
  state.events.last().map(({ severity, message }) => `${severity}: ${message.split(",")[0]}`);

test("reports each stage once, although the free space wavers around the thresholds", async () => {
  const node = createSpaceTestNode();
  for (const free of [50, 17.9, 18.1, 17.9, 0, 1, 0, 50, 50]) {
    node.disk.availableBytes = free * GIB;
    await node.watcher.round();
  }
  expect(listEvents(node)).toEqual([
    "warning: /var is almost full",
    "error: /var is full",
    "info: /var has enough space again",
  ]);
});

test("reports the start and the end of a pressure condition", () => {
  const node = createSpaceTestNode();
  for (const conditions of [[], ["PIDPressure"], ["PIDPressure"], [], []]) node.watcher.reportPressure(conditions);
  expect(listEvents(node)).toEqual([
    "error: the kubelet reports PIDPressure",
    "info: the kubelet no longer reports PIDPressure",
  ]);
});

test("a released reserve comes back only when that causes no warning", async () => {
  const { watcher, space, disk, fake, callsOf } = createSpaceTestNode();
  await watcher.round();
  expect(callsOf("mount")).toEqual(["exec mount -o remount,resuid=601 /var"]);
  await space.releaseReserve(true);
  await watcher.round();
  expect(callsOf("fallocate")).toHaveLength(1);
  disk.availableBytes = 18.1 * GIB;
  await space.releaseReserve(false);
  await watcher.round();
  expect(fake.text(RESERVE_PATH)).toBeUndefined();
  disk.availableBytes = 20 * GIB;
  await watcher.round();
  expect(fake.text(RESERVE_PATH)).toBe(String(GIB / 4));
});

test.each([
  ["the filesystem is the host's", { varRoot: "/labs/n1/var" }],
  [
    "the datastore's disk is not mounted",
    { text: "role: single\ndisks: [{name: k, device: {serial: A}, mountPoint: /var/lib/k0s}]" },
  ],
])("changes nothing if %s", async (_, options) => {
  const { watcher, callsOf } = createSpaceTestNode(options);
  await watcher.round();
  expect([...callsOf("mount"), ...callsOf("fallocate")]).toEqual([]);
});

test("creates no reserve during an operation or after a reset", async () => {
  const [busy, erased] = [createSpaceTestNode(), createSpaceTestNode()];
  beginOperation({ ...busy, version: "1" }, "backup", { kind: "document" });
  await erased.fake.files.remove("/var/lib/k0s/pki", { recursive: true });
  for (const { watcher, callsOf } of [busy, erased]) {
    await watcher.round();
    expect(callsOf("fallocate")).toEqual([]);
  }
});

test("reports a failure to create the reserve, and does not retry at each poll", async () => {
  const node = createSpaceTestNode();
  node.fake.programs.set("fallocate", () => ({ exitCode: 1, stderr: "I/O error\n" }));
  await node.watcher.round();
  await node.watcher.round();
  expect(listEvents(node)).toEqual([
    "warning: failed to create the datastore's reserve: I/O error; retrying in an hour",
  ]);
});
