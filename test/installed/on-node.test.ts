/**
 * Tests what Node.js does differently from Bun, using the package that npm installed and the story tests' in-memory
 * node.
 */
// budget: 480 s
import { afterAll, beforeAll, expect, setDefaultTimeout } from "bun:test";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runBuildTool } from "../../iso/build/run.ts";
import { SSH_UNIT } from "../../provision/parts/set-services.ts";
import { isPrerequisiteMet, nodeJsBinDirectory, testNeeding } from "../runner/needs.ts";
import { activeFakeUnit, type StoryNode, startStoryNode } from "../stories/story-node.ts";
import { createTempBundleDirectory, installFakeSlots, NEW_STORY_RELEASE } from "../stories/story-upgrades.ts";
import { PLAINTEXT_MARKER, installFakeBackups } from "../support/fake-backups.ts";
import { repositoryRoot } from "../support/guides.ts";
import { parseUiStartupOutput, openUiSession } from "../support/ui.ts";
import { type PromptReplies, NODE_PREREQUISITE, outputOfSuccessfulRun, createWorkstation } from "./workstation.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const DOCUMENT = "role: single\ncluster: {name: shop}\nnode: {name: n1}\n";

const SSH_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIIE/OCWu2F6h0e/0AVok5VKviLmcjlTt1zsfkMGkdPj3 ann";

const machine = createWorkstation();
const installed = join(machine.prefix, "lib/node_modules/corium");
const runOk = (line: string, answers?: PromptReplies): Promise<string> =>
  outputOfSuccessfulRun(machine.type(line, answers));
const test = (name: string, work: () => void | Promise<void>): void => testNeeding([NODE_PREREQUISITE], name, work);
let node: StoryNode;

beforeAll(async () => {
  node = await startStoryNode();
  if (!isPrerequisiteMet(NODE_PREREQUISITE)) return;
  runBuildTool([
    process.execPath,
    join(repositoryRoot, "cctl/packaging/package.main.ts"),
    "npm",
    "--out",
    machine.home,
  ]);
  await outputOfSuccessfulRun(machine.install("npm install -g --offline ./corium-*.tgz"));
  await runOk("cctl pki init");
  await runOk(`cctl enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name n1`);
  node.bootstrap(DOCUMENT);
});
afterAll(async () => {
  await node.close();
  machine.remove();
});

test("the package has only JavaScript and licenses, with no scripts, dependencies or build machine paths", () => {
  const files = readdirSync(installed);
  expect(files.filter((name) => !name.endsWith(".js")).toSorted()).toEqual(["LICENSES", "package.json"]);
  const read = (name: string): string => readFileSync(join(installed, name), "utf8");
  expect(
    Object.keys(JSON.parse(read("package.json")) as object).filter((key) => /scripts|dependencies/i.test(key)),
  ).toEqual([]);
  expect(files.filter((name) => read(name).includes(join(repositoryRoot, "node_modules")))).toEqual([]);
  expect(read("LICENSES")).toMatch(/== zod \S+ \(MIT\)\n\nMIT License/);
  expect(read("LICENSES")).toContain("== preact ");
});

test("refuses an older Node.js with a clear message (the version is faked)", async () => {
  writeFileSync(
    join(machine.home, "old.cjs"),
    'Object.defineProperty(process.versions, "node", { value: "26.9.0" });\n',
  );
  const result = await machine.type('node --require ./old.cjs "$(command -v cctl)" version');
  expect(result).toEqual({
    status: 1,
    shown: expect.stringMatching(/^cctl: requires Node 26\.10 or later.*\n {2}hint: .*\n$/),
  });
});

test("offline commands read from a pipe, and long output reaches a slow reader in full", async () => {
  expect(await runOk("echo 'role: single' | cctl validate -")).toContain("standard input: valid");
  expect(await runOk("cctl render <(echo 'role: single')")).toContain("k0s.yaml");
  expect(JSON.parse(await runOk("cctl schema | (sleep 1; cat)"))).toHaveProperty("$schema");
  expect(await runOk("set -o pipefail; cctl schema | head -c 1")).toBe("{");
});

test("verifies a node by its fingerprint, and reports its rejection of a foreign certificate", async () => {
  expect(await runOk("cctl status n1")).toContain("shop");
  await runOk("cctl --dir other pki init");
  const statusTrusting = (fingerprint: string) =>
    machine.type(
      `cctl --dir other trust ${node.address} --fingerprint ${fingerprint} --yes && cctl --dir other status ${node.address}`,
    );
  expect((await statusTrusting(`SHA256:${"A".repeat(43)}`)).shown).toContain(
    "presented a different certificate fingerprint than expected; no request was sent",
  );
  await runOk("rm other/config.yaml");
  const stranger = await statusTrusting(node.fingerprint);
  expect(stranger.status).toBe(4);
});

test("prints a stream as it arrives, and Ctrl-C ends a stream or a prompt", async () => {
  expect(await runOk("cctl logs n1")).toContain("k0s is up");
  expect((await machine.type("cctl events n1 --follow", [[/\n/, "\u0003"]])).status).toBe(130);
  expect((await machine.type("cctl reboot n1", [[/\[y\/N\] $/, "\u0003"]])).status).toBe(130);
});

test("the page is served from the bundle, and its calls reach the node", async () => {
  const argv = [join(nodeJsBinDirectory, "node"), join(installed, "cctl.js"), "ui", "--no-open"];
  await using ui = Bun.spawn(argv, { cwd: machine.home, env: { HOME: machine.home }, stdout: "pipe" });
  const served = parseUiStartupOutput(new TextDecoder().decode((await ui.stdout.getReader().read()).value));
  expect(await (await fetch(`${served.origin}/page.js`)).text()).toContain("Load running document");
  const session = await openUiSession(served);
  expect(await session.row("n1")).toMatchObject({ state: { word: "healthy" }, canChange: true });
  const request = {
    node: node.address,
    document: `${DOCUMENT}upgrades: {automatic: download, source: {url: https://localhost/corium}}\n`,
  };
  expect(await session.call("plan", { ...request, confirmWithin: "", ownsPatch: false })).toHaveProperty("id");
  ui.kill("SIGINT");
  expect([await ui.exited, existsSync(served.file)]).toEqual([130, false]);
});

test("downloads an encrypted backup that verifies, and fails to verify after one bit is flipped", async () => {
  const backups = installFakeBackups(node.machine, node.state);
  Object.assign(node.services, { backups: backups.ports });
  backups.members.set("kine-state-backup.db", "x".repeat(300_000));
  await runOk("cctl backup key && cctl backup n1 --file b.age --yes");
  expect(readFileSync(join(machine.home, "b.age"), "latin1")).not.toContain(PLAINTEXT_MARKER);
  expect(await runOk("cctl backup check b.age")).toMatch(/is a valid backup\n.* by n1 /);
  const bytes = readFileSync(join(machine.home, "b.age"));
  writeFileSync(join(machine.home, "changed.age"), bytes.with(-100, (bytes.at(-100) ?? 0) ^ 1));
  expect(await machine.type("cctl backup check changed.age")).toMatchObject({
    status: 1,
    shown: expect.stringContaining("was modified in the 64 KiB"),
  });
});

test("adds an SSH key and shows its fingerprint, and rotates to another CA", async () => {
  node.machine.unitTable.set(SSH_UNIT, { ...activeFakeUnit, activeState: "inactive" });
  await runOk(`cctl access ssh add n1 --key '${SSH_KEY}' --yes`);
  expect(await runOk("cctl access ssh list")).toContain("SHA256:eQAJl0BnZSKHKK54G1os1aN8h1EeAvNLDdaUGK5LUsE");
  await runOk("cctl --dir next pki init && cctl pki rotate-ca n1 --to next --yes");
  expect((await machine.type("cctl status n1")).status).toBe(4);
  await runOk("cctl --dir next pki rotate-ca n1 --to .corium --yes");
});

test("uploads a bundle, prompts and follows the upgrade", async () => {
  using bundles = createTempBundleDirectory();
  const slots = installFakeSlots(node);
  expect(await runOk(`cctl upgrade n1 ${bundles.write(NEW_STORY_RELEASE)}`, [[/\[y\/N\] $/, "y\r"]])).toContain(
    "marked good",
  );
  expect(slots.is.running).toEqual(NEW_STORY_RELEASE);
});
