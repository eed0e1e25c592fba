import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s, k0sError } from "../../test/support/fake-k0s.ts";
import type { FakeControlPlane } from "../../test/support/fake-k0s/model.ts";
import { planLostNodeRemoval, removeLostNode } from "./remove.ts";
import { checkOtherControllersAlive } from "./spare.ts";

const FIVE = ["c1", "c2", "c3", "c4", "c5"];

function createCluster(silent: readonly string[], members = FIVE) {
  const controlPlane: FakeControlPlane = { members, silent };
  const k0s = fakeK0s({ isAlwaysUp: true, controlPlane });
  return { host: fakeHost({ programs: { k0s: k0s.program } }), k0s, controlPlane };
}

test("removes two dead controllers of five, one after the other", async () => {
  const { host, controlPlane } = createCluster(["c4", "c5"]);
  for (const [name, silent] of [
    ["c4", ["c5"]],
    ["c5", []],
  ] as const) {
    const planned = await planLostNodeRemoval(host, name, true);
    if (!planned.ok) throw new Error(planned.error.message);
    expect(planned.value.silent).toEqual(silent);
    expect(await removeLostNode(host, planned.value)).toMatchObject({ ok: true });
  }
  expect(controlPlane.members).toEqual(["c1", "c2", "c3"]);
});

test("refuses a running controller while two others are dead", async () => {
  const { host } = createCluster(["c4", "c5"]);
  expect(await planLostNodeRemoval(host, "c3", true)).toMatchObject({ error: { code: "alive" } });
});

test("treats a restarted controller as alive while it waits for its old Lease to expire", async () => {
  const startC3 = () => {
    const { host, controlPlane } = createCluster(["c3"], FIVE.slice(0, 3));
    const takeoverMs = host.clock.monotonicMs() + 71_000;
    const exec: typeof host.exec = (request) => {
      if (host.clock.monotonicMs() >= takeoverMs) Object.assign(controlPlane, { silent: [] });
      return host.exec(request);
    };
    return { ...host, exec };
  };
  expect(await planLostNodeRemoval(startC3(), "c3", true)).toMatchObject({ error: { code: "alive" } });
  expect(await checkOtherControllersAlive(startC3(), "c1")).toMatchObject({ ok: true });
});

test.each([
  [5, 3],
  [4, 2],
  [3, 2],
])("refuses if of %d controllers %d are silent, because the quorum depends on a silent one", async (size, down) => {
  const members = FIVE.slice(0, size);
  const { host } = createCluster(members.slice(-down), members);
  expect(await planLostNodeRemoval(host, `c${size}`, true)).toMatchObject({ error: { code: "members-silent" } });
});

test("refuses a member that may be a running controller under another name", async () => {
  const { host, k0s } = createCluster(["c4", "c5"]);
  const names = ["c1", "c2", "renamed", "c4", "c5"];
  const members = Object.fromEntries(names.map((name, index) => [name, `https://192.0.2.${index + 1}:2380`]));
  k0s.on("etcd member-list", () => JSON.stringify({ members }));
  expect(await planLostNodeRemoval(host, "renamed", true)).toMatchObject({
    error: { code: "members-silent", details: [expect.stringContaining("no member named c3")] },
  });
});

test("refuses if the heartbeats cannot be read", async () => {
  const { host, k0s } = createCluster(["c4", "c5"]);
  k0s.on("kubectl get leases", () => k0sError("etcdserver: request timed out"));
  expect(await planLostNodeRemoval(host, "c5", true)).toMatchObject({ error: { code: "kubernetes" } });
});
