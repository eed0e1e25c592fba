import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { SAMPLE_K0S_IMAGES } from "../../test/support/fake-images.ts";
import { buildClusterSpec, describeMissingK0sImages, type ImageConsumer, selectK0sImages } from "./select.ts";

function nodeOf(text: string): ImageConsumer {
  const { document, findings } = parseDocument(text, { nowMs: 0 });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return { document, spec: buildClusterSpec(document) };
}

const single = (spec: object): ImageConsumer => nodeOf(`role: single\nk0s: {patch: {spec: ${JSON.stringify(spec)}}}`);
const named = (...names: string[]) => names.map((name) => ({ name }));
const BASE = "pause kube-proxy coredns metrics-server";
const HA = "cluster: {endpoint: 192.0.2.9}\nha: {enabled: true, virtualIP: 192.0.2.9/24, authPass: k3Jx9qLm}";

test.each([
  ["role: single", `${BASE} cni-node kube-router`],
  ["role: single\nnetwork: {cni: calico}", `${BASE} calico-cni calico-kube-controllers calico-node`],
  [
    "role: single\nk0s: {patch: {spec: {network: {provider: custom, kubeProxy: {disabled: true}}}}}",
    "pause coredns metrics-server",
  ],
  [`role: controller+worker\n${HA}`, `${BASE} cni-node kube-router apiserver-network-proxy-agent envoy-distroless`],
  [
    `role: controller+worker\n${HA}\nk0s: {patch: {spec: {network: {nodeLocalLoadBalancing: {type: Traefik}}}}}`,
    `${BASE} cni-node kube-router apiserver-network-proxy-agent traefik`,
  ],
])("selects the images for %j", (text, expected) => {
  const names = selectK0sImages(SAMPLE_K0S_IMAGES, nodeOf(text)).map((image) => /([^/]+):/.exec(image)?.[1] ?? "");
  expect(names.toSorted()).toEqual(expected.split(" ").toSorted());
});

test("applies the patch's repository, images and versions, and keeps an image that it does not know", () => {
  const images = { repository: "depot:5000/k0s", coredns: { image: "own/dns", version: "2" }, pause: { version: "9" } };
  const listed = ["pause:1", "coredns:1", "later:1"].map((name) => `quay.io/k0sproject/${name}`);
  expect(selectK0sImages(listed, single({ images }))).toEqual([
    "depot:5000/k0s/k0sproject/pause:9",
    "depot:5000/k0s/own/dns:2",
    "depot:5000/k0s/k0sproject/later:1",
  ]);
});

test("finds an image of Docker Hub under the short name that docker save gives it", () => {
  const node = single({ images: { coredns: { image: "docker.io/coredns/coredns", version: "2" } } });
  expect(describeMissingK0sImages(SAMPLE_K0S_IMAGES, node, named(...SAMPLE_K0S_IMAGES))).toContain("coredns/coredns:2");
  expect(
    describeMissingK0sImages(SAMPLE_K0S_IMAGES, node, named(...SAMPLE_K0S_IMAGES, "coredns/coredns:2")),
  ).toBeUndefined();
});

test.each([
  ["no registry of its own", "", true],
  ["a mirror", "registries: [{host: quay.io, mirrors: ['https://depot.example.net']}]", false],
  ["a registry of its own", "k0s: {patch: {spec: {images: {repository: depot.example.net}}}}", false],
])("with bundles for applications only, warns only if the site names no other source: %s", (_, text, isWarned) => {
  const warning = describeMissingK0sImages(SAMPLE_K0S_IMAGES, nodeOf(`role: single\n${text}`), named("shop:1"));
  expect(warning !== undefined).toBe(isWarned);
});

test("an image that the patch pins by digest is found only under that digest", () => {
  const [name, digest] = ["quay.io/k0sproject/coredns", `sha256:${"1".repeat(64)}`];
  const node = single({ images: { coredns: { version: `2@${digest}` } } });
  const check = (added: string) =>
    describeMissingK0sImages(SAMPLE_K0S_IMAGES, node, named(...SAMPLE_K0S_IMAGES, added));
  expect(check(`${name}:2`)).toContain(`${name}:2@${digest}`);
  expect(check(`${name}@${digest}`)).toBeUndefined();
});
