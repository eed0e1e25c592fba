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
    if (await isFile(files, join(directory, "boot.ipxe"))) return directory;
  }
  return undefined;
}

/** Returns the absolute path of the PXE directory, given that directory or its parent. */
export async function findPxeDirectory(files: Files, image: string): Promise<Result<string, AppError>> {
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
    if (await isFile(files, join(directory, name))) continue;
    return fail("netboot", `${join(directory, name)} is missing`, {
      hint: name.startsWith(`${LOADER_DIRECTORY}/`)
        ? "the PXE files of earlier releases have no iPXE loaders; use those of this release"
        : "copy the whole directory of PXE files",
    });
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
