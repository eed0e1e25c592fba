/** Parses the command line of `./dev release`. */
import { parseArgs } from "node:util";
import { BuildError } from "../run.ts";

export const RELEASE_USAGE = `usage: ./dev release --signing-key FILE --signing-cert FILE [OPTION…]
       ./dev release --rehearsal --k0s FILE|sim [OPTION…]

Builds every file of a release into one directory.

  --signing-key FILE    sign the bundle, the index and the checksums with this unencrypted PEM key
  --signing-cert FILE   the key's certificate, followed by any intermediate CAs
  --keyring FILE        make the image also trust these certificates
  --k0s FILE            use a local copy of the locked k0s instead of downloading it
  --rehearsal           build a development version, with any k0s or the simulator; the default key is out/signing
  --out DIR             write to this directory, which must be empty or missing (default: out/release)
`;

export interface ReleaseOptions {
  readonly isRehearsal: boolean;
  readonly key: string | undefined;
  readonly certificate: string | undefined;
  readonly out: string | undefined;
  /** The options for iso/build.ts. */
  readonly imageArgs: readonly string[];
}

/** Returns undefined for `--help`. */
export function parseReleaseOptions(args: readonly string[]): ReleaseOptions | undefined {
  const values = parseOrThrow(args);
  if (values.help) return undefined;
  const { rehearsal, k0s, out, "signing-key": key, "signing-cert": certificate } = values;
  if (!rehearsal && (key === undefined || certificate === undefined))
    throw new BuildError(
      "a release needs --signing-key and --signing-cert; to try the steps without them, use --rehearsal",
    );
  if (k0s === "none" || (k0s === "sim" && !rehearsal))
    throw new BuildError(`--k0s ${k0s}: a release must contain the k0s from k0s/k0s.lock.json`);
  const passed = (["k0s", "signing-key", "signing-cert", "keyring"] as const).flatMap((name) =>
    values[name] === undefined ? [] : [`--${name}=${values[name]}`],
  );
  return {
    isRehearsal: rehearsal,
    key,
    certificate,
    out,
    imageArgs: [rehearsal ? "--unlocked-k0s" : "--release", ...passed],
  };
}

function parseOrThrow(args: readonly string[]) {
  const [text, flag] = [{ type: "string" }, { type: "boolean", default: false }] as const;
  const options = {
    rehearsal: flag,
    help: flag,
    k0s: text,
    "signing-key": text,
    "signing-cert": text,
    keyring: text,
    out: text,
  };
  try {
    return parseArgs({ args: [...args], options }).values;
  } catch (error) {
    throw new BuildError(`${(error as Error).message}\n\n${RELEASE_USAGE}`);
  }
}
