/** Other releases than this tree's, for upgrades: built from a changed copy of it, and signed with the same development key. */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { RENDER_VERSION } from "../../../apply/render-version.ts";
import type { Manifest, Release } from "../../../lib/bundle/model.ts";
import { encodeManifest } from "../../../lib/bundle/parse.ts";
import { bareDocumentSchema } from "../../../config/json-schema.ts";
import { buildTime } from "../../../iso/build.ts";
import { developmentSigner, type Signer } from "../../../iso/build/signing.ts";
import { MIGRATIONS } from "../../../state/migrations/list.ts";
import { seededBytes } from "../../support/seed.ts";
import { runTool } from "./disk.ts";

const repository = join(import.meta.dir, "../../..");

export interface Changes {
  /** File of the source, a text in it, and what stands there instead. */
  readonly edits?: readonly (readonly [string, string, string])[];
  /** Files of the image, by path; those that begin with `#!` are programs. */
  readonly files?: Readonly<Record<string, string>>;
}

export interface Bundle {
  readonly path: string;
  readonly release: Release;
}

const NEXT_TABLE = "CREATE TABLE of_the_next_release (n INTEGER) STRICT";

/** The migration of the next release, and these after it: a node that failed a trial has kept that one's number. */
export function withMigrations(...more: readonly string[]): readonly [string, string, string] {
  const added = [NEXT_TABLE, ...more].map((sql, at) => ({ ...MIGRATIONS[0], number: MIGRATIONS.length + at + 1, sql }));
  const given = "migrations: readonly Migration[] =";
  return ["state/migrate.ts", `${given} MIGRATIONS`, `${given} [...MIGRATIONS, ...${JSON.stringify(added)}]`];
}

export const NEXT_RENDERER = "Rendered by the next release";

/** A release that renders the file of `node.sysctls` otherwise, and adds to the database. */
export const NEXT = [
  ["provision/parts/sysctls.ts", "Written by corium", NEXT_RENDERER],
  ["apply/render-version.ts", `= ${RENDER_VERSION};`, `= ${RENDER_VERSION + 1};`],
  withMigrations(),
] as const;

/** A release whose stand-in says that it is the next minor version of k0s. */
export const NEXT_K0S = [
  ["k0s/k0s.lock.json", "v1.36.", "v1.37."],
  ["test/qemu/k0s-sim/stand-in.ts", "v1.36.", "v1.37."],
] as const;

export async function buildRelease(directory: string, version: string, changes: Changes): Promise<Bundle> {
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
  for (const [file, text, instead] of changes.edits ?? []) {
    const before = readFileSync(join(source, file), "utf8");
    if (!before.includes(text)) throw new Error(`${file} does not hold "${text}" any more`);
    writeFileSync(join(source, file), before.replaceAll(text, instead));
  }
  mkdirSync(added, { mode: 0o755 });
  for (const [path, text] of Object.entries(changes.files ?? {})) {
    mkdirSync(dirname(join(added, path)), { recursive: true, mode: 0o755 });
    writeFileSync(join(added, path), text, { mode: text.startsWith("#!") ? 0o755 : 0o644 });
  }
  const options = ["--k0s", "sim", "--dev-shell", "--version", version, "--add", added, "--out", out];
  await runTool([
    "env",
    `SOURCE_DATE_EPOCH=${buildTime()}`,
    process.execPath,
    join(source, "iso/build.ts"),
    ...options,
  ]);
  rmSync(source, { recursive: true });
  rmSync(join(out, `corium-${version}-amd64.iso`));
  const path = join(out, `corium-${version}-amd64.raucb`);
  return { path, release: JSON.parse(readFileSync(`${path}.json`, "utf8")) as Release };
}

/** A bundle that says this of itself and holds next to nothing: enough for whatever is refused before it is written. */
export async function hollowBundle(
  path: string,
  { release, documentSchema = bareDocumentSchema() }: Pick<Manifest, "release"> & Partial<Manifest>,
  signer: Signer = developmentSigner(join(repository, "out/signing")),
): Promise<string> {
  const content = `${path}.content`;
  mkdirSync(content);
  writeFileSync(join(content, "root.img"), seededBytes(32_768));
  writeFileSync(
    join(content, "manifest.raucm"),
    `[update]\ncompatible=${release.compatible}\nbuild=${encodeManifest({ release, documentSchema })}\n` +
      "[bundle]\nformat=verity\n[image.rootfs]\nfilename=root.img\n",
  );
  await runTool(["rauc", "bundle", `--cert=${signer.certificate}`, `--key=${signer.key}`, content, path]);
  return path;
}
