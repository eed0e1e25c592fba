/** Tests that an operator can still unlock a node after replacing the CA or losing their computer. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { openCctlStore } from "../../cctl/store/store.ts";
import { fail } from "../../lib/core/app-error.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { runCctl } from "../support/run-cctl.ts";
import { type EncryptedNode, startEncryptedNode } from "./encrypted-node.ts";

setDefaultTimeout(120_000);

const STORE = "/home/ann/.corium";
const NOT_STORED = "the current recovery key of shop is not in";

let node: EncryptedNode;
let operator: FakeHost;
/** The path that `pki init` says to back up. */
let advisedPath: string;
let firstBackup: FakeHost;

const cctl = (line: string) => runCctl(operator, line.split(" "));
const succeed = async (line: string): Promise<string> => {
  const result = await cctl(line);
  expect(result).toMatchObject({ status: 0 });
  return result.all;
};
const listFiles = (prefix: string) => operator.paths(prefix).filter((path) => operator.node(path)?.kind === "file");

/** Returns a new computer that has only this file or directory. */
function copyToNewComputer(path: string): FakeHost {
  const host = fakeHost({ nowMs: Date.now() });
  for (const file of listFiles(STORE).filter((each) => each.startsWith(path)))
    host.put(file, operator.text(file) ?? "", { mode: 0o600 });
  return host;
}

beforeEach(async () => {
  node = await startEncryptedNode();
  operator = fakeHost({ nowMs: Date.now() });
  advisedPath = /Back up [^/]*(\/\S*\w)/.exec(await succeed("pki init"))?.[1] ?? "no advice";
  firstBackup = copyToNewComputer(advisedPath);
  await succeed(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name shop`);
  await succeed("luks recovery-system shop");
});
afterEach(() => node.close());

describe("the backup that cctl advises", () => {
  test("issues a certificate and unlocks the node on another computer", async () => {
    operator = copyToNewComputer(advisedPath);
    await succeed("pki issue");
    await node.lock();
    await succeed("luks unlock-system shop --yes");
  });

  test("gives access to a node that was added later, by following the hints", async () => {
    operator = firstBackup;
    expect((await cctl(`status ${node.address}`)).err).toContain("cctl trust");
    await succeed(`trust ${node.address} --fingerprint ${node.fingerprint} --name shop`);
    expect(await succeed("status shop")).toMatch(new RegExp(`${NOT_STORED}.*\n.*cctl luks recovery-system shop`));
    await succeed("luks recovery-system shop --yes");
    expect(await succeed("status shop")).not.toContain(NOT_STORED);
  });
});

test("a store with only the CA key keeps that key, and says how to get access back", async () => {
  const [key, certificate = ""] = ["key", "pem"].map((type) => operator.text(`${STORE}/operator-ca.${type}`));
  operator = copyToNewComputer(`${STORE}/operator-ca.key`);
  operator.put("cluster.yaml", `machines: [{ name: shop, role: single, address: "${node.address}" }]\n`);
  for (const line of ["pki init", "pki issue", "cluster apply -f cluster.yaml --dry-run"])
    expect(await cctl(line)).toMatchObject({ status: 1, err: expect.stringContaining("copy operator-ca.pem from") });
  expect(operator.text(`${STORE}/operator-ca.key`)).toBe(key);
  operator.put(`${STORE}/operator-ca.pem`, certificate);
  await succeed("pki issue");
  await succeed(`trust ${node.address} --fingerprint ${node.fingerprint}`);
  await succeed("status");
});

test("cluster apply replaces the unused key of an interrupted pki init", async () => {
  const host = fakeHost({ nowMs: Date.now() });
  const write: FakeHost["files"]["write"] = async (path, ...rest) =>
    path.endsWith(".pem") ? fail("ENOSPC", "no space left") : host.files.write(path, ...rest);
  operator = { ...host, files: { ...host.files, write } };
  expect([(await cctl("pki init")).status, listFiles(STORE)]).toEqual([
    1,
    expect.arrayContaining([`${STORE}/operator-ca.key`]),
  ]);
  operator = host;
  operator.put("cluster.yaml", `machines: [{ name: shop, role: single, address: "${node.address}" }]\n`);
  expect((await cctl("cluster apply -f cluster.yaml --dry-run")).err).toContain("created an operator CA");
  expect(listFiles(STORE)).not.toContain(`${STORE}/operator-ca.unfinished`);
});

describe("if another site has a node of the same name", () => {
  const runHint = async (output: string) => succeed(/Next: cctl (.*)/.exec(output)?.[1] ?? "no hint");
  beforeEach(async () => {
    const namesake = { address: "127.0.0.1:1", name: "shop", fingerprint: `SHA256:${"A".repeat(43)}` };
    await openCctlStore(operator.files, STORE).pin(namesake, operator.clock);
  });

  test.each(["luks unlock-system", "trust"])("cctl %s suggests a command that works", async (command) => {
    await runHint(await succeed(`${command} ${node.address}`));
  });

  test("a locked node is named by its address", async () => {
    await node.lock();
    expect(await succeed(`luks unlock-system ${node.address} --yes`)).not.toMatch(/\bshop (accepted|is|has)/);
  });
});

describe("cctl status", () => {
  test("warns on standard error once a colleague has replaced the key", async () => {
    expect((await cctl("status")).err).toBe("");
    await succeed("pki issue --role admin --to /bob");
    await succeed("luks recovery-system shop --yes --dir /bob");
    expect(await cctl("status -o json")).toMatchObject({ status: 0, err: expect.stringContaining(NOT_STORED) });
    expect((await cctl("status --dir /bob")).err).toBe("");
  });

  test("suggests a command that works if another site has a node of the same name", async () => {
    const namesake = { address: "127.0.0.1:1", name: "shop", fingerprint: `SHA256:${"A".repeat(43)}` };
    await openCctlStore(operator.files, STORE).pin(namesake, operator.clock);
    for (const path of listFiles(`${STORE}/recovery-keys/`)) operator.drop(path);
    const command = /`cctl (luks recovery-system .*)`/.exec(await succeed(`status ${node.address}`))?.[1];
    await succeed(`${command} --yes`);
  });
});

describe("cctl pki rotate-ca", () => {
  const ROTATE = "pki rotate-ca --to /new --yes";
  beforeEach(async () => {
    node.bootstrap("role: single\nnode: { name: shop }\n");
    await succeed("pki init --dir /new");
  });

  test("copies the keys and records, so that the new store unlocks the node", async () => {
    const names = ["backups.key", "clusters/any/depth.txt", "media/iso-a.key", "recovery-keys/replaced/old.key"];
    for (const name of names) operator.put(`${STORE}/${name}`, name);
    expect(await succeed(ROTATE)).toContain("copied recovery-keys, backups.key, clusters, media to /new");
    for (const name of names)
      expect([operator.text(`/new/${name}`), operator.node(`/new/${name}`)?.mode]).toEqual([name, 0o600]);
    await node.lock();
    await succeed("luks unlock-system shop --yes --dir /new");
  });

  test("keeps both of two different files", async () => {
    operator.put(`${STORE}/backups.key`, "old");
    operator.put("/new/backups.key", "new");
    const copy = /the old one is now (\S+)/.exec(await succeed(ROTATE))?.[1] ?? "";
    expect([operator.text("/new/backups.key"), operator.text(copy)]).toEqual(["new", "old"]);
    expect(await succeed(ROTATE)).not.toContain("backups.key");
  });

  test("does not bring back a key that the new store has replaced", async () => {
    await succeed(ROTATE);
    await succeed("luks recovery-system shop --yes --dir /new");
    const before = listFiles("/new/");
    await succeed(ROTATE);
    expect(listFiles("/new/")).toEqual(before);
  });

  test("switches no node if the keys cannot be copied", async () => {
    const { files } = operator;
    const list: typeof files.list = async (path) =>
      path.endsWith("recovery-keys") ? fail("EACCES", "permission denied") : files.list(path);
    operator = { ...operator, files: { ...files, list } };
    expect(await cctl(ROTATE)).toMatchObject({ status: 1, err: expect.stringContaining("failed to copy") });
    expect(node.state.claim.get()?.operatorCA).toBe(operator.text(`${STORE}/operator-ca.pem`));
  });
});
