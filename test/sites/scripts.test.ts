/** Runs the scripts of docs/guides/many-sites.md with the compiled cctl, on three sites that share all their names. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { readGuideCodeBlocks } from "../support/guides.ts";
import { installTestBinary } from "../support/test-binary.ts";
import { createClusterSite } from "../stories/cluster-site.ts";
import type { StoryNode } from "../stories/story-node.ts";
import {
  type FakeSlots,
  NEW_STORY_RELEASE,
  createTempBundleDirectory,
  installFakeSlots,
} from "../stories/story-upgrades.ts";

setDefaultTimeout(180_000);

const cwd = mkdtempSync(join(tmpdir(), "corium-sites-"));
const lab = createClusterSite("1.2.3");
type Shop = StoryNode & { readonly file: string; readonly slots: FakeSlots };
let shops: readonly [Shop, Shop, Shop];

function save(path: string, text = ""): void {
  mkdirSync(dirname(join(cwd, path)), { recursive: true });
  writeFileSync(join(cwd, path), text, { mode: 0o600 });
}

async function createShop(wave: string, number: number): Promise<Shop> {
  lab.startAnotherCluster();
  const node = await lab.boot("c1", number);
  lab.write(
    ["c1"],
    `all: { cluster: { name: shop }, upgrades: { automatic: none, source: { url: "https://127.0.0.1:1" } } }`,
  );
  expect(await lab.apply("--yes --no-kubeconfig")).toMatchObject({ status: 0 });
  const file = `sites/${wave}/shop-${number}/cluster.yaml`;
  save(file, lab.operator.text("cluster.yaml"));
  return { ...node, file, slots: installFakeSlots(node) };
}

beforeAll(async () => {
  installTestBinary(join(cwd, "cctl"));
  for (const { file, text } of await readGuideCodeBlocks("docs/guides/many-sites.md")) if (file) save(file, text);
  shops = [await createShop("1-canary", 11), await createShop("2-north", 12), await createShop("2-north", 13)];
  await lab.cctl("pki issue --to /ci --name ci --role admin");
});
afterAll(async () => {
  await lab.close();
  rmSync(cwd, { recursive: true });
});

/** Each run gets a fresh copy of the store, as a CI job does. */
async function run(
  ...argv: string[]
): Promise<{ readonly status: number; readonly out: string; readonly err: string }> {
  rmSync(join(cwd, "ci"), { recursive: true, force: true });
  for (const path of lab.operator.paths("/ci/")) save(path, lab.operator.text(path));
  for (const { services } of shops) services.status.invalidate();
  const env = { PATH: `${cwd}:${process.env["PATH"]}`, CORIUM_DIR: "ci", SOAK_SECONDS: "0" };
  const child = Bun.spawn(["sh", ...argv], { cwd, env, stderr: "pipe" });
  const [status, out, err] = await Promise.all([child.exited, child.stdout.text(), child.stderr.text()]);
  return { status, out, err };
}

const edit = ({ file }: Shop, from: string, to: string): void =>
  save(file, readFileSync(join(cwd, file), "utf8").replace(from, to));

test("a canary that rolls back or fails its check stops the waves, and a later run finishes them", async () => {
  using bundles = createTempBundleDirectory();
  const bundle = bundles.write(NEW_STORY_RELEASE);
  const upgraded = () => shops.map(({ slots }) => slots.is.running.version === NEW_STORY_RELEASE.version);
  const [{ slots, machine }] = shops;
  slots.onTrial = () => "k0s did not start";
  expect(await run("waves.sh", bundle)).toMatchObject({ status: 1, err: expect.stringContaining("k0s did not start") });
  expect(upgraded()).toEqual([false, false, false]);
  slots.onTrial = (): undefined => {
    machine.put("/etc/hostname", "edited\n");
  };
  expect(await run("waves.sh", bundle, "--retry-failed")).toMatchObject({ status: 5 });
  expect(upgraded()).toEqual([true, false, false]);
  machine.put("/etc/hostname", "c1\n");
  expect(await run("waves.sh", bundle)).toMatchObject({ status: 0 });
  expect(upgraded()).toEqual([true, true, true]);
});

test("the CI job reports differences, stops applying after a failure, and passes over a site that is down", async () => {
  const applied = () => shops.map(({ state }) => state.baseline.get()?.document.text.includes("download"));
  const failure = (...failed: Shop[]) => ({
    status: 1,
    out: expect.stringContaining(`not in sync: ${failed.map(({ file }) => file).join(" ")}\n`),
  });
  const [canary] = shops;
  for (const shop of shops) edit(shop, "none", "download");
  expect(await run("sync.sh", "check")).toMatchObject(failure(...shops));
  // The first range makes the file invalid, and the second is a change that the node refuses.
  for (const range of ["nonsense", "10.200.0.0/16"]) {
    const bad = `network: { podCIDR: ${range} }, upgrades`;
    edit(canary, "upgrades", bad);
    expect(await run("sync.sh", "apply")).toMatchObject(failure(...shops));
    expect(applied()).toEqual([false, false, false]);
    edit(canary, bad, "upgrades");
  }
  await canary.disconnect();
  expect(await run("sync.sh", "apply")).toMatchObject(failure(canary));
  expect(applied()).toEqual([false, true, true]);
  await canary.reconnect();
  expect(await run("sync.sh", "apply")).toMatchObject({ status: 0 });
  expect(applied()).toEqual([true, true, true]);
});
