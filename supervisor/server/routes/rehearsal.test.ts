import { expect, test } from "bun:test";
import { nodePaths } from "../../../lib/core/paths.ts";
import { Secret } from "../../../lib/core/secret.ts";
import { readRestoreRecord } from "../../../state/restored.ts";
import { k0sOf } from "../../../test/support/fake-k0s.ts";
import { powerOnFirstBootMachine, readFakeBootstrapStatus } from "../../../test/support/first-boot.ts";
import { CONTROLLER, SINGLE, THREE_CONTROLLERS, createMachine } from "../../../test/support/restore-machine.ts";
import {
  SQLITE_DATASTORE_PATH,
  createDecryptedBackup,
  uploadAndRestoreBackup,
} from "../../../test/support/restoring.ts";
import { createTestStatusService } from "../../../test/support/status-fixture.ts";
import { createRestorePeerChecker } from "../../restore/peer-check.ts";
import { signPeerMessage } from "../../restore/peer-message.ts";

const RULES = "/var/lib/corium/state/rehearsal.nft";
const DROP_IN = "/etc/systemd/system/k0scontroller.service.d/40-rehearsal.conf";
const DOCUMENT = `role: controller
cluster: { name: shop, endpoint: 192.168.1.100 }
ha: { enabled: true, virtualIP: 192.168.1.100/24, authPass: secret }
registries: [{ host: docker.io, mirrors: ["https://mirror.example:5000"] }]
volumes: {}
backup: { enabled: true, volumes: { path: /srv/copies } }
`;
const BACKUP = await createDecryptedBackup(
  {
    ...THREE_CONTROLLERS,
    addresses: {},
    controllers: THREE_CONTROLLERS.controllers?.with(0, { name: "n1", address: "192.168.1.11", isSelf: true }) ?? [],
    nodes: ["n1", "n2", "w1"],
    nodeAddresses: ["192.168.1.21"],
    notRunning: ["Deployment shop/old"],
    volumes: ["n2", "w1"].map((node) => ({ node, path: `/var/lib/volumes/pvc-${node}_shop_${node}` })),
  },
  { document: DOCUMENT },
);

/** Creates a blank machine beside an original that responds everywhere. */
async function createSpare() {
  const machine = await createMachine();
  const { host, api } = machine;
  const contacted: string[] = [];
  host.setHttp(async ({ url }) => (contacted.push(url), { ok: false, error: { code: "tls", message: "running" } }));
  host.programs.set("nft", () => "");
  host.put("/sys/fs/cgroup/system.slice/cgroup.procs", "");
  k0sOf(host).on("kubectl get persistentvolumes", '{"items":[]}');
  const rehearse = (isDry = false) => uploadAndRestoreBackup(api, BACKUP, { rehearse: true, isDry });
  return { ...machine, contacted, rehearse };
}

async function createRehearsal() {
  const spare = await createSpare();
  expect((await spare.rehearse()).status).toBe(202);
  expect([await spare.firstBoot(), readFakeBootstrapStatus(spare.of)?.error]).toEqual([0, undefined]);
  return spare;
}

test("the plan takes the volumes of every Node, and lists what is blocked and what is not", async () => {
  const { rehearse, snapshot } = await createSpare();
  const before = snapshot();
  const { answer } = await rehearse(true);
  expect(answer).toMatchObject({ hostname: "rehearsal", former: [], volumeScope: { cluster: "shop", otherNodes: [] } });
  expect(answer.volumeScope?.volumes).toHaveLength(2);
  expect(answer.volumeScope?.nodes).toEqual(expect.arrayContaining(["n1", "n2", "w1"]));
  expect(answer.rehearsal?.blocked.join()).toContain(
    "192.168.1.11, 192.168.1.12, 192.168.1.13, 192.168.1.21, 192.168.1.100",
  );
  expect(answer.rehearsal?.reachable.join()).toContain("TCP ports 80, 443, 5000");
  expect(answer.rehearsal?.untested.join()).not.toContain("Deployment shop/old");
  expect(answer.warnings).toContain("down when the backup was made: Deployment shop/old");
  expect(answer.backup.notRunning).toEqual(["Deployment shop/old"]);
  expect(answer.warnings.join()).toContain("a privileged pod");
  expect(snapshot()).toBe(before);
});

test("restores without contacting the original, replaces all its Nodes, and schedules no backup", async () => {
  const { host, contacted } = await createRehearsal();
  expect([host.text(SQLITE_DATASTORE_PATH), contacted.filter((url) => url.includes("192.168.1."))]).toEqual([
    "as in the backup",
    [],
  ]);
  expect(host.calls.join("\n")).toContain("kubectl delete node w1");
  expect(host.paths("/etc/systemd/system").filter((path) => path.includes("backup"))).toEqual([]);
});

test("k0s's unit loads the rules at every start, also after a power loss", async () => {
  const { of, host } = await createRehearsal();
  powerOnFirstBootMachine(of);
  expect(host.text(DROP_IN)).toContain(`\nExecStartPre=/usr/sbin/nft -f ${RULES}\n`);
  expect(host.text(RULES)).toContain('hook egress device "eth0"');
});

test("neither unpacks the data nor installs k0s if the rules do not load", async () => {
  const { of, host, rehearse, firstBoot } = await createSpare();
  host.programs.set("nft", () => ({ exitCode: 1, stderr: "Operation not supported" }));
  await rehearse();
  expect([await firstBoot(), host.unitTable.has("k0scontroller.service"), host.text(SQLITE_DATASTORE_PATH)]).toEqual([
    1,
    false,
    undefined,
  ]);
  expect(readFakeBootstrapStatus(of)?.error?.join()).toContain("failed to isolate the rehearsal");
});

test("an unfinished rehearsal accepts no other document and no real restore, but can be started again", async () => {
  const { of, host, api, rehearse, firstBoot } = await createSpare();
  await rehearse();
  expect((await uploadAndRestoreBackup(api, BACKUP)).json["reason"]).toBe("rehearsal");
  host.put(nodePaths().config, CONTROLLER);
  expect([await firstBoot(), readFakeBootstrapStatus(of)?.error?.[0]]).toEqual([
    1,
    expect.stringContaining("this node is a rehearsal"),
  ]);
  expect([(await rehearse()).status, await firstBoot()]).toEqual([202, 0]);
});

test("refuses everything that would end the isolation or act for the original", async () => {
  const { api, rehearse } = await createRehearsal();
  const paths = "config baseline join-token backup volume-backup volume-restore restore/overrule restore/prepare";
  for (const path of [...paths.split(" "), "upgrade/apply", "upgrade/rollback"])
    expect([path, (await api.call("POST", `/v1/${path}`, { json: {} })).json["reason"]]).toEqual([path, "rehearsal"]);
  for (const response of [await uploadAndRestoreBackup(api, BACKUP), await rehearse()])
    expect(response.json["reason"]).toBe("rehearsal");
  expect((await api.call("POST", "/v1/lifecycle/reset", { json: {} })).json["reason"]).not.toBe("rehearsal");
});

test("neither sends nor answers a fencing message, although it has the cluster's key", async () => {
  const { host, state, contacted } = await createRehearsal();
  const checker = createRestorePeerChecker({ host, state, paths: nodePaths() });
  const from = { hostname: "n2", sinceMs: 1, addresses: ["192.168.1.12"] };
  expect(await checker.answer(signPeerMessage(new Secret("key", "its key"), { from }))).toBeUndefined();
  await checker.greet(["192.168.1.12"]);
  expect(contacted.filter((url) => url.includes("greeting"))).toEqual([]);
});

test("its status says that it is a rehearsal, and does not give the original's cluster ID", async () => {
  const { host, state } = await createRehearsal();
  const json = await createTestStatusService(state, { host }).node();
  expect(json).toMatchObject({ cluster: "shop-rehearsal", rehearsal: { cluster: "shop" } });
  expect(json).not.toHaveProperty("clusterID");
});

test("its kubeconfig is named after the rehearsal's cluster", async () => {
  const { api } = await createRehearsal();
  const { json } = await api.call("GET", "/v1/kubeconfig");
  expect(json["kubeconfig"]).toMatch(/^current-context: shop-rehearsal-[0-9a-f]{8}$/m);
});

test("refuses a node in service, a real restore in progress, and a machine with an address of the original", async () => {
  const [inService, restoring, blank] = [await createMachine(SINGLE), await createMachine(), await createMachine()];
  await uploadAndRestoreBackup(restoring.api, await createDecryptedBackup({}, { document: SINGLE }));
  const atOwnAddress = await createDecryptedBackup(THREE_CONTROLLERS, { document: CONTROLLER });
  for (const [{ api, state }, backup, error] of [
    [inService, BACKUP, "needs a spare machine"],
    [restoring, BACKUP, "needs a spare machine"],
    [blank, atOwnAddress, "has the original's address 192.168.1.10"],
  ] as const) {
    expect((await uploadAndRestoreBackup(api, backup, { rehearse: true })).json["error"]).toContain(error);
    expect(readRestoreRecord(state.meta)?.rehearsal).toBeUndefined();
  }
});
