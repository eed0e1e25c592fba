/** Selects the images of k0s that a node needs, and compares them with the images in its bundles. */
import type { Document } from "../../config/document.ts";
import { getValueAtPath } from "../../config/path.ts";
import type { BundledName } from "../../lib/images/model.ts";
import { formatNameProblem, toLookupName, withoutImageTag } from "../../lib/images/names.ts";
import { buildClusterConfig } from "../cluster-config.ts";

/** A node that runs pods, and the `spec` of its cluster's k0s configuration. */
export interface ImageConsumer {
  readonly document: Document;
  readonly spec: unknown;
}

interface Component {
  /** The path in the configuration that can name another image or version. */
  readonly setting: string;
  readonly isUsed?: (node: ImageConsumer) => boolean;
}

const BALANCER = "spec.network.nodeLocalLoadBalancing";

const readSetting = ({ spec }: ImageConsumer, path: string): unknown => getValueAtPath({ spec }, path.split("."));

function readText(node: ImageConsumer, path: string): string | undefined {
  const value = readSetting(node, path);
  return typeof value === "string" && value !== "" ? value : undefined;
}

const usesCni = (name: string) => (node: ImageConsumer) => readText(node, "spec.network.provider") === name;

const usesBalancer = (type: string) => (node: ImageConsumer) =>
  readSetting(node, `${BALANCER}.enabled`) === true && (readText(node, `${BALANCER}.type`) ?? "EnvoyProxy") === type;

/** The keys are the last part of the images' names. An image that a later k0s adds counts as needed. */
const COMPONENTS: Readonly<Record<string, Component>> = {
  pause: { setting: "spec.images.pause" },
  coredns: { setting: "spec.images.coredns" },
  "metrics-server": { setting: "spec.images.metricsserver" },
  "apiserver-network-proxy-agent": {
    setting: "spec.images.konnectivity",
    isUsed: ({ document }) => document.role !== "single",
  },
  "kube-proxy": {
    setting: "spec.images.kubeproxy",
    isUsed: (node) => readSetting(node, "spec.network.kubeProxy.disabled") !== true,
  },
  // Only a flag that Corium never passes turns the push gateway on.
  "pushgateway-ttl": { setting: "spec.images.pushgateway", isUsed: () => false },
  "kube-router": { setting: "spec.images.kuberouter.cni", isUsed: usesCni("kuberouter") },
  "cni-node": { setting: "spec.images.kuberouter.cniInstaller", isUsed: usesCni("kuberouter") },
  "calico-cni": { setting: "spec.images.calico.cni", isUsed: usesCni("calico") },
  "calico-node": { setting: "spec.images.calico.node", isUsed: usesCni("calico") },
  "calico-kube-controllers": { setting: "spec.images.calico.kubecontrollers", isUsed: usesCni("calico") },
  "envoy-distroless": { setting: `${BALANCER}.envoyProxy.image`, isUsed: usesBalancer("EnvoyProxy") },
  traefik: { setting: `${BALANCER}.traefik.image`, isUsed: usesBalancer("Traefik") },
};

/** The paths in k0s's configuration that can name another image or version. */
export const K0S_IMAGE_SETTINGS: readonly string[] = Object.values(COMPONENTS).map(({ setting }) => setting);

/** The first part of a name is a registry only if it looks like a host. */
const findRegistry = (image: string): string | undefined => /^(localhost|[^/]*[.:][^/]*)\//.exec(image)?.[1];

/** Drops the tag before a digest, and the parts of a name on Docker Hub that `docker save` omits. */
const normalizeImage = (image: string): string =>
  toLookupName(image).replace(/^(index\.)?docker\.io\/(library\/)?/, "");

function moveToRepository(name: string, repository: string | undefined): string {
  if (repository === undefined || name.startsWith(repository)) return name;
  const registry = findRegistry(name);
  return registry === undefined ? `${repository}/${name}` : repository + name.slice(registry.length);
}

/** Returns the `spec` that a document renders. That of a worker is complete only in the choice of the CNI. */
export const buildClusterSpec = (document: Document): unknown => buildClusterConfig(document, {})["spec"];

/** Selects from a release's `k0sImages` those that the node can be asked to run, by the names that its cluster uses. */
export function selectK0sImages(k0sImages: readonly string[], node: ImageConsumer): readonly string[] {
  const repository = readText(node, "spec.images.repository");
  return k0sImages.flatMap((image) => {
    const name = withoutImageTag(image);
    const component = COMPONENTS[name.slice(name.lastIndexOf("/") + 1)];
    if (component === undefined) return moveToRepository(image, repository);
    if (component.isUsed?.(node) === false) return [];
    const version = readText(node, `${component.setting}.version`) ?? image.slice(name.length + 1);
    return `${moveToRepository(readText(node, `${component.setting}.image`) ?? name, repository)}:${version}`;
  });
}

export interface K0sImageComparison {
  /** The needed images that are in no bundle, except for those that the node pulls from a mirror in `registries`. */
  readonly missing: readonly string[];
  /** Says why an image is among `missing` although a bundle has its name. */
  readonly causes: readonly string[];
  /**
   * True if the node depends on its bundles for k0s's images: they hold one of them in some version, or pulls are
   * forbidden. Otherwise the bundles are for applications only.
   */
  readonly isOffline: boolean;
}

/** `bundled` is in the order of the imports, of which the last one gets a name. */
export function compareK0sImages(
  k0sImages: readonly string[],
  node: ImageConsumer,
  bundled: readonly BundledName[],
): K0sImageComparison {
  const needed = selectK0sImages(k0sImages, node);
  // A name that no pod finds does not replace one that works.
  const findable = bundled.filter(({ problem }) => problem?.code !== "no-tag");
  const byName = new Map([...bundled, ...findable].map((each) => [normalizeImage(each.name), each]));
  const presentNames = new Set([...byName.keys()].map(withoutImageTag));
  const mayPull = readText(node, "spec.images.default_pull_policy") !== "Never";
  const mirrored = (node.document.registries ?? []).flatMap(({ host, mirrors = [] }) =>
    mirrors.length > 0 ? host : [],
  );
  const isMirrored = (image: string): boolean => mayPull && mirrored.includes(findRegistry(image) ?? "docker.io");
  const missing = needed.filter((image) => {
    const found = byName.get(normalizeImage(image));
    // A node does not pull an image if it has another one under that name.
    return found === undefined || found.problem?.code === "no-tag" ? !isMirrored(image) : found.problem !== undefined;
  });
  const problems = missing.flatMap((image) => byName.get(normalizeImage(image))?.problem ?? []);
  return {
    missing,
    causes: [...new Set(problems)].map(formatNameProblem),
    isOffline: !mayPull || needed.some((image) => presentNames.has(withoutImageTag(normalizeImage(image)))),
  };
}

/** Returns the warning for a first boot whose bundles lack images of k0s, or undefined if there is no reason for one. */
export function describeMissingK0sImages(
  k0sImages: readonly string[],
  node: ImageConsumer,
  bundled: readonly BundledName[],
): string | undefined {
  const { missing, causes, isOffline } = compareK0sImages(k0sImages, node, bundled);
  const hasOwnRegistry = readText(node, "spec.images.repository") !== undefined;
  if (missing.length === 0 || (hasOwnRegistry && !isOffline)) return undefined;
  const warning = `k0s needs images that are in no image bundle: ${missing.join(", ")}; unless the node can pull them, add a bundle that has them`;
  return [warning, ...causes].join("; ");
}
