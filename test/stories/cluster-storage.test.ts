/** Tests `cctl cluster apply --add-storage` against the node's own routes and disk planner, on simulated disks. */
import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { startDiskAddition } from "../../supervisor/operations/disk-add/execute.ts";
import { previewDiskAddition } from "../../supervisor/operations/disk-add/inspect.ts";
import { readCachedInventory } from "../crash/cached-inventory.ts";
import { createSampleDataDisks, startFakeMountUnit } from "../crash/storage-fixture.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";
import { createDiskPrograms } from "../support/fake-disks/programs.ts";
import { fakeHost } from "../support/fake-host.ts";
import { SimulatedBlockLayer } from "../support/fake-disks/block-layer.ts";
import { publishDevices } from "../support/fake-disks/publish.ts";
import { createDiskAddTestNode } from "../support/disk-add-node.ts";

setDefaultTimeout(300_000);

let site: ClusterSite;
afterEach(() => site.close());

const diskOn = (serial: string, name = "media") => ({ name, device: { serial }, mountPoint: `/srv/${name}` });
const write = (document: object): void => site.write(["c1"], "", { c1: { document } });

async function createCluster() {
  site = createClusterSite();
  const { services, state, machine } = await site.boot("c1", 11);
  write({});
  expect((await site.apply("--yes --no-kubeconfig")).status).toBe(0);
  const layer = new SimulatedBlockLayer(createSampleDataDisks());
  const host = fakeHost({
    programs: createDiskPrograms(layer),
    newUnits: (name) => ({ onStart: (fake) => startFakeMountUnit(layer, name, fake) }),
  });
  publishDevices(layer, host);
  const node = { ...createDiskAddTestNode({ host, inventory: () => readCachedInventory(host, layer) }), state };
  const diskAdditions: typeof services.diskAdditions = {
    plan: (request) => previewDiskAddition(node, request),
    begin: (planned, requester) => startDiskAddition(node, planned, requester),
  };
  Object.assign(services, { diskAdditions });
  // The disks have a host of their own, but the story's node checks the files that describe them.
  const writeFile = host.files.write.bind(host.files);
  const writeBoth: typeof writeFile = async (...args) => (await machine.files.write(...args), writeFile(...args));
  Object.assign(host.files, { write: writeBoth });
  const listWritten = () => layer.disks.filter(({ writes }) => writes > 0).map(({ serial }) => serial);
  return { diskAdditions, listWritten };
}

const apply = (flags: string, answers?: string[]) => site.apply(`--no-kubeconfig ${flags}`, answers && { answers });

test("new storage needs the flag and a confirmation, and is added in one plan with the other changes", async () => {
  const { listWritten } = await createCluster();
  const registries = [{ host: "r.example.net", user: "u", password: "p" }];
  write({ disks: [diskOn("BLANK")], registries });
  const refused = await apply("--yes");
  expect([refused.status, refused.out]).toEqual([1, expect.stringMatching(/adds disks\[media\][^]* --add-storage/)]);
  expect((await apply("--add-storage --dry-run")).out).toMatch(
    /serial BLANK.*overwritten[^]*1\. add disks\[media\] to c1\n +2\. change c1\n$/,
  );
  expect((await apply("--add-storage", ["n"])).status).toBe(1);
  expect([listWritten(), site.log]).toEqual([[], ["join c1"]]);

  expect((await apply("--add-storage", ["y"])).all).toContain("c1: storage added; configuration applied");
  expect(listWritten()).toEqual(["BLANK"]);
  expect(site.documentOf("c1")).toMatchObject({ disks: [diskOn("BLANK")], registries });
  expect((await apply("--add-storage --yes")).out).toContain("no change");

  write({ disks: [{ ...diskOn("BLANK", "renamed"), wipe: true }], registries });
  expect((await apply("--add-storage --yes")).err).toContain("the plan was refused by c1");
  const mirror = {
    name: "data",
    level: 1,
    devices: [{ serial: "A" }, { serial: "B" }],
    mountPoint: "/srv/data",
    wipe: true,
  };
  write({ disks: [diskOn("BLANK")], raid: [mirror], registries });
  expect((await apply("--add-storage --yes")).all).toContain("c1: storage added\n");
});

test("no disk is written if any part of the file is refused, or if the disk plan has changed", async () => {
  const { listWritten, diskAdditions } = await createCluster();
  const vault = { ...diskOn("BLANK"), unlock: "passphrase", passphraseFrom: { file: "/etc/corium/secrets/vault" } };
  for (const [document, reason] of [
    [{ disks: [diskOn("A")] }, "wipe"],
    [{ disks: [diskOn("BLANK")], network: { podCIDR: "10.200.0.0/16" } }, "network.podCIDR"],
    [{ luks: [vault] }, "needs the secret vault"],
  ] as const) {
    write(document);
    expect(await apply("--add-storage --yes")).toMatchObject({ status: 1, out: expect.stringContaining(reason) });
  }
  write({ disks: [{ ...diskOn("BLANK"), wipe: true }] });
  const plan = diskAdditions.plan.bind(diskAdditions);
  const serials = ["BLANK", "C"];
  const findOtherDisk: typeof plan = (request) =>
    plan({ ...request, text: request.text.replace("BLANK", serials.shift() ?? "C") });
  Object.assign(diskAdditions, { plan: findOtherDisk });
  expect((await apply("--add-storage --yes")).err).toContain("failed to add storage to c1");
  expect(listWritten()).toEqual([]);
});
