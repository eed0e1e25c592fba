/** Tests how `cctl cluster apply` delivers the image bundles that the file names. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync, mkdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { listImageBundles } from "../../provision/images/store.ts";
import { K0S_IMAGES_DIR } from "../../k0s/paths.ts";
import { PENDING_IMAGES_DIRECTORY } from "../../lib/core/paths.ts";
import {
  fakeImageBundlePrograms,
  SAMPLE_K0S_IMAGES,
  sampleBundleOf,
  sampleImageBundle,
} from "../support/fake-images.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";

setDefaultTimeout(300_000);

const shop = sampleImageBundle("shop", "first");
const till = sampleImageBundle("till", "second");

let site: ClusterSite;
let directory: string;
beforeEach(async () => {
  site = createClusterSite();
  directory = mkdtempSync(join(tmpdir(), "corium-images-"));
  mkdirSync(join(directory, "images"));
  await site.boot("c1", 11);
  const { services, machine } = await site.boot("w1", 21);
  Object.assign(services, { isInstalled: true });
  for (const [name, program] of Object.entries(fakeImageBundlePrograms)) machine.programs.set(name, program);
});
afterEach(async () => {
  await site.close();
  rmSync(directory, { recursive: true });
});

/** cctl lists the directory through the fake host, and reads large files from the real disk. */
function putBundle(name: string, { content }: typeof shop): void {
  writeFileSync(join(directory, "images", name), content);
  site.operator.put(join(directory, "images", name), "");
}

function apply(bundles: readonly (typeof shop)[], flags = "--yes") {
  site.write(
    ["c1", "w1"],
    `workers: { images: ${JSON.stringify(bundles.map(({ name, sha256 }) => ({ name, sha256 })))} }`,
  );
  site.operator.put(join(directory, "cluster.yaml"), site.operator.text("cluster.yaml") ?? "");
  return site.cctl(`cluster apply -f ${directory}/cluster.yaml ${flags}`);
}

async function listBundles(place: string): Promise<readonly string[]> {
  const listed = await listImageBundles(site.node("w1").machine, place);
  return listed.ok ? listed.value.map(({ name }) => name) : [];
}

test("a new machine and one in service get their bundles, whatever the files are called", async () => {
  putBundle("Shop-1.4.tar", shop);
  const planned = await apply([shop], "--dry-run");
  expect(planned.out).toContain(`image bundle shop: ${directory}/images/Shop-1.4.tar`);
  expect(await listBundles(PENDING_IMAGES_DIRECTORY)).toEqual([]);
  expect((await apply([shop])).all).toContain("w1: image bundle shop uploaded; joined the cluster");
  expect(await listBundles(PENDING_IMAGES_DIRECTORY)).toEqual(["shop"]);

  putBundle("till.tar", till);
  const changed = await apply([shop, till]);
  expect(changed.status, changed.all).toBe(0);
  expect(await listBundles(K0S_IMAGES_DIR)).toContain("till");
});

test("the plan names the images of k0s that a new machine's bundles lack", async () => {
  const firstBoot = { isLive: false, willInstall: false, disks: [], problems: [], warnings: [] };
  Object.assign(site.node("w1").services, {
    planFirstBoot: async () => ({ ...firstBoot, k0sImages: SAMPLE_K0S_IMAGES }),
  });
  const partial = sampleBundleOf(SAMPLE_K0S_IMAGES.filter((image) => !/coredns|calico/.test(image)));
  putBundle("k0s.tar", partial);
  const planned = await apply([partial], "--dry-run");
  expect(planned.status, planned.all).toBe(0);
  expect(planned.out).toContain("in no image bundle: quay.io/k0sproject/coredns:1.14.6-k0s.0; ");
});

test("the plan is refused if a bundle is neither on its machine nor at hand", async () => {
  putBundle("shop.tar", till);
  const refused = await apply([shop]);
  expect([refused.status, site.log]).toEqual([1, []]);
  expect(refused.all).toMatch(
    new RegExp(`image bundle shop with sha256 ${shop.sha256} was not found[^]*shop.tar has sha256 ${till.sha256}`),
  );

  writeFileSync(join(directory, "elsewhere.tar"), shop.content);
  await site.cctl(`images push ${site.node("w1").address} ${directory}/elsewhere.tar --name shop`);
  expect((await apply([shop])).status).toBe(0);
});

test("the plan is refused if the disk cannot hold the bundle", async () => {
  putBundle("shop.tar", shop);
  const { services } = site.node("w1");
  const plan = services.planFirstBoot;
  const space = [{ mountPoint: "/var", maxFreeBytes: 2 * shop.content.length }];
  Object.assign(services, {
    planFirstBoot: async (...args: Parameters<typeof plan & {}>) => ({ ...(await plan?.(...args)), space }),
  });
  const refused = await apply([shop]);
  expect([refused.status, site.log]).toEqual([1, []]);
  expect(refused.all).toMatch(/not enough space in \/var on w1[^]*image bundle shop/);
});

test("the plan warns about a bundle that gives a pod no image, and the machine still accepts it", async () => {
  for (const [name, action] of [
    ["new", "join the cluster"],
    ["running", "change"],
  ] as const) {
    const crane = { ...sampleBundleOf([`${name}:i-was-a-digest`]), name };
    putBundle(`${name}.tar`, crane);
    const applied = await apply([crane]);
    expect(applied.status, applied.all).toBe(0);
    expect(applied.all).toMatch(new RegExp(`w1 .*: ${action}\n[^]*image ${name}:i-was-a-digest: crane replaced`));
  }
  expect(await listBundles(K0S_IMAGES_DIR)).toContain("running");
});

test("a bundle that was pushed under another name needs no file, and cannot be removed while the document has it", async () => {
  expect((await apply([])).status).toBe(0);
  writeFileSync(join(directory, "shop-1.4.tar"), shop.content);
  const { address } = site.node("w1");
  site.operator.put(join(directory, "shop-1.4.tar"), shop.content);
  expect((await site.cctl(`images push ${address} ${directory}/shop-1.4.tar`)).status).toBe(0);
  const { status, all } = await apply([shop]);
  expect([status, await listBundles(K0S_IMAGES_DIR)], all).toEqual([0, ["shop-1-4"]]);
  expect((await site.cctl(`images remove ${address} shop-1-4 --yes`)).err).toContain("still references");
});
