// budget: 300 s
/** Tests `k0s backup` and `k0s restore` on their own, including the damage that they have been seen to cause. */
import { afterEach, expect } from "bun:test";
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";
import { type SimulatedController, createControllerPool } from "./controllers.ts";
import type { K0sUnderTest } from "./program.ts";

const NEEDS = ["the stand-in"];
const controllers = createControllerPool(21);
afterEach(() => controllers.dispose());

const ARCHIVE = "/var/lib/saved.tar.gz";

async function backUp(k0s: K0sUnderTest): Promise<Buffer> {
  const directory = k0s.host("/var/lib/backups");
  mkdirSync(directory, { recursive: true });
  expect((await k0s.run(["backup", "--save-path", "/var/lib/backups"])).exitCode).toBe(0);
  const [name = ""] = readdirSync(directory);
  expect(name).toMatch(/^k0s_backup_[\d-]{10}T\d\d_\d\d_\d\d_000Z\.tar\.gz$/);
  expect(statSync(`${directory}/${name}`).mode & 0o777).toBe(0o644);
  return readFileSync(`${directory}/${name}`);
}

function restore(k0s: K0sUnderTest, archive: Buffer): ReturnType<K0sUnderTest["run"]> {
  k0s.write(ARCHIVE, "");
  writeFileSync(k0s.host(ARCHIVE), archive);
  return k0s.run(["restore", ARCHIVE, "--config-out", "/var/lib/restored.yaml"]);
}

async function addNamespace(controller: SimulatedController, name: string): Promise<void> {
  const { k0s } = controller;
  k0s.write("/var/lib/object.yaml", JSON.stringify({ apiVersion: "v1", kind: "Namespace", metadata: { name } }));
  expect((await controller.kubectl("apply", "-f", k0s.host("/var/lib/object.yaml"))).stderr).toBe("");
}

const hasNamespace = async (controller: SimulatedController, name: string): Promise<boolean> =>
  (await controller.kubectl("get", "namespace", name)).exitCode === 0;

testNeeding(
  NEEDS,
  "a backup includes the image bundles, and a refused restore leaves the keys in the temporary directory",
  async () => {
    const a = await controllers.open(1);
    expect((await a.k0s.run(["backup"])).stderr).toBe("Error: the save-path directory () does not exist\n");
    expect((await a.k0s.run(["backup", "--save-path", "-"])).stderr).toStartWith("Error: unable to detect cluster");
    const running = await a.start();
    a.k0s.write("/var/lib/k0s/images/bundle.tar", "layers");
    const archive = await backUp(a.k0s);
    const listed = Bun.spawnSync(["tar", "-tz"], { stdin: archive }).stdout.toString().split("\n");
    expect(listed).toContainValues(["etcd-snapshot.db", "k0s.yaml", "pki/ca.key", "images/bundle.tar"]);

    expect((await restore(a.k0s, archive)).stderr).toContain("k0s must be down during the restore operation");
    await running.stop();
    expect((await restore(a.k0s, archive)).stderr).toBe(
      'Error: failed to restore on step `etcd`: data-dir "/var/lib/k0s/etcd" not empty or could not be read\n',
    );
    const [left] = readdirSync(a.k0s.host("/tmp"));
    expect(readdirSync(a.k0s.host(`/tmp/${left}/pki`))).toContain("ca.key");
    expect((await restore(a.k0s, archive.subarray(0, archive.length / 2))).stderr).toEndWith("unexpected EOF\n");
  },
  90_000,
);

testNeeding(
  NEEDS,
  "after a restore at another address, etcd keeps the old address, joins fail, and the stale controllers re-form the old cluster",
  async () => {
    const [a, b, c, d, e] = await Promise.all([1, 2, 3, 4, 5].map((index) => controllers.open(index)));
    if (!a || !b || !c || !d || !e) throw new Error("five were opened");
    const former = [await a.start(), await b.start(await a.token()), await c.start(await a.token())];
    await addNamespace(a, "early");
    const archive = await backUp(a.k0s);
    await addNamespace(a, "late");
    for (const each of former) await each.stop();

    expect((await restore(d.k0s, archive)).exitCode).toBe(0);
    await d.start();
    expect([await hasNamespace(d, "early"), await hasNamespace(d, "late")]).toEqual([true, false]);
    expect((await d.k0s.run(["etcd", "member-list"])).stdout).toBe(`{"members":{"c1":"https://${a.address}:2380"}}\n`);
    const joining = e.begin(await d.token());
    expect(await joining.exited).toBe(1);
    expect(await joining.log()).toContain("error validating peerURLs");

    await Promise.all([b.start(), c.start()]);
    await until("the old cluster is back", () => hasNamespace(b, "late"));
  },
  180_000,
);

testNeeding(
  NEEDS,
  "restoring SQLite over its old log corrupts the database but exits with 0",
  async () => {
    const a = await controllers.open(1);
    const api = { address: a.address, onlyBindToAddress: true };
    a.k0s.write("/etc/k0s/k0s.yaml", JSON.stringify({ spec: { api, storage: { type: "kine" } } }));
    const running = await a.start();
    await addNamespace(a, "early");
    const archive = await backUp(a.k0s);
    await addNamespace(a, "late");
    await running.stop();

    expect((await restore(a.k0s, archive)).exitCode).toBe(0);
    const corrupted = a.begin();
    await until("kine complains", async () => (await corrupted.log()).includes("database disk image is malformed"));
    await corrupted.stop();

    rmSync(a.k0s.host("/var/lib/k0s/db"), { recursive: true });
    expect((await restore(a.k0s, archive)).exitCode).toBe(0);
    await a.start();
    expect([await hasNamespace(a, "early"), await hasNamespace(a, "late")]).toEqual([true, false]);
  },
  90_000,
);
