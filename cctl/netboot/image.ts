/** Finds and checks the PXE files that `--netboot` names. */
import { dirname, join, resolve } from "node:path";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Files } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { BIOS_DISK_FINDER, BIOS_LOADER, LOADER_DIRECTORY, UEFI_LOADER } from "./model.ts";

/** The only files that are ever served from the directory. */
export const PXE_FILES: readonly string[] = [
  "boot.ipxe",
  "vmlinuz",
  "initrd-net",
  "initrd",
  "root.squashfs",
  `${LOADER_DIRECTORY}/${BIOS_LOADER}`,
  `${LOADER_DIRECTORY}/${UEFI_LOADER}`,
  BIOS_DISK_FINDER,
];

async function isFile(files: Files, path: string): Promise<boolean> {
  const stat = await files.stat(path);
  return stat.ok && stat.value?.kind === "file";
}

async function findScriptDirectory(files: Files, parent: string): Promise<string | undefined> {
  for (const directory of [parent, join(parent, "pxe")]) {
    const stat = await files.stat(join(directory, "boot.ipxe"));
    // A directory that cannot be searched may be the right one. The check of its files reports the reason.
    if (!stat.ok || stat.value?.kind === "file") return directory;
  }
  return undefined;
}

/** Fails for a file that could not be served, because a machine would only retry the download forever. */
async function checkPxeFile(
  files: Files,
  directory: string,
  name: string,
  isDnsmasqRoot: boolean,
): Promise<Result<void, AppError>> {
  const path = join(directory, name);
  const isLoader = name.startsWith(`${LOADER_DIRECTORY}/`);
  const accessHint = { hint: `run: sudo chmod -R a+rX ${directory}` };
  const stat = await files.stat(path);
  if (!stat.ok) return fail("netboot", stat.error.message, accessHint);
  const copyHint = { hint: "copy the whole directory of PXE files" };
  if (stat.value?.kind !== "file") {
    const hint = "the PXE files of earlier releases have no iPXE loaders; use those of this release";
    return fail("netboot", `${path} is missing`, isLoader ? { hint } : copyHint);
  }
  if (stat.value.sizeBytes === 0) return fail("netboot", `${path} is empty`, copyHint);
  const read = await files.read(path, { maxBytes: 0 });
  if (!read.ok && read.error.code !== "EFBIG") return fail("netboot", read.error.message, accessHint);
  if (isLoader && isDnsmasqRoot && (stat.value.mode & 0o004) === 0)
    return fail("netboot", `dnsmasq refuses to serve ${path}, because it is not world-readable`, accessHint);
  return ok(undefined);
}

/** Returns the absolute path of the PXE directory, given that directory or its parent. */
export async function findPxeDirectory(
  files: Files,
  image: string,
  { isDnsmasqRoot }: { readonly isDnsmasqRoot: boolean },
): Promise<Result<string, AppError>> {
  const stat = await files.stat(image);
  if (!stat.ok) return stat;
  const isDirectory = stat.value?.kind === "directory";
  const directory = await findScriptDirectory(files, isDirectory ? image : dirname(image));
  if (!isDirectory || directory === undefined) {
    const problem = stat.value === null ? "does not exist" : isDirectory ? "has no boot.ipxe" : "is not a directory";
    return fail("usage", `--netboot ${image} ${problem}`, {
      hint:
        directory === undefined
          ? "pass the directory with the PXE files, not the ISO; `./dev image` writes them to out/pxe"
          : `pass the directory with the PXE files: --netboot ${directory}`,
    });
  }
  for (const name of PXE_FILES) {
    const checked = await checkPxeFile(files, directory, name, isDnsmasqRoot);
    if (!checked.ok) return checked;
  }
  if (await isFile(files, join(directory, "baked.img"))) {
    return fail(
      "netboot",
      `${directory} has an embedded document (baked.img), but the cluster file provides the documents`,
      {
        hint: "use PXE files that were built without --config",
      },
    );
  }
  const absolute = resolve(directory);
  if (!absolute.includes(",")) return ok(absolute);
  return fail("netboot", `dnsmasq cannot serve ${absolute}, because the path contains a comma`, {
    hint: "move the PXE files to another directory",
  });
}
