/** Image bundles for tests: builders for both archive formats, and fake programs that copy and sync files. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createTarPadding, renderTarHeader, TAR_TYPE_FILE, TAR_TYPE_SYMLINK } from "../../lib/archive/tar.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { FakeProgram } from "./fake-host.ts";

/** The files of an archive by path. */
export type ArchiveFiles = Record<string, string | Uint8Array | { readonly symlink: string }>;

export function packArchive(files: ArchiveFiles): Buffer {
  const entries = Object.entries(files).flatMap(([name, file]) => {
    if (typeof file === "object" && "symlink" in file)
      return [renderTarHeader({ name, mode: 0o777, type: TAR_TYPE_SYMLINK, sizeBytes: 0, linkName: file.symlink }, 0)];
    const content = Buffer.from(file);
    const header = renderTarHeader({ name, mode: 0o644, type: TAR_TYPE_FILE, sizeBytes: content.length }, 0);
    return [header, content, createTarPadding(content.length)];
  });
  return Buffer.concat([...entries, Buffer.alloc(1024)]);
}

const digestOf = (content: string | Uint8Array): string => `sha256:${sha256Of(content)}`;

export interface SampleImage {
  readonly tags?: readonly string[] | null;
  readonly architecture?: string;
  readonly layer?: string | Uint8Array;
}

/** Returns the files that `docker save` wrote for one image before Docker 25. */
export function dockerArchiveFiles({ tags = ["shop:1"], architecture = "amd64", layer = "layer" }: SampleImage = {}) {
  const rootfs = { type: "layers", diff_ids: [digestOf(layer)] };
  return {
    "config.json": JSON.stringify({ architecture, os: "linux", rootfs }),
    "one/layer.tar": layer,
    "manifest.json": JSON.stringify([{ Config: "config.json", RepoTags: tags, Layers: ["one/layer.tar"] }]),
  };
}

export interface SampleDescriptor {
  readonly mediaType: string;
  readonly digest: string;
  readonly size: number;
  readonly platform?: object;
  readonly annotations?: object;
}

/** Builds an OCI layout. Each method stores blobs in `files` and returns their descriptor. */
export function createOciLayout() {
  const files: ArchiveFiles = {};
  const pathOf = ({ digest }: SampleDescriptor): string => `blobs/${digest.replace(":", "/")}`;
  function addBlob(kind: string, content: string | Uint8Array): SampleDescriptor {
    const mediaType = `application/vnd.oci.image.${kind}`;
    const descriptor = { mediaType, digest: digestOf(content), size: Buffer.byteLength(content) };
    files[pathOf(descriptor)] = content;
    return descriptor;
  }
  const addJson = (kind: string, value: object) => addBlob(`${kind}.v1+json`, JSON.stringify(value));
  return {
    files,
    pathOf,
    addBlob,
    addJson,
    addIndex: (...manifests: SampleDescriptor[]) => addJson("index", { schemaVersion: 2, manifests }),
    addImage: (platformName: string) => {
      const [os, architecture, variant] = platformName.split("/");
      const platform = { os, architecture, variant };
      const layer = addBlob("layer.v1.tar", packArchive({ platform: platformName }));
      const config = addJson("config", {
        ...platform,
        config: {},
        rootfs: { type: "layers", diff_ids: [layer.digest] },
      });
      const bare = addJson("manifest", { schemaVersion: 2, config, layers: [layer] });
      return { layer, config, bare, manifest: { ...bare, platform } };
    },
    pack: (...manifests: SampleDescriptor[]): Buffer =>
      packArchive({
        ...files,
        "index.json": JSON.stringify({ schemaVersion: 2, manifests }),
        "oci-layout": '{"imageLayoutVersion":"1.0.0"}',
      }),
  };
}

/** Returns a usable bundle. Its content is ASCII, so it can be handled as a string. */
export function sampleImageBundle(name: string, layer = `layers of ${name}`) {
  const content = packArchive(dockerArchiveFiles({ tags: [`${name}:1`], layer })).toString();
  const sha256 = sha256Of(content);
  return { name, content, sha256, path: `/var/lib/k0s/images/${name}-${sha256}.tar` };
}

/** What `k0s airgap list-images --all` of k0s 1.36.3 printed. */
export const SAMPLE_K0S_IMAGES: readonly string[] = readFileSync(
  join(import.meta.dir, "../../k0s/testdata/airgap-list-images-all.txt"),
  "utf8",
)
  .trimEnd()
  .split("\n");

/** Returns a bundle with one image for each of these names. */
export function sampleBundleOf(tags: readonly string[], architecture = "amd64") {
  const { "config.json": config, ...files } = dockerArchiveFiles({ architecture });
  const configs = tags.map((tag, at) => [`${at}.json`, JSON.stringify({ ...JSON.parse(config), author: tag })]);
  const entries = tags.map((tag, at) => ({ Config: `${at}.json`, RepoTags: [tag], Layers: ["one/layer.tar"] }));
  const content = packArchive({
    ...files,
    ...Object.fromEntries(configs),
    "manifest.json": JSON.stringify(entries),
  }).toString();
  const sha256 = sha256Of(content);
  return { name: "k0s", content, sha256, path: `/var/lib/k0s/images/k0s-${sha256}.tar` };
}

const absent = { exitCode: 1, stderr: "No such file or directory\n" };

export const fakeImageBundlePrograms = {
  cp: ({ argv }, fake) => {
    const [from = "", to = ""] = argv.slice(-2);
    const content = fake.node(from)?.content;
    if (content !== undefined) fake.put(to, content);
    return content === undefined ? absent : "";
  },
  sync: (_, fake) => (fake.sync(), ""),
} satisfies Readonly<Record<string, FakeProgram>>;
