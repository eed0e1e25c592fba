/** Tests that the shortest backup block gives backups that the operator can restore. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { EXAMPLE_AGE_RECIPIENTS } from "../../config/values/age-key.ts";
import { installFakeBackups } from "../support/fake-backups.ts";
import { generateBackupKeyPair } from "../support/sample-backup.ts";
import { createClusterSite } from "./cluster-site.ts";
import { activeFakeUnit } from "./story-node.ts";

setDefaultTimeout(120_000);

const NAMES = ["c1", "w1"];
const KEY_FILE = "/home/ann/.corium/backups.key";
const GUIDE_KEY = EXAMPLE_AGE_RECIPIENTS[1];
const VOLUME = "/var/lib/volumes/pvc-3c5b6a52-7d1e-4b0a-9a53-0c8a1d2e3f40_shop_db/rows";
const s3 = { endpoint: "https://s3.test", bucket: "shop", accessKeyId: "id", secretAccessKey: "key" };
const bob = await generateBackupKeyPair();

let site: ReturnType<typeof createClusterSite>;
beforeEach(() => void (site = createClusterSite()));
afterEach(() => site.close());

async function boot(names: readonly string[] = NAMES, options?: Parameters<typeof site.boot>[2]) {
  const nodes = [];
  for (const name of names) {
    const node = await site.boot(name, name === "c1" ? 11 : 20 + Number(name.slice(1)), options);
    node.machine.unitTable.set("corium-backup.timer", { ...activeFakeUnit });
    nodes.push(node);
  }
  return nodes;
}

function write(all: object, names = NAMES): void {
  site.write(names, `all: ${JSON.stringify({ cluster: { name: "shop", endpoint: "10.0.0.50" }, ...all })}`);
}

async function apply(all: object, flags = "--yes", names = NAMES): Promise<string> {
  write(all, names);
  const result = await site.apply(flags);
  expect(result.status, result.all).toBe(0);
  return result.all;
}

async function expectRefusal(all: object, text: string): Promise<void> {
  write(all);
  expect(await site.apply()).toMatchObject({ status: 1, all: expect.stringContaining(text) });
}

const createKey = async (): Promise<string> => (await site.cctl("backup key")).out.trim();
const recipientsOf = (name: string) => site.documentOf(name)?.backup?.recipients;
const readStatus = async (name: string): Promise<string> => (await site.cctl(`status ${name}`)).out;

function installBackups(): void {
  const { services, machine, state } = site.node("c1");
  const authority = machine.text("/var/lib/k0s/pki/ca.crt") ?? "";
  const backups = installFakeBackups(machine, state);
  backups.members.delete("kine-state-backup.db");
  backups.members.set("etcd-snapshot.db", "rows");
  Object.assign(services, { backups: backups.ports });
  machine.put("/var/lib/k0s/pki/ca.crt", authority);
}

test("a bucket alone covers every node's volumes with the operator's key, and a colleague keeps that key", async () => {
  await boot();
  site.operator.drop(KEY_FILE);
  const file = { volumes: {}, backup: { s3 } };
  await expectRefusal(file, "run `cctl backup key`");
  expect(site.operator.text(KEY_FILE)).toBeUndefined();
  const ann = await createKey();
  await apply(file);
  for (const name of NAMES) expect(site.documentOf(name)?.backup).toMatchObject({ recipients: [ann], volumes: {} });

  site.operator.put(KEY_FILE, bob.key.reveal(), { mode: 0o600 });
  expect(await apply(file)).toContain("no change");
  expect(await site.cctl("diff -f cluster.yaml")).toMatchObject({ status: 0 });
  await apply({ ...file, backup: { s3, enabled: false } });
  await boot(["w2"]);
  site.node("c1").k0s.on("kubectl get persistentvolumes", JSON.stringify({ items: [] }));
  await apply(file, "--yes", [...NAMES, "w2"]);
  expect([...NAMES, "w2"].map(recipientsOf)).toEqual([[ann], [ann], [ann]]);
});

test("a run with a terminal creates the key, and the operator can open the backup, which is on the node only", async () => {
  await boot();
  write({});
  await site.apply();
  installBackups();
  site.operator.drop(KEY_FILE);
  write({ backup: {} });
  expect((await site.apply("--yes", { answers: [] })).all).toContain("created your backup key");
  expect((await site.cctl("backup run -f cluster.yaml")).out).toContain("reading it back, on this node only\n");
  expect(await readStatus("c1")).toContain("on this node only");
  expect((await site.cctl("nodes")).out).toMatch(/\d+s,local/);
  expect(site.node("c1").machine.paths("/var/corium/backups/")).toHaveLength(1);
  expect(await site.cctl("backup fetch c1")).toMatchObject({ status: 0, err: "" });
});

test("a new list that the operator cannot open is refused, unless its key is kept elsewhere", async () => {
  await boot();
  const ann = await createKey();
  await apply({ backup: {} });
  await expectRefusal({ backup: { recipients: [GUIDE_KEY] } }, "only an example key from the manual");
  const forBob = { backup: { recipients: [bob.recipient] } };
  await expectRefusal(forBob, "--key-elsewhere");
  expect(recipientsOf("c1")).toEqual([ann]);
  site.operator.put("bob.key", bob.key.reveal());
  await apply(forBob, "--dry-run --key bob.key");
  await apply(forBob, "--yes --key-elsewhere");
  await apply({ backup: { ...forBob.backup, keep: 3 } });
  expect(recipientsOf("c1")).toEqual([bob.recipient]);

  await apply({ backup: { recipients: [ann, GUIDE_KEY] } });
  expect(await readStatus("c1")).toContain(`${GUIDE_KEY} in backup.recipients is an example from the manual`);
});

test.each([{ enabled: false }, { volumes: { enabled: false } }])(
  "volumes without a copy make their node degraded until the file says %j",
  async (backup) => {
    await boot();
    await expectRefusal({ volumes: {} }, "the volumes of this cluster would have no backup");
    await apply({});
    await apply({ volumes: {} });
    site.node("w1").machine.put(VOLUME, "1");
    expect(await readStatus("w1")).toMatch(/degraded[^]*the volume shop\/db has no backup/);
    await apply({ volumes: {}, backup });
    expect(await readStatus("w1")).not.toContain("degraded");
  },
);

test("enroll supplies the key for a single document, and apply and diff keep the node's list", async () => {
  const [node] = await boot(["c1"], { isClaimed: false });
  const put = (backup: object) =>
    site.operator.put("node.yaml", JSON.stringify({ role: "single", node: { name: "c1" }, backup }));
  put({});
  site.operator.drop(KEY_FILE);
  const enroll = `enroll ${node?.address} --code ${node?.code()} --fingerprint ${node?.fingerprint} --config node.yaml --yes`;
  expect(await site.cctl(enroll)).toMatchObject({ status: 1, err: expect.stringContaining("cctl backup key") });
  const ann = await createKey();
  expect(await site.cctl(enroll)).toMatchObject({ status: 0 });
  expect(recipientsOf("c1")).toEqual([ann]);

  if (node?.state.baseline.get() === undefined) node?.bootstrap(node.state.documents.latest()?.text ?? "");
  site.operator.put(KEY_FILE, (await generateBackupKeyPair()).key.reveal(), { mode: 0o600 });
  expect(await site.cctl("diff c1 -f node.yaml")).toMatchObject({ status: 0 });
  put({ keep: 3 });
  expect(await site.cctl("apply c1 -f node.yaml --yes")).toMatchObject({ status: 0 });
  expect(site.documentOf("c1")?.backup).toMatchObject({ keep: 3, recipients: [ann] });
  put({ recipients: [bob.recipient] });
  expect((await site.cctl("apply c1 -f node.yaml --yes")).err).toContain("--key-elsewhere");
  expect(await site.cctl("apply c1 -f node.yaml --yes --key-elsewhere")).toMatchObject({ status: 0 });
});
