/** Machines in memory on one network, which greet each other through their real routes: who stands down, and who must not. */
import { describe, expect, test } from "bun:test";
import { fail } from "../../../lib/core/app-error.ts";
import { nodePaths } from "../../../lib/core/paths.ts";
import { ok } from "../../../lib/core/result.ts";
import { memoryState } from "../../../state/open.ts";
import { dateRestore, recordRestored } from "../../../state/restored.ts";
import { beginRun } from "../../../state/runner.ts";
import { documentReader } from "../../node/known-document.ts";
import { greetPeers } from "../../restore/greet.ts";
import { GREETING_PATH } from "../../restore/greeting.ts";
import { peersPath, stoodDownPath } from "../../restore/stand-down.ts";
import { peersWatcher } from "../../watches/peers-watch.ts";
import { standDownWatcher } from "../../restore/fence-watch.ts";
import { type FakeApi, fakeApi, operator } from "../../../test/support/fake-api.ts";
import { fakeHost } from "../../../test/support/fake-host.ts";
import { recordBaseline } from "../../../test/support/in-service.ts";

const paths = nodePaths();
const UNIT = "k0scontroller.service";
const VIP = "192.0.2.100";
const CONTROLLER = "role: controller\n";
const WITH_VIP = `${CONTROLLER}cluster: { endpoint: ${VIP} }\nha: { enabled: true, virtualIP: ${VIP}/24, virtualRouterID: 7, authPass: secret }\n`;
const NOBODY = { kind: "refused", error: { code: "no-certificate", message: "none" } } as const;
const [FOUNDED, BACKED_UP, RESTORED, REJOINED, RESTORED_AGAIN] = [1_000, 2_000, 3_000, 4_000, 5_000];

const at = (index: number): string => `192.0.2.${index}`;

function site() {
  const on = new Map<string, FakeApi>();
  const sent: { readonly to: string; readonly json: unknown }[] = [];

  async function machine(index: number, { sinceMs = FOUNDED, key = "the CA's key", text = CONTROLLER } = {}) {
    const etcd = { members: [1, 2, 3] };
    const link = {
      ifname: "eth0",
      flags: ["UP"],
      addr_info: [{ family: "inet", local: at(index), prefixlen: 24, scope: "global" }],
    };
    const host = fakeHost({
      files: key === "" ? {} : { "/var/lib/k0s/pki/ca.key": key },
      units: { [UNIT]: { activeState: "active" }, "corium-pods.service": { activeState: "active" } },
      programs: {
        ip: ({ argv }) => JSON.stringify(argv.includes("addr") ? [link] : []),
        k0s: () =>
          JSON.stringify({ members: Object.fromEntries(etcd.members.map((n) => [`c${n}`, `https://${at(n)}:2380`])) }),
        systemctl: () => "",
      },
      async http({ url, post = "" }) {
        const { hostname: to, pathname } = new URL(url);
        const json: unknown = JSON.parse(post);
        sent.push({ to, json });
        const answer = await on.get(to)?.call("POST", pathname, { as: NOBODY, json });
        return answer === undefined
          ? fail("refused", "off")
          : ok({ status: answer.status, body: Buffer.from(answer.text), url });
      },
    });
    const state = memoryState();
    recordBaseline(state, text, { hostname: `c${index}` });
    state.meta.set("in-service-at-ms", String(sinceMs));
    const ports = { host, state, paths, say: () => {}, document: () => documentReader(state)()?.document };
    const watch = standDownWatcher(ports);
    const api = await fakeApi({ host, state, standDown: watch });
    on.set(at(index), api);
    await peersWatcher(ports).round();
    return {
      ...ports,
      api,
      etcd,
      watch,
      boot: () => greetPeers(ports),
      isHeld: () => host.node(stoodDownPath(paths)) !== undefined,
    };
  }

  async function restoredOn(index: number, atMs = RESTORED, text = CONTROLLER) {
    const made = await machine(index, { text });
    const former = [1, 2, 3].filter((n) => n !== index).map((n) => ({ name: `c${n}`, address: at(n) }));
    const datastore = text.includes("single") ? "sqlite" : "etcd";
    recordRestored(made.state.meta, { datastore, controllers: [], former, backupAtMs: BACKED_UP });
    dateRestore(made.state.meta, atMs);
    made.etcd.members = [index];
    return made;
  }
  return { on, sent, machine, restoredOn };
}

describe("a former controller", () => {
  test("finds the restored one at a peer's address before k0s starts, also while that one's etcd is not up", async () => {
    const { machine, restoredOn } = site();
    const [former, restored] = [await machine(2), await restoredOn(1)];
    restored.etcd.members = [];
    await former.boot();
    former.host.boot();
    expect([former.isHeld(), restored.isHeld()]).toEqual([true, false]);
  });

  test("finds it behind the virtual address, also where it joined after the backup", async () => {
    const { on, machine, restoredOn } = site();
    const former = await machine(7, { sinceMs: BACKED_UP + 1, text: WITH_VIP });
    on.set(VIP, (await restoredOn(4)).api);
    await former.boot();
    expect(former.isHeld()).toBe(true);
  });

  test("that runs is found by it: k0s, the virtual address and the pods go once, and status says what to type", async () => {
    const { machine, restoredOn } = site();
    const [former, restored] = [await machine(2, { text: WITH_VIP }), await restoredOn(4)];
    for (const each of [restored, former, restored, former]) await each.watch.round();
    expect(former.host.calls.filter((call) => /^systemd\.(stop|restart)|flush/.test(call))).toEqual([
      `systemd.stop ${UNIT}`,
      `exec ip address flush to ${VIP}`,
      "systemd.restart corium-pods.service",
    ]);
    expect(former.watch.troubles()[0]?.message).toMatch(
      /restored on c4 .*`cctl reset NODE --destroy-cluster`.*`cctl overrule NODE`/,
    );
    expect(former.state.events.last().map(({ kind }) => kind)).toEqual(["stood-down"]);
  });

  test("is found by a restored one that is switched on last, before that one's etcd is up", async () => {
    const { machine, restoredOn } = site();
    const former = [await machine(2), await machine(3)];
    const restored = await restoredOn(4);
    restored.etcd.members = [];
    await restored.watch.round();
    expect(former.map((each) => each.isHeld())).toEqual([true, true]);
  });

  test("goes on when an admin overrules the restore, and is not stopped again", async () => {
    const { machine, restoredOn } = site();
    // Its own clock is behind that of the restore.
    const [former, restored] = [await machine(2), await restoredOn(1, Date.UTC(2100, 0))];
    const overrule = async (role: "admin" | "operator") =>
      (await former.api.call("POST", "/v1/restore/overrule", { as: operator(role) })).status;
    expect(await overrule("admin")).toBe(409);
    for (const each of [restored, former]) await each.watch.round();
    expect([await overrule("operator"), former.isHeld(), await overrule("admin")]).toEqual([403, true, 202]);
    await former.boot();
    for (const each of [restored, former]) await each.watch.round();
    expect([former.isHeld(), restored.isHeld(), former.watch.troubles()]).toEqual([false, false, []]);
    expect(former.host.unitTable.get(UNIT)?.activeState).toBe("active");
  });

  test("that is a single node asks nobody, and is told", async () => {
    const { machine, restoredOn } = site();
    const former = await machine(1, { text: "role: single\n" });
    await former.watch.round();
    expect([former.host.node(peersPath(paths)), former.host.calls.filter((call) => /^(exec|http)/.test(call))]).toEqual(
      [undefined, []],
    );
    await (await restoredOn(4, RESTORED, "role: single\n")).watch.round();
    expect(former.isHeld()).toBe(true);
  });
});

describe("nobody stands down", () => {
  test("in a cluster that was never restored, whoever of it is on", async () => {
    const { sent, machine } = site();
    const all = [await machine(1), await machine(2, { sinceMs: REJOINED })];
    for (const each of all) await each.boot();
    expect([all.map((each) => each.isHeld()), sent.length]).toEqual([[false, false], 6]);
  });

  test("for another cluster's restore, as a worker, or for an order that was changed", async () => {
    const { sent, machine, restoredOn } = site();
    const others = [await machine(1, { key: "another CA's key" }), await machine(3, { key: "" })];
    await machine(2);
    await (await restoredOn(4)).watch.round();
    const order = JSON.stringify(sent.at(-1)?.json);
    expect(order).toContain("standDown");
    const target = await machine(5);
    const given = [JSON.parse(order.replace("c2", "c5")) as unknown, { text: "{}", mac: "" }, {}, null];
    for (const json of given)
      expect((await target.api.call("POST", GREETING_PATH, { as: NOBODY, json })).status).toBe(401);
    const sameName = await machine(2, { key: "another CA's key" });
    expect((await sameName.api.call("POST", GREETING_PATH, { as: NOBODY, text: order, json: {} })).status).toBe(401);
    expect([...others, target, sameName].filter((each) => each.isHeld())).toEqual([]);
  });

  test.each([
    ["right", REJOINED],
    ["behind", RESTORED - 1],
  ])("that has joined anew with its clock %s, nor the restored one, whatever is played again", async (_, sinceMs) => {
    const { sent, machine, restoredOn } = site();
    const [former, restored] = [await machine(2), await restoredOn(1)];
    await restored.watch.round();
    const anew = await machine(2, { sinceMs });
    for (const members of [[1, 2], []]) {
      restored.etcd.members = members;
      await restored.watch.round();
      await anew.boot();
    }
    for (const { json } of sent) {
      for (const each of [anew, restored]) await each.api.call("POST", GREETING_PATH, { as: NOBODY, json });
    }
    expect([former, anew, restored].map((each) => each.isHeld())).toEqual([true, false, false]);
  });

  test("that has joined anew at its old address with a clock from before the backup", async () => {
    const { machine, restoredOn } = site();
    const [anew, restored] = [await machine(2, { sinceMs: BACKED_UP - 1 }), await restoredOn(1)];
    restored.etcd.members = [1, 2];
    await restored.watch.round();
    await anew.boot();
    expect(anew.isHeld()).toBe(false);
  });

  test("while it is being restored itself", async () => {
    const { machine, restoredOn } = site();
    const second = await machine(2);
    beginRun({ ...second, version: "1" }, "restore", { kind: "local" });
    await (await restoredOn(1)).watch.round();
    expect(second.isHeld()).toBe(false);
  });
});

test.each(["first", "second"] as const)("of two restores the later one stays, where the %s greets", async (who) => {
  const { machine, restoredOn } = site();
  const both = { first: await restoredOn(1), second: await restoredOn(2, RESTORED_AGAIN) };
  const ofFirst = await machine(3, { sinceMs: REJOINED });
  both.first.etcd.members = [1, 3];
  await both[who].watch.round();
  await ofFirst.boot();
  expect([both.first, ofFirst, both.second].map((each) => each.isHeld())).toEqual([true, true, false]);
});
