// needs: curl
/** Tests `./dev k0s add` against a server on loopback, whose k0s is a script that embeds a small CRD. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sha256Of } from "../../../lib/core/sha256.ts";
import { addK0sVersion } from "./add.ts";
import { listSchemaFields } from "./schema.ts";

setDefaultTimeout(120_000);

const directory = mkdtempSync(join(tmpdir(), "k0s-add-"));
/** The command blocks this process, so the server runs in another. */
const SERVER = `
const server = Bun.serve({ hostname: "127.0.0.1", port: 0, async fetch({ url }) {
  const file = Bun.file(${JSON.stringify(directory)} + decodeURIComponent(new URL(url).pathname));
  return (await file.exists()) ? new Response(file) : new Response("", { status: 404 });
} });
console.log(String(server.port));`;
const server = Bun.spawn([process.execPath, "-e", SERVER], { stdout: "pipe" });
const port = new TextDecoder().decode((await server.stdout.getReader().read()).value).trim();
afterAll(() => {
  server.kill();
  rmSync(directory, { recursive: true });
});

const [OLD, PATCH, MINOR] = ["v1.36.9+k0s.0", "v1.36.10+k0s.0", "v1.37.0+k0s.0"];
const OLD_HASHES = { amd64: sha256Of("an earlier binary") };
const OLD_SCHEMA = '{"properties":{"spec":{}}}';

const fakeK0s = (version: string, architecture: string): string => `#!/bin/sh
[ "$1" = version ] && echo ${version} || echo example.com/kube-proxy:${version.split("+")[0]}
exit
${architecture}
metadata:
  name: clusterconfigs.k0s.k0sproject.io
spec:
  versions:
  - name: v1beta1
    schema:
      openAPIV3Schema: {properties: {spec: {properties: {added: {type: string}}}}}
    served: true
`;

interface ReleaseFaults {
  /** Changes each binary before its checksum is computed. */
  readonly binary?: (text: string) => string;
  /** Changes each file as it is published. */
  readonly published?: (text: string) => string;
}

let count = 0;

/** Creates a checkout and a published release. */
function prepare(version: string, { binary = String, published = String }: ReleaseFaults = {}) {
  const name = String(count++);
  const repository = join(directory, name);
  const release = join(repository, "releases/download", version);
  mkdirSync(release, { recursive: true });
  const sums = ["amd64.exe", "amd64", "arm", "arm64"].map((architecture) => {
    const [file, text] = [`k0s-${version}-${architecture}`, binary(fakeK0s(version, architecture))];
    writeFileSync(join(release, file), published(text));
    return `${sha256Of(text)} *${file}\n`;
  });
  writeFileSync(join(release, "sha256sums.txt"), published(sums.join("")));
  const k0s = join(repository, "k0s");
  mkdirSync(k0s);
  writeFileSync(join(k0s, "k0s.lock.json"), JSON.stringify({ default: OLD, versions: { [OLD]: OLD_HASHES } }));
  writeFileSync(join(k0s, "cluster-config.schema.json"), OLD_SCHEMA);
  const read = (path: string): string => readFileSync(join(k0s, path), "utf8");
  return {
    read,
    snapshot: () => [readdirSync(k0s), read("k0s.lock.json"), read("cluster-config.schema.json")],
    add: (more = {}) =>
      addK0sVersion({ version, makesDefault: false, source: `http://127.0.0.1:${port}/${name}`, repository, ...more }),
  };
}

test("a patch release of the default becomes the default, with both hashes, its schema and its images", () => {
  const { add, read } = prepare(PATCH);
  expect(add()).toContain("new field: spec.added");
  const hashes = { amd64: sha256Of(fakeK0s(PATCH, "amd64")), arm64: sha256Of(fakeK0s(PATCH, "arm64")) };
  expect(JSON.parse(read("k0s.lock.json"))).toEqual({
    default: PATCH,
    versions: { [PATCH]: hashes, [OLD]: OLD_HASHES },
  });
  const schema = JSON.parse(read("cluster-config.schema.json")) as Record<string, unknown>;
  expect(listSchemaFields(schema).get("spec.added")).toEqual({ type: "string" });
  expect(read(`image-lists/${PATCH}.txt`)).toBe("example.com/kube-proxy:v1.36.10\n");
});

test("warns only if a minor version is skipped", () => {
  const warnings = [PATCH, MINOR, "v1.38.0+k0s.0"].map(
    (version) => /warning: .*?,/.exec(prepare(version).add().join("\n"))?.[0],
  );
  expect(warnings).toEqual([undefined, undefined, "warning: the lock has no k0s v1.37,"]);
});

test("reads checksums with a byte order mark and CRLF", () => {
  const published = (text: string): string =>
    text.startsWith("#!") ? text : `\uFEFF${text.split("\n").slice(1).join("\r\n")}`;
  expect(prepare(PATCH, { published }).add()).toContain(`${PATCH} is the default`);
});

test.each([MINOR, "v1.36.8+k0s.0"])("%s replaces the default and the schema only with --default", (version) => {
  const { add, read } = prepare(version);
  expect(add()).toContain("new field: spec.added");
  expect(JSON.parse(read("k0s.lock.json"))).toMatchObject({ default: OLD, versions: { [version]: {} } });
  expect(read("cluster-config.schema.json")).toBe(OLD_SCHEMA);
  add({ makesDefault: true });
  expect(JSON.parse(read("k0s.lock.json"))).toMatchObject({ default: version });
  expect(read("cluster-config.schema.json")).toContain(version);
});

const replacing = (from: RegExp | string, to: string) => (text: string) => text.replace(from, to);

test.each<[string, string, ReleaseFaults, string]>([
  ["an altered amd64 binary", PATCH, { published: replacing("\namd64\n", "\n") }, "checksum mismatch"],
  ["an altered arm64 binary", PATCH, { published: replacing("\narm64\n", "\n") }, "checksum mismatch"],
  ["a missing checksum", PATCH, { published: replacing(/.*-arm64\n/, "") }, `does not list k0s-${PATCH}-arm64`],
  ["a release that changed after it was locked", OLD, {}, `is locked with SHA-256 ${OLD_HASHES.amd64}`],
  ["a binary of another version", PATCH, { binary: replacing(PATCH, MINOR) }, `is k0s ${MINOR}, not ${PATCH}`],
  ["a binary without the CRD", PATCH, { binary: replacing("clusterconfigs", "others") }, "failed to find the CRD"],
  ["another API version", PATCH, { binary: replacing("v1beta1", "v1") }, "failed to find the CRD"],
  ["an unknown list of images", PATCH, { binary: replacing("echo example", "echo IMAGE ") }, "one image per line"],
  ["a pre-release", "v1.37.0-rc.0+k0s.0", {}, "expected the tag of a k0s release"],
])("refuses %s, and changes no file", (_name, version, faults, message) => {
  const { add, snapshot } = prepare(version, faults);
  const before = snapshot();
  expect(add).toThrow(message);
  expect(snapshot()).toEqual(before);
});

test("refuses a version that was not released", () => {
  expect(() => prepare(PATCH).add({ version: MINOR })).toThrow(/failed to download \S+sha256sums.txt: .*404/);
});
