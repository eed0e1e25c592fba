import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { HOSTNAME_LABEL, type PersistentVolume } from "../../k0s/volumes/persistent-volumes.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { hostKilledAtCall } from "../../test/support/killed-host.ts";
import { rebindVolumes } from "./rebind.ts";

const { document } = parseDocument("role: single\nvolumes: { path: /srv/new }\n", { nowMs: 0 });
if (document === undefined) throw new Error("the test's document is invalid");
const SUCCESSOR = { document, hostname: "N2", scope: { nodes: ["n1", "n2"] } };

const createVolume = (name: string, node: string, directory: string, policy = "Delete"): PersistentVolume => ({
  metadata: { name, annotations: { "local.path.provisioner/selected-node": node } },
  spec: {
    local: { path: `${directory}/${name}_shop_db` },
    persistentVolumeReclaimPolicy: policy,
    claimRef: { namespace: "shop", name, uid: `uid of ${name}` },
    nodeAffinity: {
      required: {
        nodeSelectorTerms: [{ matchExpressions: [{ key: HOSTNAME_LABEL, operator: "In", values: [node] }] }],
      },
    },
  },
});

/** Models the API server, and a provisioner that erases a volume with the Delete policy if it or its claim is deleted. */
function createCluster() {
  const nodes = { "pvc-1": "n1", "pvc-other": "w1", "pvc-unclaimed": "n1" };
  const volumes = new Map(Object.entries(nodes).map(([name, node]) => [name, createVolume(name, node, "/srv/old")]));
  const [deleting, erased] = [new Set<string>(), new Set<string>()];
  const store = (volume: PersistentVolume): void => {
    const { name } = volume.metadata;
    volumes.set(name, volume);
    if (volume.spec.persistentVolumeReclaimPolicy === "Delete" && (deleting.has(name) || name === "pvc-unclaimed"))
      erased.add(name);
  };
  const host = fakeHost({ programs: { sync: () => "" } });
  host.programs.set("k0s", ({ argv, stdinText }) => {
    const [verb, kind, name = ""] = argv.slice(2);
    if (kind === "persistentvolumes") return JSON.stringify({ items: [...volumes.values()] });
    if (kind === "persistentvolumeclaim") return name === "pvc-unclaimed" ? "" : `uid of ${name}`;
    const volume = verb === "create" ? (JSON.parse(stdinText) as PersistentVolume) : volumes.get(name);
    if (volume === undefined || (verb === "create" && volumes.has(volume.metadata.name))) return { exitCode: 1 };
    const patch = verb === "patch" ? (JSON.parse(argv.at(-1) ?? "") as Partial<PersistentVolume>) : {};
    if (verb === "delete") deleting.add(name);
    store({ metadata: volume.metadata, spec: { ...volume.spec, ...patch.spec } });
    if (patch.metadata !== undefined && deleting.delete(name)) volumes.delete(name);
    return "";
  });
  return { host, volumes, erased, state: createInMemoryState() };
}

test("binds the predecessor's volumes to the new name and erases none, wherever it is interrupted", async () => {
  for (let at = 1, wasKilled = true; wasKilled; at += 1) {
    const { host, state, volumes, erased } = createCluster();
    const first = await rebindVolumes({ host: hostKilledAtCall(host, at), state }, SUCCESSOR).catch(String);
    wasKilled = first === "Error: killed";
    expect((await rebindVolumes({ host, state }, SUCCESSOR)).ok).toBe(true);
    expect(Object.fromEntries(volumes)).toEqual({
      "pvc-1": createVolume("pvc-1", "n2", "/srv/new"),
      "pvc-other": createVolume("pvc-other", "w1", "/srv/old"),
      "pvc-unclaimed": createVolume("pvc-unclaimed", "n2", "/srv/new", "Retain"),
    });
    expect([[...erased], state.meta.get("volume-rebind")]).toEqual([[], undefined]);
  }
});

test("fails if the volumes cannot be listed, and lists none without backup.volumes", async () => {
  const cluster = createCluster();
  cluster.host.programs.set("k0s", () => ({ exitCode: 1, stderr: "connection refused" }));
  expect((await rebindVolumes(cluster, SUCCESSOR)).ok).toBe(false);
  expect((await rebindVolumes(cluster, { ...SUCCESSOR, scope: undefined })).ok).toBe(true);
});
