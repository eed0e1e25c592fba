/** What Node does in another way than Bun, with the package that npm installed. The node is that of the stories. */
// budget: 480 s
import { afterAll, beforeAll, expect, setDefaultTimeout } from "bun:test";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { run } from "../../iso/build/run.ts";
import { SSH_UNIT } from "../../provision/parts/set-services.ts";
import { isMet, nodeFolder, testNeeding } from "../runner/needs.ts";
import { activeUnit, type StoryNode, startStoryNode } from "../stories/story-node.ts";
import { bundleFolder, fakeSlots, NEW } from "../stories/story-upgrades.ts";
import { CLEAR, fitBackups } from "../support/fake-backups.ts";
import { root } from "../support/guides.ts";
import { servedBy, sessionOf } from "../support/ui.ts";
import { type Answers, NODE_22, succeeded, workstation } from "./workstation.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

const DOCUMENT = "role: single\ncluster: {name: shop}\nnode: {name: n1}\n";

const SSH_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIIE/OCWu2F6h0e/0AVok5VKviLmcjlTt1zsfkMGkdPj3 ann";

const machine = workstation();
const installed = join(machine.prefix, "lib/node_modules/corium");
const type = (line: string, answers?: Answers): Promise<string> => succeeded(machine.type(line, answers));
const test = (name: string, work: () => void | Promise<void>): void => testNeeding([NODE_22], name, work);
let node: StoryNode;

beforeAll(async () => {
  node = await startStoryNode();
  if (!isMet(NODE_22)) return;
  run([process.execPath, join(root, "cctl/packaging/package.main.ts"), "npm", "--out", machine.home]);
  await succeeded(machine.install("npm install -g --offline ./corium-*.tgz"));
  await type("cctl pki init");
  await type(`cctl enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name n1`);
  node.bootstrap(DOCUMENT);
});
afterAll(async () => {
  await node.close();
  machine.remove();
});

test("the package is JavaScript and licences: no script, no dependency, no path of the machine that built it", () => {
  const files = readdirSync(installed);
  expect(files.filter((name) => !name.endsWith(".js")).toSorted()).toEqual(["LICENSES", "package.json"]);
  const read = (name: string): string => readFileSync(join(installed, name), "utf8");
  expect(
    Object.keys(JSON.parse(read("package.json")) as object).filter((key) => /scripts|dependencies/i.test(key)),
  ).toEqual([]);
  expect(files.filter((name) => read(name).includes(join(root, "node_modules")))).toEqual([]);
  expect(read("LICENSES")).toMatch(/== zod \S+ \(MIT\)\n\nMIT License/);
  expect(read("LICENSES")).toContain("== preact ");
});

test("an older Node is told so; here Node 22 stands in for it, under another number", async () => {
  writeFileSync(
    join(machine.home, "old.cjs"),
    'Object.defineProperty(process.versions, "node", { value: "20.19.0" });\n',
  );
  const ran = await machine.type('node --require ./old.cjs "$(command -v cctl)" version');
  expect(ran).toEqual({ status: 1, shown: expect.stringMatching(/^cctl: needs Node 22 or later.*\n {2}hint: .*\n$/) });
});

test("the offline commands read a pipe, and a long answer reaches a slow reader whole", async () => {
  expect(await type("echo 'role: single' | cctl validate -")).toContain("standard input: valid");
  expect(await type("cctl render <(echo 'role: single')")).toContain("k0s.yaml");
  expect(JSON.parse(await type("cctl schema | (sleep 1; cat)"))).toHaveProperty("$schema");
  expect(await type("set -o pipefail; cctl schema | head -c 1")).toBe("{");
});

test("a node is known by its fingerprint, and its refusal of a stranger is understood", async () => {
  expect(await type("cctl status n1")).toContain("shop");
  await type("cctl --dir other pki init");
  const statusTrusting = (fingerprint: string) =>
    machine.type(
      `cctl --dir other trust ${node.address} --fingerprint ${fingerprint} --yes && cctl --dir other status ${node.address}`,
    );
  expect((await statusTrusting(`SHA256:${"A".repeat(43)}`)).shown).toContain("another fingerprint; nothing was sent");
  await type("rm other/config.yaml");
  const stranger = await statusTrusting(node.fingerprint);
  expect(stranger.status).toBe(4);
});

test("a stream is shown as it comes, and Ctrl-C ends it, as it ends a question", async () => {
  expect(await type("cctl logs n1")).toContain("k0s is up");
  expect((await machine.type("cctl events n1 --follow", [[/\n/, "\u0003"]])).status).toBe(130);
  expect((await machine.type("cctl reboot n1", [[/\[y\/N\] $/, "\u0003"]])).status).toBe(130);
});

test("the page is served from the bundle, and its calls reach the node", async () => {
  const argv = [join(nodeFolder, "node"), join(installed, "cctl.js"), "ui", "--no-open"];
  await using ui = Bun.spawn(argv, { cwd: machine.home, env: { HOME: machine.home }, stdout: "pipe" });
  const served = servedBy(new TextDecoder().decode((await ui.stdout.getReader().read()).value));
  expect(await (await fetch(`${served.origin}/page.js`)).text()).toContain("Load what it runs");
  const session = await sessionOf(served);
  expect(await session.row("n1")).toMatchObject({ state: { word: "healthy" }, canChange: true });
  const asks = { node: node.address, document: `${DOCUMENT}upgrades: {automatic: download}\n` };
  expect(await session.call("plan", { ...asks, confirmWithin: "", ownsPatch: false })).toHaveProperty("id");
  ui.kill("SIGINT");
  expect([await ui.exited, existsSync(served.file)]).toEqual([130, false]);
});

test("a backup comes home encrypted, and opens unless a bit of it was changed", async () => {
  const backups = fitBackups(node.machine, node.state);
  Object.assign(node.services, { backups: backups.ports });
  backups.members.set("kine-state-backup.db", "x".repeat(300_000));
  await type("cctl backup n1 --file b.age --yes");
  expect(readFileSync(join(machine.home, "b.age"), "latin1")).not.toContain(CLEAR);
  expect(await type("cctl backup check b.age")).toMatch(/is good\n.* by n1 /);
  const bytes = readFileSync(join(machine.home, "b.age"));
  writeFileSync(join(machine.home, "changed.age"), bytes.with(-100, (bytes.at(-100) ?? 0) ^ 1));
  expect(await machine.type("cctl backup check changed.age")).toMatchObject({
    status: 1,
    shown: expect.stringContaining("was changed in the 64 KiB"),
  });
});

test("an SSH key is read and its fingerprint made, and another CA proves itself", async () => {
  node.machine.unitTable.set(SSH_UNIT, { ...activeUnit, activeState: "inactive" });
  await type(`cctl access ssh add n1 --key '${SSH_KEY}' --yes`);
  expect(await type("cctl access ssh list")).toContain("SHA256:eQAJl0BnZSKHKK54G1os1aN8h1EeAvNLDdaUGK5LUsE");
  await type("cctl --dir next pki init && cctl ca rotate n1 --to next --yes");
  expect((await machine.type("cctl status n1")).status).toBe(4);
  await type("cctl --dir next ca rotate n1 --to .corium --yes");
});

test("a bundle is uploaded, agreed to and followed", async () => {
  using bundles = bundleFolder();
  const slots = fakeSlots(node);
  expect(await type(`cctl upgrade n1 ${bundles.write(NEW)}`, [[/\[y\/N\] $/, "y\r"]])).toContain("marked good");
  expect(slots.is.running).toEqual(NEW);
});
