/** Adds a k0s release to the lock file, with the files that are derived from it. */
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type K0sLock, k0sLockSchema } from "../../../k0s/lock.ts";
import type { PlainMap } from "../../../k0s/merge.ts";
import { compareK0sVersions } from "../../../lib/bundle/index-steps.ts";
import { countMinorSteps, formatK0sMinor } from "../../../lib/bundle/k0s-change.ts";
import { ARCHITECTURE_NAMES, HOST_ARCHITECTURE } from "../../../lib/core/architecture.ts";
import { downloadVerifiedFile } from "../download.ts";
import { listK0sImages } from "../k0s.ts";
import { BuildError, runBuildTool } from "../run.ts";
import { minorOfK0sRelease } from "./outdated.ts";
import { describeSchemaChanges, extractClusterConfigCrd, generateClusterConfigSchema } from "./schema.ts";

const LOCK_PATH = "k0s/k0s.lock.json";
const SCHEMA_PATH = "k0s/cluster-config.schema.json";

export interface AddK0sOptions {
  readonly version: string;
  readonly makesDefault: boolean;
  /** The URL of k0s's repository, or of a mirror that has its releases under the same paths. */
  readonly source: string;
  readonly repository: string;
}

const binaryName = (version: string, architecture: string): string => `k0s-${version}-${architecture}`;
const binaryPath = (version: string, architecture: string): string => `out/k0s/${binaryName(version, architecture)}`;

const releaseFileUrl = ({ source, version }: AddK0sOptions, name: string): string =>
  `${source}/releases/download/${encodeURIComponent(version)}/${encodeURIComponent(name)}`;

/** Returns the published SHA-256 of each architecture's binary. */
function fetchChecksums(options: AddK0sOptions): Readonly<Record<string, string>> {
  const url = releaseFileUrl(options, "sha256sums.txt");
  const curl = Bun.spawnSync(["curl", "--fail", "--location", "--silent", "--show-error", "--max-time", "60", url]);
  if (!curl.success)
    throw new BuildError(
      `failed to download ${url}: ${curl.stderr.toString().trim()}; \`./dev k0s outdated\` lists the newest releases`,
    );
  const lines = [...curl.stdout.toString().matchAll(/^\uFEFF?([0-9a-f]{64}) [ *](\S+)$/gm)];
  return Object.fromEntries(
    ARCHITECTURE_NAMES.map((architecture) => {
      const name = binaryName(options.version, architecture);
      const hash = lines.find((line) => line[2] === name)?.[1];
      if (hash === undefined) throw new BuildError(`${url} does not list ${name}; wait until the release is complete`);
      return [architecture, hash];
    }),
  );
}

function addToLock(lock: K0sLock, { version, makesDefault }: AddK0sOptions, hashes: Record<string, string>): K0sLock {
  for (const [architecture, locked] of Object.entries(lock.versions[version] ?? {})) {
    if (hashes[architecture] !== locked)
      throw new BuildError(
        `k0s ${version} for ${architecture} is locked with SHA-256 ${locked}, but the release now lists ${hashes[architecture]}; find out why before you remove the version from ${LOCK_PATH}`,
      );
  }
  const isPatchOfDefault =
    minorOfK0sRelease(version) === minorOfK0sRelease(lock.default) && compareK0sVersions(version, lock.default) > 0;
  const versions = Object.entries({ ...lock.versions, [version]: hashes });
  return {
    default: makesDefault || isPatchOfDefault ? version : lock.default,
    versions: Object.fromEntries(versions.toSorted(([a], [b]) => compareK0sVersions(b, a))),
  };
}

function warnOfSkippedMinor({ versions }: K0sLock, version: string): readonly string[] {
  const gaps = Object.keys(versions).map((from) => countMinorSteps({ from, to: version }));
  if (gaps.includes(1) || gaps.every((gap) => gap <= 0)) return [];
  return [
    `warning: the lock has no k0s ${formatK0sMinor(version, -1)}, and nodes cannot skip a minor version; add it too`,
  ];
}

const formatJson = (value: unknown): string =>
  runBuildTool([process.execPath, "fmt", `--stdin-filepath=${SCHEMA_PATH}`], {
    cwd: join(import.meta.dir, "../../.."),
    input: JSON.stringify(value),
  });

/** Returns the lines of its report. Outside out/, it writes nothing until every check has passed. */
export function addK0sVersion(options: AddK0sOptions): readonly string[] {
  const { version, repository } = options;
  if (minorOfK0sRelease(version) === undefined)
    throw new BuildError(`${version}: expected the tag of a k0s release, such as v1.36.8+k0s.0`);
  const readJson = (path: string): unknown => JSON.parse(readFileSync(join(repository, path), "utf8"));
  const hashes = fetchChecksums(options);
  const lock = addToLock(k0sLockSchema.parse(readJson(LOCK_PATH)), options, hashes);
  for (const [architecture, sha256] of Object.entries(hashes)) {
    const file = join(repository, binaryPath(version, architecture));
    downloadVerifiedFile({ url: releaseFileUrl(options, binaryName(version, architecture)), file, sha256 });
    chmodSync(file, 0o755);
  }

  const binary = join(repository, binaryPath(version, HOST_ARCHITECTURE));
  const reported = runBuildTool([binary, "version"]).trim();
  if (reported !== version) throw new BuildError(`${binary} is k0s ${reported}, not ${version}; check --source`);
  const schema = generateClusterConfigSchema(extractClusterConfigCrd(readFileSync(binary)), version);
  const changes = describeSchemaChanges(readJson(SCHEMA_PATH) as PlainMap, schema);
  const isDefault = lock.default === version;
  const files = {
    [`k0s/image-lists/${version}.txt`]: `${listK0sImages(binary).toSorted().join("\n")}\n`,
    ...(isDefault && { [SCHEMA_PATH]: formatJson(schema) }),
    [LOCK_PATH]: `${JSON.stringify(lock, undefined, 2)}\n`,
  };
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(repository, path)), { recursive: true });
    writeFileSync(join(repository, path), text);
  }
  return [
    ...changes,
    ...warnOfSkippedMinor(lock, version),
    ...Object.keys(files).map((path) => `wrote ${path}`),
    isDefault
      ? `${version} is the default`
      : `${lock.default} is still the default, and keeps the schema; to change that, pass --default`,
    `next: sudo K0S=$PWD/${binaryPath(version, HOST_ARCHITECTURE)} ./dev test --jobs 1 test/contract/`,
  ];
}
