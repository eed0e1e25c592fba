import { expect, test } from "bun:test";
import { readControlPlane } from "../../k0s/cluster/ask.ts";
import { memoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { servePeerPort } from "../../test/support/fake-peer-port.ts";
import { type Timeline, withTimeline } from "../../test/support/timeline.ts";
import { halfMembers } from "./half-members.ts";

/** Two controllers that work, and as many half ones as a test says. */
function cluster() {
  const members = new Map([
    ["n1", "https://192.0.2.1:2380"],
    ["n2", "https://192.0.2.2:2380"],
  ]);
  const left: string[] = [];
  const host = fakeHost({
    programs: {
      k0s: ({ argv }) => {
        if (argv[2] === "member-list") return JSON.stringify({ members: Object.fromEntries(members) });
        if (argv[2] !== "leave") return { exitCode: 1, stderr: "Error: not in this test\n" };
        const url = `https://${argv[4] ?? ""}:2380`;
        const [name = "none"] = [...members].find(([, each]) => each === url) ?? [];
        members.delete(name);
        left.push(`${name} ${url}`);
        return "";
      },
    },
  });
  return { host, members, left };
}

async function watched({ host }: ReturnType<typeof cluster>, plan: Timeline, isAsked = true) {
  const state = memoryState();
  const ending = new AbortController();
  const say = (line: string): void => {
    throw new Error(line);
  };
  const timed = withTimeline(host, [...plan, [plan.at(-1)?.[0] ?? 0, () => ending.abort()]]);
  const memoryPath = "/run/corium/half-members.json";
  const halves = halfMembers({ host: timed, state, isAsked: () => isAsked, memoryPath, say });
  await halves.watch(ending.signal);
  return { halves, state };
}

const HALF = "https://192.0.2.3:2380";
const MINUTE = 60;

test("a join that was cut off kept every other controller out, and nobody was told: an event and the status say who", async () => {
  const of = cluster();
  of.members.set("", HALF);
  const { halves, state } = await watched(of, [[10 * MINUTE, () => undefined]]);
  const events = state.events.last();
  expect(events.map(({ kind, severity }) => `${severity} ${kind}`)).toEqual(["error half-member"]);
  expect(events[0]?.message).toContain("192.0.2.3");
  expect(events[0]?.message).toContain("cctl free-member");
  expect(halves.troubles()).toEqual([{ name: "etcd", message: events[0]?.message ?? "" }]);

  // A daemon that is started again does not tell it twice.
  expect((await watched(of, [[10 * MINUTE, () => undefined]])).state.events.last()).toEqual([]);
  expect(await halves.free()).toEqual({ ok: true, value: ["192.0.2.3"] });
  expect(of.left).toEqual([` ${HALF}`]);
  expect(halves.troubles()).toEqual([]);
});

test("a controller that joins as it should is neither told nor taken out", async () => {
  const of = cluster();
  const { halves, state } = await watched(of, [
    [1.5 * MINUTE, () => of.members.set("", HALF)],
    [3 * MINUTE, () => void (of.members.delete(""), of.members.set("n3", HALF))],
    [10 * MINUTE, () => undefined],
  ]);
  expect(state.events.last()).toEqual([]);
  expect(await halves.free()).toEqual({ ok: true, value: [] });
  of.members.set("", "https://192.0.2.4:2380");
  expect(await halves.free()).toMatchObject({ ok: false, error: { code: "joining" } });
  expect(of.left).toEqual([]);
});

test("a member whose address is not known is let be: k0s would take the node itself out", async () => {
  const of = cluster();
  of.members.set("", "");
  const { halves } = await watched(of, [[10 * MINUTE, () => undefined]]);
  expect(await halves.free()).toEqual({ ok: true, value: [] });
  expect(of.left).toEqual([]);
});

test("etcd is not asked on a node that can't have other controllers", async () => {
  const of = cluster();
  await watched(of, [[10 * MINUTE, () => undefined]], false);
  expect(of.host.calls.filter((name) => name.startsWith("exec"))).toEqual([]);
});

test("half a member beside one controller made it one of several, and its add-ons could not be changed any more", async () => {
  const of = cluster();
  of.members.delete("n2");
  of.members.set("", HALF);
  expect(await readControlPlane(of.host, { hostname: "n1" })).toEqual({
    ok: true,
    value: { members: ["n1"], self: "n1" },
  });
});

test("k0s is started only while etcd's peer port lists a member without a name", async () => {
  const of = cluster();
  servePeerPort(of.host, () => of.members);
  const runs = (): number => of.host.calls.filter((call) => call.includes("member-list")).length;
  await watched(of, [[10 * MINUTE, () => undefined]]);
  expect(runs()).toBe(0);
  of.members.set("", HALF);
  expect((await watched(of, [[10 * MINUTE, () => undefined]])).halves.troubles()).toHaveLength(1);
  of.members.delete("");
  expect((await watched(of, [[10 * MINUTE, () => undefined]])).halves.troubles()).toEqual([]);
});

test("a normal join that one poll happened to see does not fail the check before the next poll", async () => {
  const { host, members } = cluster();
  const halves = halfMembers({ host, state: memoryState(), isAsked: () => true, memoryPath: "/run/h", say: () => {} });
  members.set("", HALF);
  await halves.round();
  members.delete("");
  await host.clock.sleep(90_000);
  expect(halves.troubles()).toEqual([]);
});
