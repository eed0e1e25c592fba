/** Hands files that were created under sudo to the user who ran it. */
import { existsSync, lchownSync, lstatSync, readdirSync } from "node:fs";
import { join } from "node:path";

/**
 * Makes the user who ran sudo the owner of these paths, if they exist. Never pass a file that is linked into the build
 * cache, because the image records its owner.
 */
export function chownToSudoUser(
  paths: readonly string[],
  { isRecursive }: { readonly isRecursive: boolean },
  env: Readonly<Record<string, string | undefined>> = process.env,
): void {
  const [uid, gid] = [Number(env["SUDO_UID"]), Number(env["SUDO_GID"])];
  if (process.getuid?.() !== 0 || !(uid > 0 && gid >= 0)) return;
  const visit = (path: string): void => {
    if (isRecursive && lstatSync(path).isDirectory()) for (const name of readdirSync(path)) visit(join(path, name));
    lchownSync(path, uid, gid);
  };
  for (const path of paths.filter((each) => existsSync(each))) visit(path);
}
