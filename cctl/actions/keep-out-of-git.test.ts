/** These tests run the real Git in a temporary repository, with the cluster file in its subdirectory `site`. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createRealExec } from "../../lib/host/exec.ts";
import { createRealFiles } from "../../lib/host/files.ts";
import { noPrograms } from "../../test/support/run-cctl.ts";
import { ignoreFutureKeys, ignoreKubeconfig, ignoreSecrets } from "./keep-out-of-git.ts";

const ENCRYPTED = '{"data": "ENC[AES256_GCM,data:8e68lrdn,type:str]"}';
let [root, site, printed] = ["", "", ""];
const io = { err: (text: string) => void (printed += text), env: {}, signal: new AbortController().signal };
const context = { files: createRealFiles(), exec: createRealExec(), io };

const git = async (...args: string[]): Promise<string> =>
  (await context.exec({ argv: ["git", "-C", site, ...args] })).stdout;
const listAddable = async (): Promise<readonly string[]> =>
  (await git("ls-files", "--others", "--exclude-standard")).trim().split("\n");

function put(path: string, text = "key"): void {
  mkdirSync(dirname(join(site, path)), { recursive: true });
  writeFileSync(join(site, path), text);
}

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), "corium-git-"));
  [site, printed] = [join(root, "site"), ""];
  put("cluster.yaml");
  await git("init", root);
});
afterEach(() => rmSync(root, { recursive: true }));

test.each(["shop.kubeconfig", "admin [1].conf"])("ignores %s and its former versions", async (name) => {
  expect((await ignoreKubeconfig(context, join(site, name))).ok).toBeTrue();
  for (const suffix of ["", ".old", ".old2"]) put(name + suffix);
  expect(await listAddable()).toEqual([".gitignore", "cluster.yaml"]);
});

test("refuses a tracked kubeconfig whose path is relative to the user's directory", async () => {
  put("shop.kubeconfig");
  await git("add", "shop.kubeconfig");
  const before = process.cwd();
  process.chdir(root);
  const result = await ignoreKubeconfig(context, "site/shop.kubeconfig").finally(() => process.chdir(before));
  expect(result).toMatchObject({ error: { message: expect.stringContaining("Git tracks site/shop.kubeconfig") } });
});

test("extends a .gitignore once, and keeps its content and its line ends", async () => {
  put(".gitignore", "# mine\r\nout");
  put("secrets/s3");
  for (const _ of [1, 2]) await ignoreSecrets(context, site);
  expect(readFileSync(join(site, ".gitignore"), "utf8")).toBe("# mine\r\nout\r\n/secrets/\r\n");
  expect([await listAddable(), printed.includes("warning")]).toEqual([[".gitignore", "cluster.yaml"], false]);
});

test("writes nothing if the repository already ignores the files", async () => {
  put("../.gitignore", "secrets/\n*.kubeconfig*\n");
  put("secrets/s3");
  await ignoreSecrets(context, site);
  await ignoreKubeconfig(context, join(site, "shop.kubeconfig"));
  expect([existsSync(join(site, ".gitignore")), printed]).toEqual([false, ""]);
});

test("does not replace a .gitignore that is a link", async () => {
  put("../shared", "out\n");
  symlinkSync("../shared", join(site, ".gitignore"));
  await ignoreFutureKeys(context, site);
  expect([readFileSync(join(site, ".gitignore"), "utf8"), printed]).toEqual([
    "out\n",
    expect.stringContaining("failed to add"),
  ]);
});

test("leaves secrets to SOPS, and names one that it has not encrypted", async () => {
  put(".sops.yaml", "creation_rules: [{ path_regex: secrets/ }]");
  await ignoreFutureKeys(context, site);
  put("secrets/s3", ENCRYPTED);
  put("secrets/vrrp");
  await ignoreSecrets(context, site);
  expect(await listAddable()).toContain("secrets/s3");
  expect(printed).toContain(`unencrypted secrets: ${site}/secrets/vrrp\n`);
});

test("ignores unencrypted secrets, whatever .sops.yaml says", async () => {
  put(".sops.yaml", "creation_rules: [{ path_regex: secrets/ }]");
  put("secrets/s3");
  await ignoreSecrets(context, site);
  expect(await listAddable()).not.toContain("secrets/s3");
});

test("reports the keys that Git already tracks, unless a filter encrypts them", async () => {
  for (const path of ["secrets/s3", "secrets/filtered", "shop.kubeconfig.old2"]) put(path);
  await git("add", ".");
  put(".gitattributes", "secrets/filtered filter=git-crypt\n");
  await ignoreSecrets(context, site);
  expect(printed).toContain(`unencrypted secrets: ${site}/secrets/s3\n`);
  expect(await ignoreKubeconfig(context, join(site, "shop.kubeconfig"))).toMatchObject({
    error: { hint: expect.stringContaining(`git rm --cached ${site}/shop.kubeconfig.old2`) },
  });
  await git("rm", "--cached", "shop.kubeconfig.old2");
  expect((await ignoreKubeconfig(context, join(site, "shop.kubeconfig"))).ok).toBeTrue();
});

test("says so if Git cannot be asked", async () => {
  await ignoreKubeconfig({ ...context, exec: noPrograms }, join(site, "shop.kubeconfig"));
  expect(printed).toMatch(/failed to check whether Git tracks .*: git is not installed/);
});
