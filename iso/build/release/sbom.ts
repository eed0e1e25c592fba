/** Renders the software bill of materials of an image, in CycloneDX 1.6 format. */
import { DEBIAN_SUITE } from "../../packages.ts";

export interface SbomInput {
  readonly version: string;
  readonly architecture: string;
  readonly epochSeconds: number;
  readonly rootImageSha256: string;
  /** Lines of `name version sha256`, as in iso/packages.lock. */
  readonly debianPackages: readonly string[];
  readonly npmPackages: readonly { readonly name: string; readonly version: string; readonly license: string }[];
  readonly bunVersion: string;
  readonly k0s: { readonly version: string; readonly sha256: string };
}

const hashesOf = (content: string) => [{ alg: "SHA-256", content }];

function describeComponent(type: string, name: string, version: string, purlPath: string, more: object, query = "") {
  const purl = `pkg:${purlPath}@${encodeURIComponent(version)}${query}`;
  return { type, "bom-ref": purl, name, version, purl, ...more };
}

function describeK0s({ version, sha256 }: SbomInput["k0s"]) {
  const hashes = hashesOf(sha256);
  if (version.endsWith("-sim"))
    return describeComponent("application", "k0s simulator (not Kubernetes)", version, "generic/corium-k0s-simulator", {
      hashes,
    });
  const licenses = [{ expression: "Apache-2.0" }];
  return describeComponent("application", "k0s", version, "github/k0sproject/k0s", { hashes, licenses });
}

export function renderSbom(input: SbomInput): string {
  const { version, architecture } = input;
  const components = [
    describeK0s(input.k0s),
    describeComponent("platform", "bun", input.bunVersion, "npm/bun", { licenses: [{ expression: "MIT" }] }),
    ...input.npmPackages.map(({ name, version, license }) =>
      describeComponent("library", name, version, `npm/${name.replace("@", "%40")}`, {
        licenses: [{ expression: license }],
      }),
    ),
    ...input.debianPackages.map((line) => {
      const [name = "", version = "", sha256 = ""] = line.split(" ");
      const path = `deb/debian/${encodeURIComponent(name)}`;
      return describeComponent("library", name, version, path, { hashes: hashesOf(sha256) }, `?distro=${DEBIAN_SUITE}`);
    }),
  ];
  const hashes = hashesOf(input.rootImageSha256);
  const sbom = {
    bomFormat: "CycloneDX",
    specVersion: "1.6",
    version: 1,
    metadata: {
      timestamp: new Date(input.epochSeconds * 1000).toISOString(),
      component: describeComponent(
        "operating-system",
        "corium",
        version,
        "generic/corium",
        { hashes },
        `?arch=${architecture}`,
      ),
    },
    // Two directories of node_modules may hold the same version of a package, but references must be unique.
    components: [...new Map(components.map((each) => [each.purl, each])).values()],
  };
  return `${JSON.stringify(sbom, null, 2)}\n`;
}
