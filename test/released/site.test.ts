/** Opens what a site of each release left behind: two nodes, their cluster file, a backup, volume copies and grants (README.md). */
import { X509Certificate } from "node:crypto";
import { describe, expect, onTestFinished, test } from "bun:test";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import { readClusterRecords } from "../../cctl/store/cluster-record.ts";
import { parseGrantBinding } from "../../k0s/access/binding.ts";
import { decryptAgeStream } from "../../lib/archive/age.ts";
import { collectStream, streamFromChunks } from "../../lib/archive/stream.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { parseOperatorCa } from "../../lib/pki/authority.ts";
import { verifyClientCertificate } from "../../lib/pki/verify.ts";
import { readOwnCatalog } from "../../supervisor/volume-restore/one-volume.ts";
import { readRepositoryIdentity } from "../../supervisor/volume-backup/records.ts";
import { planVolumeTask } from "../../supervisor/volume-backup/run-task.ts";
import { runCctl } from "../support/run-cctl.ts";
import { decryptSampleBackup } from "../support/sample-backup.ts";
import { unwrap } from "../support/unwrap.ts";
import { listReleasedRepositoryFiles, openReleasedStore, readFixture, readJsonFixture } from "./fixtures.ts";
import { type ReleasedNode, openReleasedNode } from "./node.ts";
import { readConfigStatus, start } from "./start.ts";

const RELEASED_CLUSTER_ID = "6b97fec81d0eb3f9c31e81241e68bf74557238a0d4f2b6a1ebbf0c70cfe64d7c";

async function openSite(directory: string) {
  const operator = openReleasedStore(directory);
  const open = (name: string): ReleasedNode => {
    const node = openReleasedNode(`${directory}/${name}`);
    onTestFinished(node.close);
    return node;
  };
  const backupKey = unwrap(await operator.store.readKey("backupKey"))!;
  const certificate = new X509Certificate(unwrap(await operator.store.readText("certificate")) ?? "");
  return { directory, operator, open, backupKey, certificate };
}

const sites = {
  "0.2.0": await openSite("f788c7af"),
  "0.2.1": await openSite("bd874e8a/site"),
  "0.2.2": await openSite("cb540977/site"),
};

const readDocument = ({ fake }: ReleasedNode): string => fake.text("/etc/corium/config.yaml") ?? "";

describe.each(Object.entries(sites))("a site of %s", (_, { directory, operator, open, backupKey, certificate }) => {
  test.each(["c1", "w1"])("%s starts in sync, and its own document changes nothing", async (name) => {
    const node = open(name);
    const readFiles = () => node.fake.paths("/etc").map((path) => [path, node.fake.text(path)]);
    // The upgrade only gives the API server its key, with which it still writes plain text, and turns Autopilot off.
    const argument =
      '    extraArgs:\n      encryption-provider-config: "/var/lib/k0s/pki/corium-encryption-off.json"\n';
    const expected = readFiles().map(([path, text]) => [
      path,
      text?.includes(argument) === true
        ? text
        : text?.replace(/^(?= {4}sans:$)/m, argument).replace("=update-prober", "=autopilot,update-prober"),
    ]);
    await start(node);
    expect(readFiles()).toEqual(expected);
    for (const unit of node.fake.unitTable.keys()) await node.fake.systemd.start(unit);
    expect(await readConfigStatus(node)).toEqual({ state: "in-sync", reasons: [] });
    const request = { requester: { kind: "local" }, acknowledgesPatch: false, isDryRun: false } as const;
    expect(await handleApplyRequest(node.gate, { ...request, text: readDocument(node) })).toMatchObject({
      answer: { status: "unchanged" },
    });
  });

  test.each(["c1", "w1"])("%s accepts the certificate in the store", (name) => {
    const authority = unwrap(parseOperatorCa(open(name).state.claim.get()?.operatorCA ?? ""));
    expect(unwrap(verifyClientCertificate(certificate.raw, authority))).toMatchObject({ role: "admin" });
  });

  test("the cluster record has the VRRP password that the controller uses", async () => {
    const vrrpPassword = open("c1").fake.text("/etc/corium/secrets/vrrp");
    expect(unwrap(await readClusterRecords(operator, "demo"))).toMatchObject([
      { record: { vrrpPassword, founder: "c1", machines: { c1: { wasInService: true }, w1: { hasJoin: true } } } },
    ]);
  });

  test("the cluster file renders the documents that the nodes run", async () => {
    expect(await runCctl(operator, ["cluster", "render", "-f", "cluster.yaml", "--out", "/out"])).toMatchObject({
      status: 0,
    });
    for (const name of ["c1", "w1"]) {
      const rendered = unwrap(await operator.files.readText(`/out/${name}.yaml`));
      // This command does not ask the nodes what they have inherited, so it adds the firewall of a new cluster.
      const firewall = { members: ["10.0.2.11", "10.0.2.21"] };
      expect(Bun.YAML.parse(rendered)).toEqual({ firewall, ...(Bun.YAML.parse(readDocument(open(name))) as object) });
    }
  });

  test("the store's key opens the backup, which has the controller's document and secrets", async () => {
    const file = { name: "backup.tar.age", bytes: readFixture(`${directory}/backup.tar.age`) };
    const backup = unwrap(await decryptSampleBackup(file, backupKey));
    expect(backup).toMatchObject({ manifest: { hostname: "c1" }, document: readDocument(open("c1")) });
    expect(backup.files.map(({ path }) => path)).toContain("/etc/corium/secrets/vrrp");
  });
});

describe.each([sites["0.2.0"], sites["0.2.1"]])("the site in $directory", ({ open }) => {
  test("the upgrade lets the existing StorageClass accept a larger claim", async () => {
    const node = open("c1");
    const readStack = () => node.fake.text("/var/lib/k0s/manifests/corium_volumes/local-path-provisioner.yaml");
    expect(readStack()).not.toContain("allowVolumeExpansion");
    await start(node);
    expect(readStack()).toContain("allowVolumeExpansion: true");
  });
});

describe("the grants and volume copies of 0.2.0", () => {
  const { open, backupKey, certificate } = sites["0.2.0"];

  test("each kubeconfig grant names its user, and the operator whose revocation ends it", () => {
    const { items } = readJsonFixture<{ items: readonly unknown[] }>("f788c7af/grants.json");
    const certificates = [{ serial: certificate.serialNumber.toLowerCase() }];
    expect(items.map(parseGrantBinding)).toMatchObject([
      { id: "3e6a1b4400d58493", user: "tester", role: "admin", certificates },
      { id: "b459b53fe45e7f2a", user: "bob", role: "view", expiresAt: "2028-01-04T01:41:31.000Z", certificates },
    ]);
  });

  test("the store's key decrypts the volume repository's password, and the controller lists the copies newest first", async () => {
    const { fake: host, state, gate } = open("c1");
    for (const [path, content] of listReleasedRepositoryFiles()) host.put(`/var/copies/${path}`, content);
    host.programs.set("findmnt", () => JSON.stringify({ filesystems: [{ target: "/var" }] }));
    host.programs.set("restic", () => readFixture("f788c7af/volume-snapshots.txt").toString());
    const ports = { host, state, paths: { ...gate.paths, runDir: "/run/corium" }, openBucket: openS3Bucket };
    const { document } = unwrap(planVolumeTask(state));
    const readCatalog = async (passwords: Record<string, string>) =>
      unwrap(await readOwnCatalog(ports, document, { passwords, clusterId: RELEASED_CLUSTER_ID }));

    const { locked } = await readCatalog({});
    const chunks = streamFromChunks(Buffer.from(locked[0]?.encryptedPassword ?? "", "base64"));
    const password = String(await collectStream(decryptAgeStream(chunks, backupKey)));
    expect(readRepositoryIdentity(state)).toMatchObject({ name: locked[0]?.id, password });
    expect(await readCatalog({ [locked[0]!.id]: password })).toMatchObject({
      snapshots: [{ id: expect.stringMatching(/^acb90bae/) }, { id: expect.stringMatching(/^169354b6/) }],
      unreadable: [],
    });
  });
});
