/** Image archives of the shapes that real tools write, each with the verdict for an amd64 node. */
import { gzipSync } from "node:zlib";
import { createOciLayout, dockerArchiveFiles, packArchive, type SampleDescriptor } from "./fake-images.ts";

export const CASE_IMAGE = "example.net/shop/till:1";

/** A description, the archive, and the defect's code or `usable`. */
type ArchiveCase = readonly [string, Buffer, string];

const named = (descriptor: SampleDescriptor, name = CASE_IMAGE): SampleDescriptor => ({
  ...descriptor,
  annotations: { "org.opencontainers.image.ref.name": name },
});

const layer = packArchive({ hello: "world" });
const docker = dockerArchiveFiles({ tags: [CASE_IMAGE], layer });
const { "one/layer.tar": _, ...withoutLayer } = docker;
const good = packArchive(docker);
const withManifest = (entry: object) => packArchive({ ...docker, "manifest.json": JSON.stringify([entry]) });

const DOCKER_CASES: readonly ArchiveCase[] = [
  ["docker save", good, "usable"],
  [
    "paths that begin with ./",
    packArchive(Object.fromEntries(Object.entries(docker).map(([path, file]) => [`./${path}`, file]))),
    "usable",
  ],
  [
    "a symlinked layer",
    packArchive({ ...docker, "one/layer.tar": { symlink: "../two/layer.tar" }, "two/layer.tar": layer }),
    "usable",
  ],
  ["a gzip layer", packArchive({ ...docker, "one/layer.tar": gzipSync(layer) }), "usable"],
  [
    "lower-case keys",
    withManifest({ config: "config.json", repoTags: [CASE_IMAGE], layers: ["one/layer.tar"] }),
    "usable",
  ],
  ["a 386 image", packArchive(dockerArchiveFiles({ tags: [CASE_IMAGE], layer, architecture: "386" })), "usable"],
  ["no end marker", good.subarray(0, -1024), "usable"],
  ["half an end marker", good.subarray(0, -512), "usable"],
  ["a cut in the end marker", good.subarray(0, -100), "truncated"],
  ["a cut in a file", good.subarray(0, 2000), "truncated"],
  ["a cut in a header", good.subarray(0, 1100), "truncated"],
  ["a cut between two files", good.subarray(0, 1024), "truncated"],
  ["a damaged header", Buffer.from(good).fill(1, 1024, 1030), "corrupt"],
  ["a changed layer", packArchive({ ...docker, "one/layer.tar": packArchive({ hello: "other" }) }), "corrupt"],
  ["an image saved by ID", packArchive(dockerArchiveFiles({ tags: null, layer })), "no-tag"],
  [
    "an arm64 image",
    packArchive(dockerArchiveFiles({ tags: [CASE_IMAGE], layer, architecture: "arm64" })),
    "wrong-architecture",
  ],
  ["a missing layer", packArchive(withoutLayer), "missing-layer"],
  ["a dangling symlink", packArchive({ ...docker, "two/layer.tar": { symlink: "../gone" } }), "missing-layer"],
  ["docker export", packArchive({ ".dockerenv": "", "etc/hostname": "shop" }), "not-image-archive"],
  ["the manifest of a web app", packArchive({ "manifest.json": '{"name":"shop"}' }), "not-image-archive"],
  ["an empty file", Buffer.alloc(0), "not-tar"],
  ["an error page", Buffer.from("<html>".padEnd(2000)), "not-tar"],
];

function oci(build: (layout: ReturnType<typeof createOciLayout>) => readonly SampleDescriptor[]): Buffer {
  const layout = createOciLayout();
  return layout.pack(...build(layout));
}

/** Returns a layout whose index lists all these platforms, but that has only the blobs of those in `present`. */
const multiPlatform = (listed: readonly string[], present: readonly string[]): Buffer =>
  oci((layout) => {
    const manifests = listed.map(
      (name) => (present.includes(name) ? layout : createOciLayout()).addImage(name).manifest,
    );
    return [named(layout.addIndex(...manifests))];
  });

const withBlob = (part: "layer" | "config" | "manifest", content?: string): Buffer =>
  oci(({ addImage, files, pathOf }) => {
    const image = addImage("linux/amd64");
    if (content === undefined) delete files[pathOf(image[part])];
    else files[pathOf(image[part])] = content;
    return [named(image.manifest)];
  });

const [AMD64, ARM64, ATTESTATION] = ["linux/amd64", "linux/arm64/v8", "unknown/unknown"];

const OCI_CASES: readonly ArchiveCase[] = [
  ["an OCI layout", oci(({ addImage }) => [named(addImage(AMD64).bare)]), "usable"],
  ["a k0s airgap bundle", multiPlatform([ARM64, "linux/386", AMD64, "windows/amd64"], [AMD64]), "usable"],
  ["an index with an attestation", multiPlatform([ATTESTATION, AMD64], [ATTESTATION, AMD64]), "usable"],
  ["an index without its attestation", multiPlatform([AMD64, ATTESTATION], [AMD64]), "usable"],
  [
    "docker save since Docker 25",
    oci(({ addImage, files }) => {
      files["manifest.json"] = '[{"Config":"unused","RepoTags":null,"Layers":[]}]';
      const annotations = { "io.containerd.image.name": CASE_IMAGE, "org.opencontainers.image.ref.name": "1" };
      return [{ ...addImage(AMD64).bare, annotations }];
    }),
    "usable",
  ],
  [
    "one usable image among others",
    oci(({ addImage }) => [
      addImage("linux/386").manifest,
      named(addImage(ARM64).manifest, "example.net/arm:1"),
      named(addImage(AMD64).manifest),
    ]),
    "usable",
  ],
  ["an index with only the arm64 blobs", multiPlatform([AMD64, ARM64], [ARM64]), "wrong-architecture"],
  [
    "an index without the preferred platform's blobs",
    multiPlatform([AMD64, "linux/386"], ["linux/386"]),
    "wrong-architecture",
  ],
  ["an index for amd64/v3", multiPlatform(["linux/amd64/v3"], ["linux/amd64/v3"]), "wrong-architecture"],
  ["an index for Windows", multiPlatform(["windows/amd64"], ["windows/amd64"]), "wrong-architecture"],
  ["an arm64 manifest without a platform", oci(({ addImage }) => [named(addImage(ARM64).bare)]), "wrong-architecture"],
  ["an OCI layout without names", oci(({ addImage }) => [addImage(AMD64).manifest]), "no-tag"],
  ["a tag without a repository", oci(({ addImage }) => [named(addImage(AMD64).manifest, "latest")]), "no-tag"],
  ["a name without a registry", oci(({ addImage }) => [named(addImage(AMD64).manifest, "nginx:1")]), "no-tag"],
  ["an empty OCI layout", oci(() => []), "no-tag"],
  ["a missing layer blob", withBlob("layer"), "missing-layer"],
  ["a missing configuration blob", withBlob("config"), "missing-layer"],
  ["a missing manifest blob", withBlob("manifest"), "missing-layer"],
  ["a changed layer blob", withBlob("layer", "changed"), "corrupt"],
  [
    "a Helm chart",
    oci(({ addJson }) => [
      named(addJson("manifest", { schemaVersion: 2, config: addJson("config", { name: "chart" }), layers: [] })),
    ]),
    "not-image-archive",
  ],
];

export const IMAGE_ARCHIVE_CASES = [...DOCKER_CASES, ...OCI_CASES];
