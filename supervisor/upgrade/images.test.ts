import { expect, setDefaultTimeout, test } from "bun:test";
import { stringify } from "yaml";
import workerConfig from "../../k0s/testdata/worker-config.json";
import { RELEASE_METADATA_FILE } from "../../lib/bundle/model.ts";
import { fail } from "../../lib/core/app-error.ts";
import { dockerArchiveFiles, packArchive, SAMPLE_K0S_IMAGES, sampleBundleOf } from "../../test/support/fake-images.ts";
import {
  LOCAL_UPGRADE_REQUEST,
  OLD_RELEASE,
  sampleRelease,
  TwoSlotMachine,
  type TwoSlotMachineOptions,
} from "../../test/support/two-slots.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const [PROXY, ENVOY] = ["quay.io/k0sproject/kube-proxy:v1.36.6", "quay.io/k0sproject/envoy-distroless:v1.40.0"];
const CALICO = "quay.io/k0sproject/calico-node:v3.33.0";
const k0sVersion = "v1.36.6+k0s.0";
const NEXT = sampleRelease("1.1.0", {
  k0sVersion,
  k0sImages: [
    ...SAMPLE_K0S_IMAGES.filter((image) => !/kube-proxy|envoy|calico-node/.test(image)),
    PROXY,
    ENVOY,
    CALICO,
  ],
});

function addBundle({ host }: TwoSlotMachine, images: readonly string[], architecture?: string): void {
  const { path, content } = sampleBundleOf(images, architecture);
  host.put(path, content);
}

function createNode(images: readonly string[], more = "", kind: TwoSlotMachineOptions["kind"] = "sqlite") {
  const node = new TwoSlotMachine({ kind, leastSleepMs: 60_000, editDocument: (text) => `${text}${more}\n` });
  node.host.put(RELEASE_METADATA_FILE, JSON.stringify({ ...OLD_RELEASE, k0sImages: SAMPLE_K0S_IMAGES }));
  addBundle(node, images);
  return node;
}

async function readEffects(node: TwoSlotMachine, allowMissingImages = false): Promise<string> {
  const planned = await node.service().stage({ ...LOCAL_UPGRADE_REQUEST, isDryRun: true, allowMissingImages });
  return planned.ok ? (planned.value.plan?.effects.join("\n") ?? "") : planned.error.message;
}

test("an offline node refuses a release before it writes the slot, until a bundle has the new images", async () => {
  const node = createNode(SAMPLE_K0S_IMAGES);
  const before = JSON.stringify([node.disks.slots, node.boots]);
  const refusal = { code: "missing-images", details: [PROXY], hint: expect.stringContaining(k0sVersion) };
  expect(await node.upgrade(NEXT)).toMatchObject(refusal);
  addBundle(node, [PROXY], "arm64");
  expect(await node.upgrade(NEXT)).toMatchObject(refusal);
  expect(JSON.stringify([node.disks.slots, node.boots])).toBe(before);
  addBundle(node, [PROXY]);
  expect(await node.upgrade(NEXT)).toBeUndefined();
  expect(node.running).toEqual(NEXT);
});

test("with consent, the release is staged and the plan names the images", async () => {
  const node = createNode(SAMPLE_K0S_IMAGES);
  expect(await node.stage(NEXT, { allowMissingImages: true })).toBeUndefined();
  expect(await readEffects(node, true)).toContain(`the node must pull these images: ${PROXY}`);
});

const MIRROR = "registries: [{host: quay.io, mirrors: ['https://depot.example.net']}]";
const NEVER_PULL = "k0s: {patch: {spec: {images: {default_pull_policy: Never}}}}";

test.each([
  ["has bundles for applications only", ["shop:1", "traefik:v3"], ""],
  ["has a mirror", SAMPLE_K0S_IMAGES, MIRROR],
  ["lacks only an image that the running k0s needs too", [PROXY], ""],
])("a node that %s accepts the release", async (_, images, more) => {
  expect(await createNode(images, more).stage(NEXT)).toBeUndefined();
});

test("a node that forbids pulls refuses the release despite a mirror", async () => {
  expect((await createNode(["shop:1"], `${MIRROR}\n${NEVER_PULL}`).stage(NEXT))?.details).toEqual([PROXY]);
});

test("a release that lists no images is accepted, and the plan says that nothing was compared", async () => {
  const node = createNode(SAMPLE_K0S_IMAGES);
  expect(await node.stage(sampleRelease("1.1.0", { k0sVersion }))).toBeUndefined();
  expect(await readEffects(node)).toContain("release 1.1.0 does not list them");
});

test("a bundle that cannot be read refuses the release, and a file that is no archive is ignored", async () => {
  const node = createNode([...SAMPLE_K0S_IMAGES, PROXY]);
  node.host.put("/var/lib/k0s/images/notes.txt", "text");
  expect(await node.stage(NEXT)).toBeUndefined();
  const { large } = node.host;
  const readAt = large.readAt.bind(large);
  large.readAt = async (path, ...range) => (path.endsWith(".tar") ? fail("EIO", "I/O error") : readAt(path, ...range));
  expect((await node.stage(NEXT))?.code).toBe("missing-images");
});

test.each(["quay.io", "depot.example.net/k0s"])(
  "a worker takes the balancer and %s from k0s's settings",
  async (to) => {
    const move = (text: string): string => text.replaceAll("quay.io", to);
    const node = createNode(SAMPLE_K0S_IMAGES.map(move), "network: {cni: calico}", "worker");
    expect((await node.stage(NEXT))?.details).toEqual([move(`${PROXY}, ${CALICO}`)]);
    node.host.put("/var/lib/k0s/worker-profile.yaml", move(stringify({ data: workerConfig.data }, { lineWidth: 0 })));
    expect((await node.stage(NEXT))?.details).toEqual([move(`${PROXY}, ${ENVOY}, ${CALICO}`)]);
  },
);

test("a worker with a custom CNI needs kube-proxy only if its bundles have had it", async () => {
  const others = SAMPLE_K0S_IMAGES.filter((image) => !image.includes("kube-proxy"));
  const node = createNode(others, "network: {cni: custom}", "worker");
  expect(await node.stage(NEXT)).toBeUndefined();
  addBundle(node, SAMPLE_K0S_IMAGES);
  expect((await node.stage(NEXT))?.details).toEqual([PROXY]);
});

const SAVED_WITHOUT_M = packArchive(dockerArchiveFiles({ tags: NEXT.k0sImages ?? [] })).toString();
const SHARED_IMAGE_REFUSAL = { code: "missing-images", details: [PROXY, expect.stringContaining("podman save -m")] };

test("refuses a release if the only bundle has one image under all of k0s's names", async () => {
  const node = createNode([]);
  node.host.put("/var/lib/k0s/images/podman.tar", SAVED_WITHOUT_M);
  expect(await node.upgrade(NEXT)).toMatchObject(SHARED_IMAGE_REFUSAL);
});

test("the bundle that is imported last decides whether a name gives the right image", async () => {
  const node = createNode(NEXT.k0sImages ?? []);
  node.host.put("/var/lib/k0s/images/podman.tar", SAVED_WITHOUT_M);
  expect(await node.upgrade(NEXT)).toMatchObject(SHARED_IMAGE_REFUSAL);
  const { path } = sampleBundleOf(NEXT.k0sImages ?? []);
  await node.host.files.symlink(path, path.replace("images/", "images/~500000001-"));
  expect(await node.upgrade(NEXT)).toBeUndefined();
});

test("a name with a tag and a digest does not provide the image of that tag", async () => {
  const node = createNode([...SAMPLE_K0S_IMAGES, `${PROXY}@sha256:${"1".repeat(64)}`]);
  expect(await node.upgrade(NEXT)).toMatchObject({ code: "missing-images", details: [PROXY] });
});
