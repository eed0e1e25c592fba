/** Opens the formats that were new in bd874e8a (README.md). */
import { describe, expect, onTestFinished, test } from "bun:test";
import { gunzipSync } from "node:zlib";
import { parse } from "yaml";
import { findKubeconfigLogin } from "../../cctl/cluster-apply/kubeconfig/credentials.ts";
import { readClaims } from "../../cctl/store/claims.ts";
import { readClusterRecords } from "../../cctl/store/cluster-record.ts";
import { readSeenClusters } from "../../cctl/store/seen-clusters.ts";
import { parseDocument } from "../../config/load.ts";
import { withSiteNames } from "../../k0s/access/render.ts";
import { parseBackups, sortBackups } from "../../lib/archive/order.ts";
import { verifyReleaseIndex } from "../../lib/bundle/index-signature.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { removeConsoleAddress } from "../../provision/console-address/set-address.ts";
import { readAwaitedBackup } from "../../state/awaited.ts";
import { hasK0sConsentFor } from "../../state/k0s-consent.ts";
import type { StateMetadataKey } from "../../state/meta.ts";
import { readConfirmedLink } from "../../supervisor/first-boot/node-link.ts";
import { waitForUploads } from "../../supervisor/first-boot/wait-for-uploads.ts";
import { refuseIfRehearsal } from "../../supervisor/server/rehearsal-guard.ts";
import { readNetworkTrialsRecord } from "../../supervisor/upgrade/records.ts";
import { listRepositories } from "../../supervisor/volume-backup/repositories.ts";
import { planVolumeTask } from "../../supervisor/volume-backup/run-task.ts";
import { removeLeftStages } from "../../supervisor/volume-backup/stage-cleanup.ts";
import { readCatalog } from "../../supervisor/volume-restore/catalog.ts";
import { readVolumePlacement } from "../../supervisor/volumes/placement-watch.ts";
import { fakeHost } from "../support/fake-host.ts";
import { fakeNetwork } from "../support/fake-network.ts";
import { createFakeBootstrapServices, createFirstBootMachine } from "../support/first-boot.ts";
import { decryptSampleBackup } from "../support/sample-backup.ts";
import { unwrap } from "../support/unwrap.ts";
import { listReleasedRepositoryFiles, openReleasedStore, readFixture, readJsonFixture } from "./fixtures.ts";
import { type ReleasedNode, openReleasedNode } from "./node.ts";
import { start } from "./start.ts";

const readText = (name: string): string => readFixture(`bd874e8a/${name}`).toString();

function open(name: string): ReleasedNode {
  const node = openReleasedNode(name);
  onTestFinished(node.close);
  return node;
}

describe("the store", () => {
  const operator = openReleasedStore("bd874e8a");
  const { store } = operator;
  const CLUSTER_ID = "60d2772eacffcebfc9fa541126e502f0c2577d2b85d460c2d09ef8169d10a276";

  test("has the cluster's ID in its record, and remembers which cluster each node reported", async () => {
    expect(unwrap(await readClusterRecords(operator, "shop"))).toMatchObject([{ record: { clusterId: CLUSTER_ID } }]);
    const [c1] = unwrap(await store.nodes());
    expect((await readSeenClusters(store))[c1?.fingerprint ?? ""]).toMatchObject({
      cluster: "shop",
      clusterID: CLUSTER_ID,
    });
  });

  test("knows the machine that was claimed for a plan which never ran", async () => {
    expect(unwrap(await readClaims(store))).toMatchObject([
      { address: "127.0.0.12:44691", trust: { kind: "console" } },
    ]);
  });

  test("has a kubeconfig that is still usable, and gets the cluster local", async () => {
    const stored = unwrap(await operator.files.readText(`${store.dir}/kubeconfigs/shop.kubeconfig`));
    const {
      clusters: [site],
      contexts,
      users,
    } = parse(stored);
    const authority = site.cluster["certificate-authority-data"];
    expect(findKubeconfigLogin(stored, authority, operator.clock.nowMs())).toMatchObject({ status: "usable" });
    expect(parse(withSiteNames(stored, "shop"))).toEqual({
      ...parse(stored),
      clusters: [site, { ...site, name: "local" }],
      contexts: [{ name: "Default", context: { cluster: "local", user: users[0].name } }, contexts[1]],
    });
  });
});

test("cctl gives a node's emergency key the user user again, and keeps its current context", () => {
  const issued = readText("emergency.kubeconfig");
  const { contexts, users, "current-context": current } = parse(issued);
  expect(parse(withSiteNames(issued, "other"))).toMatchObject({
    contexts: [{ name: "Default", context: { cluster: "local", user: "user" } }, contexts[1]],
    users: [users[0], { ...users[0], name: "user" }],
    "current-context": current,
  });
});

describe("the backups", () => {
  const [first = "", second = ""] = readText("backup-names.txt").split("\n");

  test("are ordered by the sequence number in a name, although the clock went back", () => {
    const sorted = sortBackups(parseBackups([{ name: first }, { name: second }]));
    expect(sorted).toMatchObject([{ hostname: "n1", at: "2027-01-04T00:00:00.000Z" }, { file: { name: first } }]);
  });

  test("list the addresses of the Nodes", async () => {
    const key = unwrap(await openReleasedStore("f788c7af").store.readKey("backupKey"))!;
    const backup = await decryptSampleBackup({ name: second, bytes: readFixture("bd874e8a/backup.tar.age") }, key);
    expect(unwrap(backup).manifest.nodeAddresses).toEqual(["192.0.2.21"]);
  });
});

test("a numbered, staged and sparse copy comes before those that f788c7af left in its repository", async () => {
  const { fake: host, state, gate } = open("f788c7af/c1");
  for (const [path, content] of listReleasedRepositoryFiles("bd874e8a")) host.put(`/var/copies/${path}`, content);
  host.programs.set("findmnt", () => JSON.stringify({ filesystems: [{ target: "/var" }] }));
  host.programs.set("restic", () => readText("volume-snapshots.txt"));
  const ports = { host, paths: { ...gate.paths, runDir: "/run/corium" }, openBucket: openS3Bucket };
  const { document } = unwrap(planVolumeTask(state));
  const [repository] = unwrap(await listRepositories(ports, document));
  expect(repository?.info).toMatchObject({ sequence: 1, clusterId: expect.stringMatching(/^475c42e3/) });

  const access = { document, cluster: "demo", passwords: { [repository!.name]: "password" } };
  const path = "/mnt/corium-test-fVf62a/volumes/pvc-1_shop_db";
  expect(unwrap(await readCatalog(ports, access, undefined, () => true)).snapshots).toMatchObject([
    { name: "shop/db", path, isStaged: true, sequence: 1, usedBytes: 2_101_248, isSparse: true },
    { id: expect.stringMatching(/^acb90bae/) },
    { id: expect.stringMatching(/^169354b6/) },
  ]);
});

describe("a node's records", () => {
  const records = readJsonFixture<Record<StateMetadataKey, string>>("bd874e8a/meta.json");

  function openWithRecords(): ReleasedNode {
    const node = open("f788c7af/c1");
    for (const [key, value] of Object.entries(records)) node.state.meta.set(key as StateMetadataKey, value);
    return node;
  }

  test("tell the first boot what the operator confirmed, and which backup to wait for", () => {
    const { state } = openWithRecords();
    const documentSha256 = sha256Of("role: single\n");
    expect(readConfirmedLink(state, documentSha256)).toBe("eth1");
    expect(hasK0sConsentFor(state.meta, documentSha256)).toBe(true);
    expect(readAwaitedBackup(state.meta)).toMatchObject({ sha256: "ab".repeat(32), clusterId: "3f2a9c1e".repeat(8) });
  });

  test("make the first boot wait for its image bundles", async () => {
    const machine = createFirstBootMachine(`role: single\nimages: [{ name: shop, sha256: ${"ab".repeat(32)} }]\n`);
    machine.state.meta.set("awaits-images", records["awaits-images"]);
    const services = createFakeBootstrapServices(machine);
    const found = await services.findDocument();
    const { document } = parseDocument(machine.host.text("/usr/share/corium/config.yaml") ?? "", { nowMs: 0 });
    if (found.kind !== "found" || document === undefined) throw new Error("the machine has no valid document");
    const emit = ({ message }: { readonly message?: string | undefined }): never => {
      throw new Error(message);
    };
    const waiting = waitForUploads({ ...services, reporter: { ...services.reporter, emit } }, { document, found });
    await expect(waiting).rejects.toThrow("waiting for the upload of these image bundles: shop");
  });

  test("name the virtual IP's interface, the failed trial boots and the place of each volume", () => {
    const { state } = openWithRecords();
    expect(state.baseline.get()?.vrrpInterface).toBe("eth0");
    const trials = readNetworkTrialsRecord(state);
    expect([trials?.release.version, trials?.count, trials?.unverified?.ground.hasDefaultRoute]).toEqual([
      "1.1.0",
      1,
      true,
    ]);
    expect(readVolumePlacement(state.meta)?.map(({ name, node, pods }) => [name, node, pods])).toEqual([
      ["shop/db", "n2", ["shop/db-0"]],
    ]);
  });

  test("lead to a stage that a killed backup has left", async () => {
    const { fake: host, state } = openWithRecords();
    host.put("/var/lib/volumes/.corium-stage/pvc-1_shop_db/rows", "1");
    const removed: string[] = [];
    host.programs.set("rm", ({ argv }) => (removed.push(argv.at(-1) ?? ""), ""));
    unwrap(await removeLeftStages({ host, state }));
    expect(removed).toEqual(["/var/lib/volumes/.corium-stage"]);
  });
});

test("a rehearsal keeps its rules and the drop-in that loads them, and still refuses to act for the original", async () => {
  const node = open("bd874e8a/rehearsal");
  const readIsolation = () =>
    ["/etc/systemd/system/k0scontroller.service.d/40-rehearsal.conf", "/var/lib/corium/state/rehearsal.nft"].map(
      (path) => node.fake.text(path),
    );
  await start(node);
  expect(readIsolation()).toEqual([
    expect.stringContaining("nft -f /var/lib/corium/state/rehearsal.nft"),
    expect.stringContaining("192.168.1.21"),
  ]);
  expect(JSON.stringify(refuseIfRehearsal(node))).toMatch(/this node is a rehearsal: .*shop/);
});

test("the address that was set at the console can be removed, with its VLAN", async () => {
  const host = fakeHost();
  const network = fakeNetwork(host);
  const files = readJsonFixture<Record<string, { content: string }>>("bd874e8a/console-address.json");
  for (const [path, { content }] of Object.entries(files)) host.put(path, content);
  network.boot();
  expect(network.addressesOf("console.7")).toEqual(["192.0.2.11/24"]);
  unwrap(await removeConsoleAddress(host, { replacesKeptLinks: false }));
  expect([host.paths().filter((path) => path in files), [...network.devices.keys()]]).toEqual([[], []]);
});

test("the release index is verified, and has the checksum of its bundle", async () => {
  const index = await verifyReleaseIndex(readText("index.json"), {
    keyring: readText("keyring.pem"),
    verifyChain: () => Promise.reject(new Error("the keyring has the signing certificate itself")),
    nowMs: Date.UTC(2027, 0, 6),
  });
  const sha256 = sha256Of(gunzipSync(readFixture("c8d50dc/bundle.raucb.gz")));
  expect(unwrap(index).releases).toMatchObject([{ file: "corium-0.1.0-amd64.raucb", sha256 }]);
});
