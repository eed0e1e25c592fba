import { asChecksWithFixes } from "../../test/support/health-checks.ts";
import { expect, test } from "bun:test";
import { readControlPlaneMembers } from "../../k0s/cluster/query.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s, k0sError } from "../../test/support/fake-k0s.ts";
import { controlPlaneOf } from "../../test/support/fake-k0s/control-plane.ts";
import { servePeerPort } from "../../test/support/fake-peer-port.ts";
import { type Timeline, withTimeline } from "../../test/support/timeline.ts";
import { createUnfinishedJoinWatcher } from "./unfinished-join-watch.ts";

/** Creates an etcd cluster of two working controllers, to which a test can add unfinished members. */
function cluster() {
  const members = new Map([
    ["n1", "https://192.0.2.1:2380"],
    ["n2", "https://192.0.2.2:2380"],
  ]);
  const left: string[] = [];
  const k0s = fakeK0s({ isAlwaysUp: true, controlPlane: controlPlaneOf(members) });
  k0s.on("kubectl", k0sError("connection refused"));
  k0s.on("etcd leave", ({ flag }) => {
    const url = `https://${flag("--peer-address")}:2380`;
    const [name = "none"] = [...members].find(([, each]) => each === url) ?? [];
    left.push(`${name} ${url}`);
  });
  return { host: fakeHost({ programs: { k0s: k0s.program } }), members, left };
}

async function runWatch({ host }: ReturnType<typeof cluster>, plan: Timeline, mayHavePeers = true) {
  const state = createInMemoryState();
  const ending = new AbortController();
  const emit = (line: string): void => {
    throw new Error(line);
  };
  const timed = withTimeline(host, [...plan, [plan.at(-1)?.[0] ?? 0, () => ending.abort()]]);
  const memoryPath = "/run/corium/half-members.json";
  const halves = createUnfinishedJoinWatcher({
    host: timed,
    state,
    mayHavePeers: () => mayHavePeers,
    memoryPath,
    emit,
  });
  await halves.watch(ending.signal);
  return { halves, state };
}

const JOINING_PEER_URL = "https://192.0.2.3:2380";
const MINUTE = 60;

test("reports an interrupted join in an event and the status, and removes it on request", async () => {
  const etcd = cluster();
  etcd.members.set("", JOINING_PEER_URL);
  const { halves, state } = await runWatch(etcd, [[10 * MINUTE, () => undefined]]);
  const events = state.events.last();
  expect(events.map(({ kind, severity }) => `${severity} ${kind}`)).toEqual(["error half-member"]);
  expect(events[0]?.message).toContain("192.0.2.3");
  expect(events[0]?.message).toContain("cctl remove-unfinished-member");
  expect(asChecksWithFixes(halves.healthProblems())).toEqual([{ name: "etcd", message: events[0]?.message ?? "" }]);

  // A restarted daemon does not report it again.
  expect((await runWatch(etcd, [[10 * MINUTE, () => undefined]])).state.events.last()).toEqual([]);
  expect(await halves.free()).toEqual({ ok: true, value: ["192.0.2.3"] });
  expect(etcd.left).toEqual([` ${JOINING_PEER_URL}`]);
  expect(asChecksWithFixes(halves.healthProblems())).toEqual([]);
});

test("neither reports nor removes a controller that joins normally", async () => {
  const etcd = cluster();
  const { halves, state } = await runWatch(etcd, [
    [1.5 * MINUTE, () => etcd.members.set("", JOINING_PEER_URL)],
    [3 * MINUTE, () => void (etcd.members.delete(""), etcd.members.set("n3", JOINING_PEER_URL))],
    [10 * MINUTE, () => undefined],
  ]);
  expect(state.events.last()).toEqual([]);
  expect(await halves.free()).toEqual({ ok: true, value: [] });
  etcd.members.set("", "https://192.0.2.4:2380");
  expect(await halves.free()).toMatchObject({ ok: false, error: { code: "joining" } });
  expect(etcd.left).toEqual([]);
});

test("ignores a member without an address, because k0s would remove this node instead", async () => {
  const etcd = cluster();
  etcd.members.set("", "");
  const { halves } = await runWatch(etcd, [[10 * MINUTE, () => undefined]]);
  expect(await halves.free()).toEqual({ ok: true, value: [] });
  expect(etcd.left).toEqual([]);
});

test("does not query etcd on a node that cannot have other controllers", async () => {
  const etcd = cluster();
  await runWatch(etcd, [[10 * MINUTE, () => undefined]], false);
  expect(etcd.host.calls.filter((name) => name.startsWith("exec"))).toEqual([]);
});

test("does not count an unfinished member as a controller", async () => {
  const etcd = cluster();
  etcd.members.delete("n2");
  etcd.members.set("", JOINING_PEER_URL);
  expect(await readControlPlaneMembers(etcd.host, { hostname: "n1" })).toEqual({
    ok: true,
    value: { members: ["n1"], self: "n1" },
  });
});

test("k0s is started only while etcd's peer port lists a member without a name", async () => {
  const etcd = cluster();
  servePeerPort(etcd.host, () => etcd.members);
  const runs = (): number => etcd.host.calls.filter((call) => call.includes("member-list")).length;
  await runWatch(etcd, [[10 * MINUTE, () => undefined]]);
  expect(runs()).toBe(0);
  etcd.members.set("", JOINING_PEER_URL);
  expect(
    asChecksWithFixes((await runWatch(etcd, [[10 * MINUTE, () => undefined]])).halves.healthProblems()),
  ).toHaveLength(1);
  etcd.members.delete("");
  expect(asChecksWithFixes((await runWatch(etcd, [[10 * MINUTE, () => undefined]])).halves.healthProblems())).toEqual(
    [],
  );
});

test("a normal join that one poll happened to see does not fail the check before the next poll", async () => {
  const { host, members } = cluster();
  const halves = createUnfinishedJoinWatcher({
    host,
    state: createInMemoryState(),
    mayHavePeers: () => true,
    memoryPath: "/run/h",
    emit: () => {},
  });
  members.set("", JOINING_PEER_URL);
  await halves.round();
  members.delete("");
  await host.clock.sleep(90_000);
  expect(asChecksWithFixes(halves.healthProblems())).toEqual([]);
});
