/**
 * `./dev publish DIR` writes the signed index of the bundles in a directory. Nodes read it through
 * `upgrades.source`.
 */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { constants, copyFileSync, existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { gt } from "semver";
import {
  UPGRADE_BUNDLE_FILE_NAME_PATTERN,
  RELEASE_INDEX_FILE,
  type IndexedRelease,
  MAX_RELEASE_INDEX_BYTES,
} from "../lib/bundle/index-model.ts";
import { signReleaseIndex } from "../lib/bundle/index-signature.ts";
import { isSameImageKind, listNeededSteps, planUpgradePath } from "../lib/bundle/index-steps.ts";
import { releaseSchema } from "../lib/bundle/model.ts";
import { formatErrorOnOneLine } from "../lib/core/app-error.ts";
import { parseJson } from "../lib/core/json.ts";
import { BuildError, sha256File } from "./build/run.ts";

const USAGE = "usage: ./dev publish DIR [--days 30] [--previous DIR] [--signing-key FILE --signing-cert FILE]";
const DEVELOPMENT_KEYS = join(import.meta.dir, "../out/signing");
export const MAX_INDEX_DAYS = 366;

function read(path: string, hint: string): string {
  if (!existsSync(path)) throw new BuildError(`${path}: no such file; ${hint}`);
  return readFileSync(path, "utf8");
}

/** Reads the descriptions of the bundles in a directory, but not the bundles themselves. */
export function listBundles(directory: string): readonly IndexedRelease[] {
  if (!existsSync(directory)) throw new BuildError(`${directory}: no such directory`);
  const files = readdirSync(directory).filter((name) => name.endsWith(".raucb"));
  return files.toSorted().map((file) => {
    const path = join(directory, file);
    if (!UPGRADE_BUNDLE_FILE_NAME_PATTERN.test(file))
      throw new BuildError(`${path}: a bundle's file name may contain only letters, digits and . _ + -`);
    const release = releaseSchema.safeParse(
      parseJson(read(`${path}.json`, "the build writes this file next to the bundle")),
    );
    if (!release.success) throw new BuildError(`${path}.json is not a valid release description`);
    const { version, lastSecurityFix = version } = release.data;
    if (gt(lastSecurityFix, version))
      throw new BuildError(
        `${path}.json: lastSecurityFix ${lastSecurityFix} is later than the release ${version}; correct it`,
      );
    return { ...release.data, file };
  });
}

const withChecksums = (directory: string, releases: readonly IndexedRelease[]): readonly IndexedRelease[] =>
  releases.map((release) => ({ ...release, sha256: sha256File(join(directory, release.file)) }));

/** Returns the bundles in `previous` that older nodes need as steps on their way to the releases in `own`. */
function selectEarlierSteps(previous: string, own: readonly IndexedRelease[]): readonly IndexedRelease[] {
  const fitting = listBundles(previous).filter((earlier) => own.some((release) => isSameImageKind(release, earlier)));
  if (fitting.length === 0) {
    throw new BuildError(
      `--previous ${previous} has no bundle of the same architecture, variant and kind of build; pass the directory of the last release`,
    );
  }
  const earlier = fitting.filter(({ file }) => own.every((release) => release.file !== file));
  return listNeededSteps([...own, ...earlier]).filter((release) => earlier.includes(release));
}

/** The bundle gets its name last, so that an interrupted copy is never listed. */
function copyBundle(file: string, from: string, to: string): void {
  const copy = (name: string, target = name): void =>
    copyFileSync(join(from, name), join(to, target), constants.COPYFILE_FICLONE);
  for (const name of [`${file}.json`, `${file}.pieces`]) if (existsSync(join(from, name))) copy(name);
  copy(file, `${file}.partial`);
  renameSync(join(to, `${file}.partial`), join(to, file));
}

const describeRelease = ({ file, k0sVersion, lastSecurityFix }: IndexedRelease): string =>
  `  ${file}, k0s ${k0sVersion}${lastSecurityFix === undefined ? "" : `, with the security fix ${lastSecurityFix}`}\n`;

/** A gap is only a warning, because it must stay possible to withdraw a release. */
function describeGaps(releases: readonly IndexedRelease[]): readonly string[] {
  const gaps = listNeededSteps(releases).flatMap((start) => {
    const fitting = releases.filter((release) => isSameImageKind(release, start));
    return planUpgradePath(fitting, [start]).gap ?? [];
  });
  return [...new Set(gaps.map((gap) => `warning: ${formatErrorOnOneLine(gap)}\n`))];
}

/**
 * Reads the signing key and checks that it matches the certificate. With the wrong key, publishing would succeed but
 * every node would reject the index.
 */
function readSigner(keyFile: string, certificateFile: string): { readonly key: string; readonly certificate: string } {
  const [key = "", certificate = ""] = [keyFile, certificateFile].map((path) =>
    read(path, "pass the key that signed the bundles with --signing-key and --signing-cert"),
  );
  try {
    if (new X509Certificate(certificate).checkPrivateKey(createPrivateKey(key))) return { key, certificate };
  } catch {
    throw new BuildError(
      `${keyFile} and ${certificateFile} must be an unencrypted private key and a certificate in PEM format`,
    );
  }
  throw new BuildError(`key ${keyFile} does not match certificate ${certificateFile}`);
}

function readArguments(args: readonly string[]) {
  const text = { type: "string" } as const;
  const options = { days: { ...text, default: "30" }, previous: text, "signing-key": text, "signing-cert": text };
  try {
    return parseArgs({ args: [...args], options, allowPositionals: true });
  } catch {
    throw new BuildError(USAGE);
  }
}

/**
 * Writes the signed release index and returns a summary to print. An empty directory gives an empty index, which
 * withdraws every release.
 */
export function writeSignedReleaseIndex(args: readonly string[], nowMs: number): string {
  const { values, positionals } = readArguments(args);
  const { "signing-key": keyFile, "signing-cert": certificateFile } = values;
  const [directory] = positionals;
  if (
    directory === undefined ||
    positionals.length > 1 ||
    (keyFile === undefined) !== (certificateFile === undefined)
  ) {
    throw new BuildError(USAGE);
  }
  const days = /^\d+$/.test(values.days) ? Number(values.days) : 0;
  if (days < 1 || days > MAX_INDEX_DAYS)
    throw new BuildError(`--days must be between 1 and ${MAX_INDEX_DAYS}, got '${values.days}'`);
  const own = withChecksums(directory, listBundles(directory));
  const { previous } = values;
  const earlier = previous === undefined ? [] : withChecksums(previous, selectEarlierSteps(previous, own));
  const releases = [...earlier, ...own];
  // A node does not report its variant, so cctl could not choose among several.
  const variants = [...new Set(releases.map(({ variant }) => variant ?? "stock"))];
  if (variants.length > 1)
    throw new BuildError(`${directory} has the variants ${variants.join(", ")}; publish each in its own directory`);
  const { key, certificate } = readSigner(
    keyFile ?? join(DEVELOPMENT_KEYS, "key.pem"),
    certificateFile ?? join(DEVELOPMENT_KEYS, "cert.pem"),
  );
  const [issuedAt, expiresAt] = [new Date(nowMs).toISOString(), new Date(nowMs + days * 86_400_000).toISOString()];
  const text = signReleaseIndex({ format: 1, issuedAt, expiresAt, releases }, key, certificate);
  if (Buffer.byteLength(text) > MAX_RELEASE_INDEX_BYTES) {
    throw new BuildError(
      `the index would be ${Buffer.byteLength(text)} bytes and exceed the ${MAX_RELEASE_INDEX_BYTES} bytes that a node accepts; remove some bundles`,
    );
  }
  if (previous !== undefined) for (const { file } of earlier) copyBundle(file, previous, directory);
  const path = join(directory, RELEASE_INDEX_FILE);
  writeFileSync(`${path}.partial`, text);
  renameSync(`${path}.partial`, path);
  const listed = releases.map(describeRelease).join("");
  return `${path} is valid until ${expiresAt} and lists\n${listed === "" ? "  no releases\n" : listed}${describeGaps(releases).join("")}`;
}

if (import.meta.main) {
  try {
    process.stdout.write(writeSignedReleaseIndex(process.argv.slice(2), Date.now()));
  } catch (error) {
    if (!(error instanceof BuildError)) throw error;
    process.stderr.write(`publish: ${error.message}\n`);
    process.exitCode = 1;
  }
}
