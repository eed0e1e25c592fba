/** Parses the command line of `./dev release`. */
import { statSync } from "node:fs";
import { parseArgs } from "node:util";
import { k0sVersionLock } from "../../../k0s/lock.ts";
import { type Architecture, ARCHITECTURE_NAMES } from "../../../lib/core/architecture.ts";
import { readElfArchitecture } from "../elf.ts";
import { parseArchitectureOption } from "../emulation.ts";
import { BuildError } from "../run.ts";

export const RELEASE_USAGE = `usage: ./dev release --signing-key FILE --signing-cert FILE [OPTION…]
       ./dev release --rehearsal --k0s FILE|sim [OPTION…]

Builds every file of a release, for amd64 and arm64, into one directory.

  --signing-key FILE    sign the bundle, the index and the checksums with this unencrypted PEM key
  --signing-cert FILE   the key's certificate, followed by any intermediate CAs
  --keyring FILE        make the image also trust these certificates
  --k0s-version VERSION use this version from k0s/k0s.lock.json instead of its default
  --k0s FILE            use a local copy of the locked k0s instead of downloading it; repeat it for each architecture
  --previous DIR        the last release's files; the bundles that older nodes need as steps are copied from there
  --rehearsal           build a development version, with any k0s or the simulator; the default key is out/signing
  --arch amd64|arm64    rehearse only this architecture
  --out DIR             write to this directory, which must be empty or missing (default: out/release)
`;

export interface ReleaseOptions {
  readonly isRehearsal: boolean;
  readonly key: string | undefined;
  readonly certificate: string | undefined;
  readonly out: string | undefined;
  readonly previous: string | undefined;
  /** The options for iso/build.ts, for each architecture to build. */
  readonly imageArgs: ReadonlyMap<Architecture, readonly string[]>;
}

/** Returns undefined for `--help`. */
export function parseReleaseOptions(args: readonly string[]): ReleaseOptions | undefined {
  const values = parseOrThrow(args);
  if (values.help) return undefined;
  const { rehearsal, arch, k0s = [], out, "signing-key": key, "signing-cert": certificate } = values;
  if (!rehearsal && (key === undefined || certificate === undefined))
    throw new BuildError(
      "a release needs --signing-key and --signing-cert; to try the steps without them, use --rehearsal",
    );
  if (arch !== undefined && !rehearsal)
    throw new BuildError("--arch needs --rehearsal; a release has every architecture");
  const files = assignK0sFiles(k0s, rehearsal);
  // A rehearsal that is given a k0s is meant to work without a download.
  const fallback = rehearsal && k0s.length > 0 && !k0s.includes("download") ? "sim" : "download";
  const passed = (["signing-key", "signing-cert", "keyring", "k0s-version"] as const).flatMap((name) =>
    values[name] === undefined ? [] : [`--${name}=${values[name]}`],
  );
  const argsFor = (architecture: Architecture): readonly string[] => [
    `--arch=${architecture}`,
    rehearsal ? "--unlocked-k0s" : "--release",
    `--k0s=${files.get(architecture) ?? fallback}`,
    ...passed,
  ];
  const architectures: readonly Architecture[] =
    arch === undefined ? ARCHITECTURE_NAMES : [parseArchitectureOption(arch)];
  for (const [architecture, file] of files) {
    if (!architectures.includes(architecture))
      throw new BuildError(`--k0s ${file}: this file is for ${architecture}, but --arch is ${arch}`);
  }
  const version = values["k0s-version"];
  // The image build checks this too, but only after the other architecture has taken its time.
  const unlocked = architectures.find((name) => version !== undefined && !k0sVersionLock.versions[version]?.[name]);
  if (unlocked !== undefined)
    throw new BuildError(`k0s ${version} for ${unlocked} is not in k0s/k0s.lock.json; run: ./dev k0s add ${version}`);
  const imageArgs = new Map(architectures.map((architecture) => [architecture, argsFor(architecture)]));
  return { isRehearsal: rehearsal, key, certificate, out, previous: values.previous, imageArgs };
}

/** Finds out which architecture each `--k0s` file is for. */
function assignK0sFiles(sources: readonly string[], isRehearsal: boolean): ReadonlyMap<Architecture, string> {
  const files = new Map<Architecture, string>();
  for (const source of sources) {
    if (source === "none" || (source === "sim" && !isRehearsal))
      throw new BuildError(`--k0s ${source}: a release must contain the k0s from k0s/k0s.lock.json`);
    if (source === "sim" || source === "download") continue;
    if (statSync(source, { throwIfNoEntry: false })?.isFile() !== true)
      throw new BuildError(`--k0s ${source}: no such file`);
    const architecture = readElfArchitecture(source);
    if (architecture === undefined)
      throw new BuildError(`--k0s ${source}: expected a Linux program for ${ARCHITECTURE_NAMES.join(" or ")}`);
    if (files.has(architecture))
      throw new BuildError(`--k0s ${source}: ${files.get(architecture)} is already the k0s for ${architecture}`);
    files.set(architecture, source);
  }
  return files;
}

function parseOrThrow(args: readonly string[]) {
  const [text, flag] = [{ type: "string" }, { type: "boolean", default: false }] as const;
  const options = {
    rehearsal: flag,
    help: flag,
    arch: text,
    k0s: { ...text, multiple: true } as const,
    "signing-key": text,
    "signing-cert": text,
    "k0s-version": text,
    keyring: text,
    out: text,
    previous: text,
  };
  try {
    return parseArgs({ args: [...args], options }).values;
  } catch (error) {
    throw new BuildError(`${(error as Error).message}\n\n${RELEASE_USAGE}`);
  }
}
