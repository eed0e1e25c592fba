/**
 * Builds other releases for upgrade tests from a modified copy of this source tree, signed with the same development
 * key.
 */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { RENDER_VERSION } from "../../../apply/render-version.ts";
import type { UpgradeBundleManifest, ReleaseMetadata } from "../../../lib/bundle/model.ts";
import { encodeBundleManifest } from "../../../lib/bundle/parse.ts";
import { buildMinimalJsonSchema } from "../../../config/json-schema.ts";
import { getBuildEpochSeconds } from "../../../iso/build.ts";
import { ensureDevelopmentSigner, type BundleSigningKeyPair } from "../../../iso/build/signing.ts";
import { MIGRATIONS } from "../../../state/migrations/list.ts";
import { seededBytes } from "../../support/seed.ts";
import { runHostTool } from "./disk.ts";
import { locateImageFiles, TEST_IMAGE_OPTIONS } from "./image.ts";

const repository = join(import.meta.dir, "../../..");

export interface TestReleaseChanges {
  /** Source edits, each as a file, the text to find, and its replacement. */
  readonly edits?: readonly (readonly [string, string, string])[];
  /** Files to add to the image, by path. Those that start with `#!` are made executable. */
  readonly files?: Readonly<Record<string, string | Buffer>>;
  /** More options for `iso/build.ts`. */
  readonly buildOptions?: readonly string[];
}

export interface TestReleaseBundle {
  readonly path: string;
  readonly release: ReleaseMetadata;
}

const NEXT_TABLE = "CREATE TABLE of_the_next_release (n INTEGER) STRICT";

/**
 * Returns a source edit that adds the next release's migration, followed by `extraSql`. That migration always comes
 * first because a node that failed a trial has kept its number.
 */
export function buildMigrationsEdit(...extraSql: readonly string[]): readonly [string, string, string] {
  const added = [NEXT_TABLE, ...extraSql].map((sql, at) => ({
    ...MIGRATIONS[0],
    number: MIGRATIONS.length + at + 1,
    sql,
  }));
  const parameter = "migrations: readonly Migration[] =";
  return ["state/migrate.ts", `${parameter} MIGRATIONS`, `${parameter} [...MIGRATIONS, ...${JSON.stringify(added)}]`];
}

export const NEXT_RELEASE_MARKER = "Rendered by the next release";

/** Source edits for a release that renders the `node.sysctls` file differently and adds a database migration. */
export const NEXT_RELEASE_EDITS = [
  ["render/sysctls.ts", "Written by corium", NEXT_RELEASE_MARKER],
  ["apply/render-version.ts", `= ${RENDER_VERSION};`, `= ${RENDER_VERSION + 1};`],
  buildMigrationsEdit(),
] as const;

/** Source edits for a release whose simulator reports the next minor version of k0s. */
export const NEXT_K0S_MINOR_EDITS = [
  ["k0s/k0s.lock.json", "v1.36.", "v1.37."],
  ["test/qemu/k0s-sim/simulator.ts", "v1.36.", "v1.37."],
] as const;

/** Runs `iso/build.ts` in a modified copy of this source tree, and returns the directory with its output. */
export async function runBuildOfEditedSource(
  directory: string,
  version: string,
  changes: TestReleaseChanges,
): Promise<string> {
  const [source, added, out] = ["source", "added", "out"].map((name) => join(directory, version, name)) as [
    string,
    string,
    string,
  ];
  for (const name of readdirSync(repository).filter((each) => !/^(\..*|out|node_modules|docs)$/.test(each))) {
    cpSync(join(repository, name), join(source, name), { recursive: true, verbatimSymlinks: true });
  }
  mkdirSync(join(source, "out"));
  for (const name of ["node_modules", "out/cache", "out/signing"])
    symlinkSync(join(repository, name), join(source, name));
  for (const [file, text, replacement] of changes.edits ?? []) {
    const before = readFileSync(join(source, file), "utf8");
    if (!before.includes(text)) throw new Error(`${file} does not hold "${text}" any more`);
    writeFileSync(join(source, file), before.replaceAll(text, replacement));
  }
  mkdirSync(added, { mode: 0o755 });
  for (const [path, content] of Object.entries(changes.files ?? {})) {
    mkdirSync(dirname(join(added, path)), { recursive: true, mode: 0o755 });
    writeFileSync(join(added, path), content, { mode: content.indexOf("#!") === 0 ? 0o755 : 0o644 });
  }
  const options = ["--version", version, "--add", added, "--out", out];
  await runHostTool([
    "env",
    `SOURCE_DATE_EPOCH=${getBuildEpochSeconds()}`,
    process.execPath,
    join(source, "iso/build.ts"),
    ...options,
    ...(changes.buildOptions ?? []),
  ]);
  rmSync(source, { recursive: true });
  return out;
}

export async function buildTestRelease(
  directory: string,
  version: string,
  changes: TestReleaseChanges,
): Promise<TestReleaseBundle> {
  const buildOptions = [...TEST_IMAGE_OPTIONS, ...(changes.buildOptions ?? [])];
  const { iso } = locateImageFiles(await runBuildOfEditedSource(directory, version, { ...changes, buildOptions }));
  rmSync(iso);
  const path = iso.replace(/iso$/, "raucb");
  return { path, release: JSON.parse(readFileSync(`${path}.json`, "utf8")) as ReleaseMetadata };
}

/**
 * Builds a signed bundle with the given manifest and almost no content. That is enough to test refusals that happen
 * before the slot is written.
 */
export async function buildStubBundle(
  path: string,
  {
    release,
    documentSchema = buildMinimalJsonSchema(),
  }: Pick<UpgradeBundleManifest, "release"> & Partial<UpgradeBundleManifest>,
  signer: BundleSigningKeyPair = ensureDevelopmentSigner(join(repository, "out/signing")),
): Promise<string> {
  const content = `${path}.content`;
  mkdirSync(content);
  writeFileSync(join(content, "root.img"), seededBytes(32_768));
  writeFileSync(
    join(content, "manifest.raucm"),
    `[update]\ncompatible=${release.compatible}\nbuild=${encodeBundleManifest({ release, documentSchema })}\n` +
      "[bundle]\nformat=verity\n[image.rootfs]\nfilename=root.img\n",
  );
  await runHostTool(["rauc", "bundle", `--cert=${signer.certificate}`, `--key=${signer.key}`, content, path]);
  return path;
}
