import { describe, expect, spyOn, test } from "bun:test";
import { getRecordedInventory } from "../../../test/machines/machines.ts";
import { fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { addFakeTpmPrograms } from "../../../test/support/fake-cryptsetup/system-volumes.ts";
import { fakeHost } from "../../../test/support/fake-host.ts";
import { fakeK0s, k0sError } from "../../../test/support/fake-k0s.ts";
import { recordBaseline } from "../../../test/support/in-service.ts";
import { formatSiteDocument, HUB_PEER, TUNNEL } from "../../../test/support/tunnel-node.ts";
import { ok } from "../../../lib/core/result.ts";
import { nodePaths } from "../../../lib/core/paths.ts";
import { parseResetIntent } from "../../../provision/reset/intent.ts";
import { beginOperation } from "../../../state/runner.ts";
import { unwrap } from "../../../test/support/unwrap.ts";
import { createInMemoryState } from "../../../state/open.ts";
import { createResetService } from "../../operations/reset-service.ts";

const paths = nodePaths();
const route = "/v1/lifecycle/reset";
const unit = "/etc/systemd/system/k0scontroller.service";

async function createNode(options: { readonly role?: string; readonly members?: string } = {}) {
  const { role = "single", members } = options;
  const host = fakeHost({
    files: { "/proc/sys/kernel/hostname": "node1\n", [unit]: "[Service]\n" },
    programs: { k0s: fakeK0s({ on: { "etcd member-list": members ?? k0sError("etcd is away") } }).program },
    units: { "corium-reset.service": {} },
  });
  const state = createInMemoryState();
  const text = `role: ${role}\nnode: { name: node1 }\ncluster: { name: shop }\n`;
  recordBaseline(state, text, { hostname: "node1" });
  const disk = getRecordedInventory("blank-pair").disks.find(({ identity }) => identity.serial === "A");
  if (disk === undefined) throw new Error("no disk");
  state.owned.put({ kind: "disk", name: "media", uuid: "u", filesystemUuid: "u", disks: [disk.identity] });
  const inventory = getRecordedInventory("blank-pair");
  const version = "1";
  const reset = createResetService({ host, paths, state, version, readInventory: async () => ok(inventory) });
  const api = await fakeApi({ state, reset, host });
  const changes = (): readonly string[] =>
    host.calls.filter((call) => /^(files\.(write|remove|mkdir|rename)|systemd\.(start|stop))/.test(call));
  return { api, host, state, changes, disk };
}

const readResetIntent = (host: { text(path: string): string | undefined }) =>
  parseResetIntent(host.text(paths.resetIntent) ?? "", paths.resetIntent);

describe("POST /v1/lifecycle/reset", () => {
  test("an encrypted node is reset only if it has a working TPM 2, and its plan lists the keys", async () => {
    const { api, host } = await createNode();
    const plan = () => api.call("POST", `${route}?dryRun=true`, { json: { destroyCluster: true } });
    host.put(paths.bootFacts, JSON.stringify({ mode: "disk", encryption: { devices: {}, unlockedBy: "console" } }));
    expect(await plan()).toMatchObject({ status: 409, json: { reason: "no-tpm2" } });
    host.put("/sys/class/tpm/tpm0/tpm_version_major", "2\n");
    addFakeTpmPrograms(host).isEnrolmentBroken = true;
    expect(await plan()).toMatchObject({ status: 409, json: { reason: "tpm-unusable" } });
    addFakeTpmPrograms(host);
    expect((await plan()).json["erased"]).toContainEqual(expect.stringContaining("the recovery key"));
  });

  test.each([
    ["waiting", 202, "cancelled"],
    ["running", 409, "running"],
  ] as const)("a reset during a first boot that is %s gets the status %d", async (setupState, status, phase) => {
    const { api, host, state } = await createNode();
    const run = unwrap(beginOperation({ host, state, version: "1" }, "bootstrap", { kind: "document" }));
    host.put(`${paths.runDir}/bootstrap.json`, JSON.stringify({ kind: "bootstrap", state: setupState }));
    const reset = host.unitTable.get("corium-reset.service");
    const unit = reset && { ...reset, activeState: "activating" };
    if (unit !== undefined) host.unitTable.set("corium-bootstrap.service", unit);
    spyOn(state.operations, "abandoned").mockImplementation(() =>
      unit?.activeState === "activating" ? [] : state.operations.list().filter(({ id }) => id === run.id),
    );
    const response = await api.call("POST", route, { json: { destroyCluster: true, confirm: "node1" } });
    expect([response.status, state.operations.list().at(-1)?.phase]).toEqual([status, phase]);
  });

  test("a dry run lists what is erased, kept and left, and writes nothing", async () => {
    const { api, changes, state } = await createNode();
    const response = await api.call("POST", `${route}?dryRun=true`, { json: { destroyCluster: true } });
    expect(response.status).toBe(200);
    const { erased, kept, left, skipped } = response.json as Readonly<Record<string, readonly string[]>>;
    expect(erased?.join("\n")).toContain("node1 in cluster shop");
    expect(kept?.join("\n")).toContain("data disk media");
    expect(kept?.join("\n")).toContain("both slots");
    expect(left?.join("\n")).toContain("/srv");
    expect(skipped).toEqual(["draining and leaving etcd: this is the cluster's only controller"]);
    const wiping = await api.call("POST", `${route}?dryRun`, { json: { destroyCluster: true, wipeDisks: true } });
    expect(wiping.json["erased"]).toContainEqual(expect.stringMatching(/^data disk .*serial A.*with disk media$/));
    expect(changes()).toEqual([]);
    expect(state.operations.list()).toEqual([]);
  });

  test("the plan names the tunnel that the request arrived through, and no other", async () => {
    const { api, state } = await createNode();
    for (const [range, isThrough] of [
      ["192.0.2.1/32", true],
      ["192.0.2.2/32", false],
    ] as const) {
      const wireguard = [{ ...TUNNEL, peers: [{ ...HUB_PEER, allowedIPs: [range] }] }];
      recordBaseline(state, formatSiteDocument({ wireguard }), { hostname: "node1" });
      const { json } = await api.call("POST", `${route}?dryRun=true`, { json: { destroyCluster: true } });
      expect(JSON.stringify(json["erased"]).includes("tunnel hub0, WHICH YOU ARE CONNECTED THROUGH")).toBe(isThrough);
    }
  });

  test("refuses the only controller without destroyCluster, and changes nothing", async () => {
    const { api, changes, state } = await createNode();
    const refused = await api.call("POST", route, { json: { confirm: "node1" } });
    expect([refused.status, refused.json["reason"]]).toEqual([409, "last-controller"]);
    expect(refused.json["error"]).toContain("destroyCluster");
    expect([changes(), state.operations.list()]).toEqual([[], []]);
  });

  test("refuses a wrong or missing node name, and changes nothing", async () => {
    const { api, changes } = await createNode();
    for (const confirm of ["node2", "NODE1", "", undefined]) {
      const json = { destroyCluster: true, ...(confirm === undefined ? {} : { confirm }) };
      const refused = await api.call("POST", route, { json });
      expect([refused.status, refused.json["reason"]]).toEqual([409, "confirm"]);
      expect(refused.json["error"]).toContain("'node1'");
    }
    expect(changes()).toEqual([]);
  });

  test("requires the admin role, also for a dry run", async () => {
    const { api, changes } = await createNode();
    for (const role of ["readonly", "operator"] as const)
      for (const path of [route, `${route}?dryRun=true`]) {
        const refused = await api.call("POST", path, {
          as: operatorCaller(role),
          json: { confirm: "node1", destroyCluster: true },
        });
        expect([role, path, refused.status]).toEqual([role, path, 403]);
      }
    expect(changes()).toEqual([]);
    const response = await api.call("POST", route, {
      as: operatorCaller("admin"),
      json: { confirm: "node1", destroyCluster: true },
    });
    expect(response.status).toBe(202);
  });

  test("stores the intent, the operation and the requester before responding", async () => {
    const { api, host, state, changes } = await createNode();
    const json = { confirm: "node1", destroyCluster: true, wipeDisks: true };
    const response = await api.call("POST", route, { as: operatorCaller("admin"), json });
    expect(response.json).toMatchObject({ status: "resetting", hostname: "node1" });
    const operation = state.operations.running();
    expect(operation).toMatchObject({ kind: "reset", id: response.json["operation"], phase: "running" });
    expect(operation?.steps.map(({ id }) => id)).toEqual([
      "reset:stop",
      "reset:unmount",
      "reset:k0s",
      "reset:wipe:A",
      "reset:files",
      "reset:state",
    ]);
    expect(readResetIntent(host)).toMatchObject({
      ok: true,
      value: { isWipingDisks: true, mayDestroyCluster: true, requestedBy: "operator alice", restarts: 0 },
    });
    expect(changes()).toEqual([`files.write ${paths.resetIntent}`, "systemd.start corium-reset.service"]);
    expect(state.audit.last(1)).toMatchObject([{ route: `POST ${route}`, status: 202, outcome: "done" }]);
    const busy = await api.call("POST", route, { json });
    expect([busy.status, busy.json["reason"], busy.json["operation"]]).toEqual([409, "busy", operation?.id]);
  });

  test("refuses while an apply awaits confirmation, and says how to proceed", async () => {
    const { api, host, state } = await createNode();
    const open = state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "1", atMs: 1 });
    if (!open.ok) throw new Error("busy");
    state.operations.phase(open.value.id, "awaiting-confirmation", 2);
    const busy = await api.call("POST", route, { json: { confirm: "node1", destroyCluster: true } });
    expect([busy.status, busy.json["error"]]).toEqual([
      409,
      `operation ${open.value.id} (apply) is awaiting confirmation; confirm or cancel it first`,
    ]);
    expect(host.text(paths.resetIntent)).toBeUndefined();
  });

  test("leaves no intent and no running operation if the reset fails to start", async () => {
    const { api, host, state } = await createNode();
    host.unitTable.delete("corium-reset.service");
    const failed = await api.call("POST", route, { json: { confirm: "node1", destroyCluster: true } });
    expect([failed.status, failed.json["reason"]]).toEqual([503, "not-begun"]);
    expect(host.text(paths.resetIntent)).toBeUndefined();
    expect(state.operations.list()).toMatchObject([{ kind: "reset", phase: "failed" }]);
  });

  test("accepts a repeated request after a partial reset, without contacting the cluster", async () => {
    const { api, host } = await createNode({ role: "controller" });
    host.put(paths.resetErasing, "");
    const again = await api.call("POST", route, { json: { confirm: "node1" } });
    expect(again.status).toBe(202);
    expect(again.json["skipped"]).toEqual([
      "draining and leaving etcd: k0s was never installed, or an earlier reset has already started erasing it",
    ]);
  });

  test("refuses with the cause when etcd is unreachable or would lose quorum", async () => {
    const silent = await createNode({ role: "controller" });
    const refused = await silent.api.call("POST", route, { json: { confirm: "node1" } });
    expect([refused.status, refused.json["reason"]]).toEqual([409, "quorum"]);
    expect(refused.json["error"]).toContain("etcd is away");
    const members = JSON.stringify({
      members: { node1: "https://192.0.2.1:2380", node2: "https://192.0.2.2:2380", node3: "https://192.0.2.3:2380" },
    });
    const lost = await createNode({ role: "controller", members });
    lost.host.setHttp(async ({ url }) => ({
      ok: false,
      error: { code: url.includes("192.0.2.2") ? "tls" : "timeout", message: "no" },
    }));
    const noQuorum = await lost.api.call("POST", route, { json: { confirm: "node1" } });
    expect([noQuorum.status, noQuorum.json["reason"]]).toEqual([409, "quorum"]);
    expect(noQuorum.json["error"]).toContain("unreachable: node3");
    lost.host.setHttp(async () => ({ ok: false, error: { code: "tls", message: "who are you" } }));
    const fine = await lost.api.call("POST", route, { json: { confirm: "node1" } });
    expect(fine.status).toBe(202);
    expect(lost.state.operations.running()?.steps[0]?.id).toBe("reset:leave");
  });

  test("refuses on a live system", async () => {
    const { call } = await fakeApi();
    const refused = await call("POST", route, { json: { confirm: "corium" } });
    expect([refused.status, refused.json["reason"]]).toEqual([409, "live"]);
  });
});

describe("POST /v1/lifecycle/reset with keepClaim", () => {
  const json = { confirm: "node1", destroyCluster: true, keepClaim: true };
  async function createClaimedNode() {
    const node = await createNode();
    node.state.claim.record({ operatorCA: "pem", fingerprint: "SHA256:ca", atMs: 1, by: "enroll" });
    return node;
  }

  test("lists the claim as kept and not as erased, and records the request", async () => {
    const { api, host } = await createClaimedNode();
    const ordinary = await api.call("POST", `${route}?dryRun=true`, { json: { destroyCluster: true } });
    expect(ordinary.json["keepsClaim"]).toBe(false);
    const { keepsClaim, erased, kept, steps } = (await api.call("POST", route, { json })).json;
    expect(keepsClaim).toBe(true);
    expect(JSON.stringify([erased, steps])).not.toMatch(/claim|fingerprint/);
    expect(kept).toContainEqual(expect.stringMatching(/claim.*revocations.*fingerprint/));
    expect(readResetIntent(host)).toMatchObject({ value: { isKeepingClaim: true } });
  });

  test("is an ordinary reset on an encrypted node, and says why", async () => {
    const { api, host } = await createClaimedNode();
    host.put(paths.bootFacts, JSON.stringify({ mode: "disk", encryption: { devices: {}, unlockedBy: "tpm" } }));
    host.put("/sys/class/tpm/tpm0/tpm_version_major", "2\n");
    addFakeTpmPrograms(host);
    const { keepsClaim, erased, kept, skipped } = (await api.call("POST", route, { json })).json;
    expect(keepsClaim).toBe(false);
    expect(erased).toContainEqual(expect.stringContaining("the claim and its operator CA"));
    expect(JSON.stringify(kept)).not.toContain("claim");
    expect(skipped).toContain("keeping the claim: the encrypted system disk is formatted at the next boot");
    expect(host.text(paths.resetIntent)).not.toContain("isKeepingClaim");
  });

  test("the node accepts no document until the reset has finished", async () => {
    const host = fakeHost({ files: { [paths.resetIntent]: "{}" } });
    const { call } = await fakeApi({ host });
    const send = () => call("POST", "/v1/config?dryRun=true", { json: { document: "role: single\n" } });
    expect(await send()).toMatchObject({ status: 409, json: { reason: "busy" } });
    host.drop(paths.resetIntent);
    expect((await send()).status).toBe(200);
  });
});
