/** Tests that the obvious commands give out only keys that can be revoked, and that those stay revoked. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { revokedSshKeysPath, syncRevokedSshKeys } from "../../apply/revoked-ssh-keys.ts";
import type { Exec } from "../../lib/core/ports.ts";
import { SSH_UNIT } from "../../provision/parts/set-services.ts";
import { SSH_KEYS_FILE } from "../../render/host-files.ts";
import { decideLateClaim } from "../../supervisor/node/identity/late-claim.ts";
import { createKubeconfigWatcher } from "../../supervisor/certificates/kubeconfig-watch.ts";
import { type FakeGrants, fakeGrantStore } from "../support/fake-grant-store.ts";
import { noPrograms } from "../support/run-cctl.ts";
import { type ClusterSite, createClusterSite, KUBECONFIG, parseStoryDocument } from "./cluster-site.ts";
import { activeFakeUnit } from "./story-node.ts";

setDefaultTimeout(180_000);

let site: ClusterSite;
let grants: FakeGrants;

beforeEach(async () => {
  site = createClusterSite();
  await site.boot("c1", 11);
  await site.boot("w1", 21);
  site.write(["c1", "w1"]);
  site.operator.put("secrets/s3", "key", { mode: 0o600 });
  expect((await site.apply()).status).toBe(0);
  grants = { records: [] };
  Object.assign(site.node("c1").services, { kubeconfigs: fakeGrantStore(grants, () => KUBECONFIG) });
});
afterEach(() => site.close());

async function run(line: string): Promise<string> {
  const { status, all } = await site.cctl(line);
  expect([status, all]).toEqual([0, all]);
  return all;
}

test("cctl kubeconfig issues a revocable key, and somebody else's needs a role", async () => {
  await run("kubeconfig c1");
  const own = grants.records[0]?.issuedBy;
  await run(`kubeconfig c1 --user ${own}`);
  expect(await site.cctl("kubeconfig c1 --user bob")).toMatchObject({ status: 2, out: "" });
  await run("kubeconfig c1 --user bob --role view");
  expect(grants.records.map(({ user, role }) => `${user} ${role}`)).toEqual([
    `${own} admin`,
    `${own} admin`,
    "bob view",
  ]);
  expect(await run("audit c1")).not.toMatch(/GET \/v1\/kubeconfig\b/);
});

test("while Kubernetes is down, cctl kubeconfig names --emergency, which works", async () => {
  grants.failing = "everything";
  const { status, out, err } = await site.cctl("kubeconfig c1");
  expect([status, out]).toEqual([1, ""]);
  expect(await run(/`cctl (kubeconfig c1 --emergency)`/.exec(err)?.[1] ?? "")).toContain("client-key-data");
});

test("cluster apply makes Git ignore its kubeconfig and the secrets", () => {
  expect(site.operator.text(".gitignore")).toBe("/secrets/\n*.kubeconfig\n*.kubeconfig.old*\n");
});

test("no key is written to a file that Git tracks", async () => {
  site.operator.put(".git/HEAD", "");
  site.operator.put("shop.kubeconfig", "committed");
  const exec: Exec = async (request) => ({
    ...(await noPrograms(request)),
    exitCode: 0,
    stdout: request.argv.includes("ls-files") && request.argv.includes("shop.kubeconfig") ? "shop.kubeconfig\0" : "",
  });
  for (const line of ["cluster apply -f cluster.yaml --yes", "kubeconfig c1 --output-file shop.kubeconfig --force"]) {
    const { status, err } = await site.cctl(line, { exec });
    expect([status, err]).toEqual([1, expect.stringContaining("git rm --cached shop.kubeconfig")]);
  }
  expect([site.operator.text("shop.kubeconfig"), grants.records]).toEqual(["committed", []]);
});

test("a revoked kubeconfig that a restore brings back is removed again, also on a new machine", async () => {
  for (const user of ["bob", "eve"]) await run(`kubeconfig c1 --user ${user} --role admin`);
  const backup = grants.records;
  await run("access kubeconfig revoke c1 --user bob --yes");
  await site.boot("c2", 12);
  for (const name of ["c1", "c2"]) {
    grants.records = backup;
    const { machine: host, state } = site.node(name);
    const store = fakeGrantStore(grants, () => KUBECONFIG);
    await createKubeconfigWatcher({ host, state, store, emit() {}, isController: () => true }).round();
    expect([name, grants.records.map(({ user }) => user)]).toEqual([name, ["eve"]]);
  }
  expect(await run("pki show")).not.toContain("bob");
});

describe("a revoked SSH key", () => {
  const [ANN = "", BOB = ""] = ["A", "B"].map((letter) => `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${letter.repeat(43)}`);
  const write = (names: readonly string[]): void =>
    site.write(
      names,
      `all: { cluster: { name: shop, endpoint: 10.0.0.50 }, access: { ssh: [${ANN} ann, ${BOB} bob] } }`,
    );
  const canLogIn = (key: string, names = ["c1", "w1"]): readonly boolean[] =>
    names.map((name) => {
      const { machine, services } = site.node(name);
      const revoked = machine.text(revokedSshKeysPath(services.paths.stateDir)) ?? "";
      return machine.text(SSH_KEYS_FILE)?.includes(key) === true && !revoked.includes(key);
    });
  const applyAsColleague = () => run("cluster apply -f cluster.yaml --yes --no-kubeconfig --dir eve");

  beforeEach(async () => {
    for (const name of ["c1", "w1"]) site.node(name).machine.unitTable.set(SSH_UNIT, { ...activeFakeUnit });
    write(["c1", "w1"]);
    await run("cluster apply -f cluster.yaml --yes");
    await run("pki issue --to eve --name eve --role admin");
    expect(canLogIn(BOB)).toEqual([true, true]);
  });

  test("stays revoked through anybody's apply, until it is added again", async () => {
    await run("access ssh revoke --key bob --yes");
    expect(await run("cluster apply -f cluster.yaml --yes")).toMatch(/bob is revoked[^]*no change/);
    await applyAsColleague();
    expect(site.node("c1").machine.text(SSH_KEYS_FILE)).not.toContain(BOB);
    expect([canLogIn(BOB), canLogIn(ANN)]).toEqual([
      [false, false],
      [true, true],
    ]);

    await site.cctl(`access ssh add w1 --key ${BOB.replace(" ", "\t")}\tbob --yes --dir eve`);
    await run("cluster apply -f cluster.yaml --yes");
    expect(canLogIn(BOB)).toEqual([false, true]);
    await run("access ssh revoke --key bob --yes");
    await applyAsColleague();
    expect(canLogIn(BOB)).toEqual([false, false]);
  });

  test("is revoked only on the nodes that the command names", async () => {
    await run("access ssh revoke w1 --key bob --yes");
    await applyAsColleague();
    expect(canLogIn(BOB)).toEqual([true, false]);
  });

  test.each(["", "c1 w1 "])("cannot log in to a machine that a colleague joins (revoke %s)", async (nodes) => {
    await site.boot("other", 31);
    await run(`access ssh revoke ${nodes}--key bob --yes`);
    const node = await site.boot("w2", 22, { isClaimed: false });
    await run(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --dir eve`);
    write(["c1", "w1", "w2"]);
    await applyAsColleague();
    // The story simulates the first boot, which does this.
    await syncRevokedSshKeys(node.services);
    expect([canLogIn(BOB, ["w2"]), canLogIn(ANN, ["w2"])]).toEqual([[false], [true]]);
    expect(await run("access ssh list w2 --dir eve")).not.toContain("bob");

    await run(`access ssh add w2 --key ${BOB.replace(" ", "\t")} --yes --dir eve`);
    expect(canLogIn(BOB, ["w1", "w2"])).toEqual([false, true]);
  });

  test("is refused by a node that was unreachable, from the next command to it", async () => {
    await site.powerOff("w1");
    expect((await site.cctl("access ssh revoke --key bob --yes")).status).toBe(3);
    await site.powerOn("w1");
    await run("operations w1");
    expect(canLogIn(BOB)).toEqual([false, false]);
  });
});

test.each([
  ["accepts one claim with its code", {}, 0],
  [
    "stays closed if its system is encrypted",
    { encryption: { devices: { state: "/dev/vda7", data: "/dev/vda8" }, unlockedBy: "tpm" } },
    1,
  ],
] as const)("a node that started unattended %s", async (_, boot, status) => {
  const node = await site.boot("s1", 41, { isClaimed: false });
  const [code, text] = [node.code(), "role: single\nnode: { name: s1 }\n"];
  const document = parseStoryDocument(text);
  if (document === undefined) throw new Error("invalid document");
  decideLateClaim(node.state, document, boot);
  node.bootstrap(text);
  const enroll = (given: string, more = "") =>
    site.cctl(`enroll ${node.address} --code ${given} --fingerprint ${node.fingerprint}${more}`);
  await enroll("0000-0000");
  expect(node.state.claim.get()).toBeUndefined();
  expect((await enroll(code)).status).toBe(status);
  const owner = node.state.claim.get();
  await run("pki init --dir other");
  expect([(await enroll(code, " --dir other")).status === 0, node.state.claim.get()]).toEqual([false, owner]);
});
