/** Provides the files of a release, as `./dev release --rehearsal --k0s sim` builds them for amd64. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { runHostTool } from "./disk.ts";

const RELEASE_SCRIPT = join(import.meta.dir, "../../../iso/build/release/release.main.ts");

/** Builds into `directory`, or copies the release that CORIUM_VM_RELEASE names. */
export async function prepareRehearsal(directory: string): Promise<void> {
  const built = process.env["CORIUM_VM_RELEASE"];
  await runHostTool(
    built === undefined
      ? [process.execPath, RELEASE_SCRIPT, "--rehearsal", "--k0s=sim", "--arch=amd64", `--out=${directory}`]
      : ["cp", "--recursive", "--no-target-directory", built, directory],
  );
}

export function findReleaseFile(directory: string, suffix: string): string {
  const name = readdirSync(directory).find((each) => each.endsWith(suffix));
  if (name === undefined) throw new Error(`the release has no file that ends in ${suffix}`);
  return join(directory, name);
}
