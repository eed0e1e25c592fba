/**
 * Tests which controllers fence themselves after a restore and which must not. In-memory machines on one network
 * contact each other through their real routes.
 */
import { asChecksWithFixes } from "../../../test/support/health-checks.ts";
import { describe, expect, test } from "bun:test";
import { fail } from "../../../lib/core/app-error.ts";
import { nodePaths } from "../../../lib/core/paths.ts";
import { ok } from "../../../lib/core/result.ts";
import { createInMemoryState } from "../../../state/open.ts";
import { recordRestoreTime, writeRestoreRecord } from "../../../state/restored.ts";
import { beginOperation } from "../../../state/runner.ts";
import { createCurrentDocumentReader } from "../../node/document/current-document.ts";
import { fenceSelfIfClusterWasRestored } from "../../restore/peer-check.ts";
import { RESTORE_PEER_CHECK_ROUTE } from "../../restore/peer-message.ts";
import { peerControllersFilePath } from "../../../k0s/cluster/known-controllers.ts";
import { fenceFilePath } from "../../node/lifecycle/fence-file.ts";
import { createControllerAddressWatcher } from "../../cluster/controller-addresses-watch.ts";
import { createRestoreFenceWatcher } from "../../restore/fence-watch.ts";
import { type FakeApi, fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { fakeHost } from "../../../test/support/fake-host.ts";
import { fakeK0s } from "../../../test/support/fake-k0s.ts";
import { recordBaseline } from "../../../test/support/in-service.ts";

const paths = nodePaths();
const UNIT = "k0scontroller.service";
const VIP = "192.0.2.100";
const CONTROLLER = "role: controller\n";
const WITH_VIP = `${CONTROLLER}cluster: { endpoint: ${VIP} }\nha: { enabled: true, virtualIP: ${VIP}/24, virtualRouterID: 7, authPass: secret }\n`;
const UNAUTHENTICATED = { kind: "refused", error: { code: "no-certificate", message: "none" } } as const;
const [FOUNDED, BACKED_UP, RESTORED, REJOINED, RESTORED_AGAIN] = [1_000, 2_000, 3_000, 4_000, 5_000];

const addressOf = (index: number): string => `192.0.2.${index}`;

function createNetwork() {
  const on = new Map<string, FakeApi>();
  const sent: { readonly to: string; readonly json: unknown }[] = [];

  async function machine(index: number, { sinceMs = FOUNDED, key = "the CA's key", text = CONTROLLER } = {}) {
    const peerUrls = new Map([1, 2, 3, index].map((n) => [`c${n}`, `https://${addressOf(n)}:2380`]));
    const etcd = { members: ["c1", "c2", "c3"], peerUrls };
    const link = {
      ifname: "eth0",
      flags: ["UP"],
      addr_info: [{ family: "inet", local: addressOf(index), prefixlen: 24, scope: "global" }],
    };
    const host = fakeHost({
      files: key === "" ? {} : { "/var/lib/k0s/pki/ca.key": key },
      units: { [UNIT]: { activeState: "active" }, "corium-pods.service": { activeState: "active" } },
      programs: {
        ip: ({ argv }) => JSON.stringify(argv.includes("addr") ? [link] : []),
        k0s: fakeK0s({ isAlwaysUp: true, controlPlane: etcd }).program,
        systemctl: () => "",
      },
      async http({ url, post = "" }) {
        const { hostname: to, pathname } = new URL(url);
        const json: unknown = JSON.parse(post);
        sent.push({ to, json });
        const response = await on.get(to)?.call("POST", pathname, { as: UNAUTHENTICATED, json });
        return response === undefined
          ? fail("refused", "off")
          : ok({ status: response.status, body: Buffer.from(response.text), url });
      },
    });
    const state = createInMemoryState();
    recordBaseline(state, text, { hostname: `c${index}` });
    state.meta.set("in-service-at-ms", String(sinceMs));
    const ports = {
      host,
      state,
      paths,
      emit: () => {},
      document: () => createCurrentDocumentReader(state)()?.document,
    };
    const watch = createRestoreFenceWatcher(ports);
    const api = await fakeApi({ host, state, standDown: watch });
    on.set(addressOf(index), api);
    await createControllerAddressWatcher(ports).round();
    return {
      ...ports,
      api,
      etcd,
      watch,
      boot: () => fenceSelfIfClusterWasRestored(ports),
      isHeld: () => host.node(fenceFilePath(paths)) !== undefined,
    };
  }

  async function restoredOn(index: number, atMs = RESTORED, text = CONTROLLER) {
    const node = await machine(index, { text });
    const former = [1, 2, 3].filter((n) => n !== index).map((n) => ({ name: `c${n}`, address: addressOf(n) }));
    const datastore = text.includes("single") ? "sqlite" : "etcd";
    writeRestoreRecord(node.state.meta, { datastore, controllers: [], former, backupAtMs: BACKED_UP });
    recordRestoreTime(node.state.meta, atMs);
    node.etcd.members = [`c${index}`];
    return node;
  }
  return { on, sent, machine, restoredOn };
}

describe("a stale controller", () => {
  test("finds the restored controller at a peer's address before k0s starts, even while that one's etcd is down", async () => {
    const { machine, restoredOn } = createNetwork();
    const [stale, restored] = [await machine(2), await restoredOn(1)];
    restored.etcd.members = [];
    await stale.boot();
    stale.host.boot();
    expect([stale.isHeld(), restored.isHeld()]).toEqual([true, false]);
  });

  test("finds the restored controller behind the virtual IP, even if it joined after the backup", async () => {
    const { on, machine, restoredOn } = createNetwork();
    const stale = await machine(7, { sinceMs: BACKED_UP + 1, text: WITH_VIP });
    on.set(VIP, (await restoredOn(4)).api);
    await stale.boot();
    expect(stale.isHeld()).toBe(true);
  });

  test("is fenced once while running: k0s, the virtual IP and the pods stop, and the status gives the next commands", async () => {
    const { machine, restoredOn } = createNetwork();
    const [stale, restored] = [await machine(2, { text: WITH_VIP }), await restoredOn(4)];
    for (const each of [restored, stale, restored, stale]) await each.watch.round();
    expect(stale.host.calls.filter((call) => /^systemd\.(stop|restart)|flush/.test(call))).toEqual([
      `systemd.stop ${UNIT}`,
      `exec ip address flush to ${VIP}`,
      "systemd.restart corium-pods.service",
    ]);
    expect(asChecksWithFixes(stale.watch.healthProblems())[0]?.message).toMatch(
      /restored on c4 .*`cctl reset NODE --destroy-cluster`.*`cctl unfence NODE`/,
    );
    expect(stale.state.events.last().map(({ kind }) => kind)).toEqual(["stood-down"]);
  });

  test("is fenced by a restored controller that starts last, before that one's etcd is up", async () => {
    const { machine, restoredOn } = createNetwork();
    const stale = [await machine(2), await machine(3)];
    const restored = await restoredOn(4);
    restored.etcd.members = [];
    await restored.watch.round();
    expect(stale.map((each) => each.isHeld())).toEqual([true, true]);
  });

  test("resumes when an admin unfences it, and is not fenced again", async () => {
    const { machine, restoredOn } = createNetwork();
    // The stale controller's clock is behind the time of the restore.
    const [stale, restored] = [await machine(2), await restoredOn(1, Date.UTC(2100, 0))];
    const overrule = async (role: "admin" | "operator") =>
      (await stale.api.call("POST", "/v1/restore/overrule", { as: operatorCaller(role) })).status;
    expect(await overrule("admin")).toBe(409);
    for (const each of [restored, stale]) await each.watch.round();
    expect([await overrule("operator"), stale.isHeld(), await overrule("admin")]).toEqual([403, true, 202]);
    await stale.boot();
    for (const each of [restored, stale]) await each.watch.round();
    expect([stale.isHeld(), restored.isHeld(), asChecksWithFixes(stale.watch.healthProblems())]).toEqual([
      false,
      false,
      [],
    ]);
    expect(stale.host.unitTable.get(UNIT)?.activeState).toBe("active");
  });

  test("makes a backup at once when it is unfenced", async () => {
    const stale = await createNetwork().machine(2, { text: `${CONTROLLER}backup: { enabled: true }\n` });
    stale.host.put(fenceFilePath(paths), "");
    await stale.watch.overrule("ann");
    expect(stale.host.calls.filter((call) => call.includes("corium-backup.service"))).toHaveLength(1);
  });

  test("that is a single node contacts no peers, but is fenced by the restored one", async () => {
    const { machine, restoredOn } = createNetwork();
    const stale = await machine(1, { text: "role: single\n" });
    await stale.watch.round();
    expect([
      stale.host.node(peerControllersFilePath(paths)),
      stale.host.calls.filter((call) => /^(exec|http)/.test(call)),
    ]).toEqual([undefined, []]);
    await (await restoredOn(4, RESTORED, "role: single\n")).watch.round();
    expect(stale.isHeld()).toBe(true);
  });
});

describe("no controller is fenced", () => {
  test("in a cluster that was never restored, whichever members are running", async () => {
    const { sent, machine } = createNetwork();
    const all = [await machine(1), await machine(2, { sinceMs: REJOINED })];
    for (const each of all) await each.boot();
    expect([all.map((each) => each.isHeld()), sent.length]).toEqual([[false, false], 6]);
  });

  test("by another cluster's restore, on a worker, or by a tampered message", async () => {
    const { sent, machine, restoredOn } = createNetwork();
    const others = [await machine(1, { key: "another CA's key" }), await machine(3, { key: "" })];
    await machine(2);
    await (await restoredOn(4)).watch.round();
    const order = JSON.stringify(sent.at(-1)?.json);
    expect(order).toContain("standDown");
    const target = await machine(5);
    const tamperedMessages = [JSON.parse(order.replace("c2", "c5")) as unknown, { text: "{}", mac: "" }, {}, null];
    for (const json of tamperedMessages)
      expect((await target.api.call("POST", RESTORE_PEER_CHECK_ROUTE, { as: UNAUTHENTICATED, json })).status).toBe(401);
    const sameName = await machine(2, { key: "another CA's key" });
    expect(
      (await sameName.api.call("POST", RESTORE_PEER_CHECK_ROUTE, { as: UNAUTHENTICATED, text: order, json: {} }))
        .status,
    ).toBe(401);
    expect([...others, target, sameName].filter((each) => each.isHeld())).toEqual([]);
  });

  test.each([
    ["correct", REJOINED],
    ["behind", RESTORED - 1],
  ])("after rejoining with its clock %s, even if old messages are replayed", async (_, sinceMs) => {
    const { sent, machine, restoredOn } = createNetwork();
    const [stale, restored] = [await machine(2), await restoredOn(1)];
    await restored.watch.round();
    const rejoined = await machine(2, { sinceMs });
    for (const members of [["c1", "c2"], []]) {
      restored.etcd.members = members;
      await restored.watch.round();
      await rejoined.boot();
    }
    for (const { json } of sent) {
      for (const each of [rejoined, restored])
        await each.api.call("POST", RESTORE_PEER_CHECK_ROUTE, { as: UNAUTHENTICATED, json });
    }
    expect([stale, rejoined, restored].map((each) => each.isHeld())).toEqual([true, false, false]);
  });

  test("after rejoining at its old address with a clock from before the backup", async () => {
    const { machine, restoredOn } = createNetwork();
    const [rejoined, restored] = [await machine(2, { sinceMs: BACKED_UP - 1 }), await restoredOn(1)];
    restored.etcd.members = ["c1", "c2"];
    await restored.watch.round();
    await rejoined.boot();
    expect(rejoined.isHeld()).toBe(false);
  });

  test("while it is being restored itself", async () => {
    const { machine, restoredOn } = createNetwork();
    const second = await machine(2);
    beginOperation({ ...second, version: "1" }, "restore", { kind: "local" });
    await (await restoredOn(1)).watch.round();
    expect(second.isHeld()).toBe(false);
  });
});

test.each(["first", "second"] as const)("the later of two restores wins when the %s one makes contact", async (who) => {
  const { machine, restoredOn } = createNetwork();
  const both = { first: await restoredOn(1), second: await restoredOn(2, RESTORED_AGAIN) };
  const memberOfFirst = await machine(3, { sinceMs: REJOINED });
  both.first.etcd.members = ["c1", "c3"];
  await both[who].watch.round();
  await memberOfFirst.boot();
  expect([both.first, memberOfFirst, both.second].map((each) => each.isHeld())).toEqual([true, true, false]);
});
