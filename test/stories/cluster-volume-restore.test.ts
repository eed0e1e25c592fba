/** Tests what `cctl cluster apply` plans for a replaced machine's volumes. test/volume-restore/ has the real restic. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { HOSTNAME_LABEL } from "../../k0s/volumes/persistent-volumes.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { readVolumeRestoreRecord } from "../../state/volume-restore.ts";
import { k0sError } from "../support/fake-k0s.ts";
import { generateBackupKeyPair } from "../support/sample-backup.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";
import { type StoryNode, activeFakeUnit } from "./story-node.ts";

setDefaultTimeout(300_000);

const HEAD = `all:
  cluster: { name: shop, endpoint: 10.0.0.50 }
  volumes: {}
  backup:
    enabled: true
    recipients: [${(await generateBackupKeyPair()).recipient}]
    s3: { endpoint: "https://s3.test", bucket: shop, accessKeyId: id, secretAccessKeyFrom: { file: /etc/corium/secrets/s3 } }
    volumes: {}`;

const volumeOf = (node: string): string => `/var/lib/volumes/pvc-${node}_shop_on-${node}`;
const VOLUMES = ["c1", "c2", "w1"].map((node) => ({
  spec: {
    local: { path: volumeOf(node) },
    nodeAffinity: {
      required: {
        nodeSelectorTerms: [{ matchExpressions: [{ key: HOSTNAME_LABEL, operator: "In", values: [node] }] }],
      },
    },
  },
}));

let site: ClusterSite;
beforeEach(() => void (site = createClusterSite()));
afterEach(() => site.close());

async function boot(name: string, number: number): Promise<StoryNode> {
  const node = await site.boot(name, number);
  node.machine.unitTable.set("corium-backup.timer", { ...activeFakeUnit });
  return node;
}

async function loseMachine(lost: string, isBucketUp = true): Promise<void> {
  const names = lost === "w1" ? ["c1", "w1"] : ["c1", "c2", "c3"];
  for (const [at, name] of names.entries()) await boot(name, 11 + at);
  site.operator.put("secrets/s3", "the bucket's key");
  site.write(names, HEAD);
  const created = await site.apply();
  expect(created.status, created.all).toBe(0);
  for (const name of names) site.node(name).k0s.on("kubectl get persistentvolumes", JSON.stringify({ items: VOLUMES }));
  await site.powerOff(lost);
  const list = async () => (isBucketUp ? ok([]) : fail("refused", "connection refused"));
  Object.assign((await boot(lost, 30)).services, { repositories: { openBucket: () => ({ list }) } });
  site.write(names, HEAD);
  site.log.length = 0;
}

test.each(["w1", "c2"])("the machine that replaces %s is to restore exactly that member's volumes", async (name) => {
  await loseMachine(name);
  const { meta } = site.node(name).state;
  const planned = await site.apply(`--replace ${name} --dry-run`);
  expect(planned.all).toContain(`volume data:\n    - shop/on-${name}: NO COPY was found`);
  expect(readVolumeRestoreRecord(meta)).toBeUndefined();
  // After an interrupted run the old member may be gone, and the flag is then not required.
  const isRemoved = site.kubernetesNodes.delete(name);
  const applied = await site.apply(isRemoved ? "--yes" : `--replace ${name} --yes`);
  expect(applied.status, applied.all).toBe(0);
  expect(readVolumeRestoreRecord(meta)).toMatchObject({
    mode: "all",
    scope: { nodes: [name], volumes: [volumeOf(name)] },
  });
});

test("no member is removed while the copies or the claims cannot be listed", async () => {
  await loseMachine("w1", false);
  expect((await site.apply("--replace w1 --yes")).all).toMatch(
    /failed to read the backup destination[^]*--volume-data none/,
  );
  expect((await site.apply("--replace w1 --dry-run --volume-data none")).all).toContain("shop/on-w1: not restored");
  site.node("c1").k0s.on("kubectl get persistentvolumes", k0sError("timed out"));
  expect((await site.apply("--replace w1 --yes")).all).toContain("failed to list the PersistentVolumes");
  expect(site.log).toEqual([]);
});
