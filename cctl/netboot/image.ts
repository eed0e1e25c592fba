/** Finds and checks the PXE files that `--netboot` names. */
import { dirname, join, resolve } from "node:path";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import {
  type Architecture,
  ARCHITECTURE_NAMES,
  ARCHITECTURES,
  parseArchitecture,
} from "../../lib/core/architecture.ts";
import type { Files } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { ARCHITECTURE_FILE, BIOS_DISK_FINDER, IPXE_LOADERS, LOADER_DIRECTORY } from "./model.ts";

/** The absolute path of each architecture's PXE files. */
export type PxeDirectories = ReadonlyMap<Architecture, string>;

/** Lists the PXE files of an architecture. The HTTP server serves no other file from their directory. */
export const listPxeFiles = (architecture: Architecture): readonly string[] => [
  "boot.ipxe",
  "vmlinuz",
  "initrd-net",
  "initrd",
  "root.squashfs",
  ...IPXE_LOADERS.map((name) => `${LOADER_DIRECTORY}/${name}`),
  ...(ARCHITECTURES[architecture].hasBios ? [BIOS_DISK_FINDER] : []),
];

/** The directories that `./dev image` writes and that the archives of a release unpack to. */
const SUBDIRECTORIES = ["pxe", ...ARCHITECTURE_NAMES.flatMap((name) => [`pxe-${name}`, `${name}/pxe`])];

async function isFile(files: Files, path: string): Promise<boolean> {
  const stat = await files.stat(path);
  return stat.ok && stat.value?.kind === "file";
}

async function listScriptDirectories(files: Files, parent: string): Promise<readonly string[]> {
  const found: string[] = [];
  for (const directory of [parent, ...SUBDIRECTORIES.map((name) => join(parent, name))]) {
    const stat = await files.stat(join(directory, "boot.ipxe"));
    // A directory that cannot be searched may be the right one. The check of its files reports the reason.
    if (stat.ok ? stat.value?.kind === "file" : stat.error.code !== "ENOTDIR") found.push(directory);
    if (found[0] === parent) break;
  }
  return found;
}

const COPY_HINT = { hint: "copy the whole directory of PXE files" };

async function readPxeArchitecture(files: Files, directory: string): Promise<Result<Architecture, AppError>> {
  const path = join(directory, ARCHITECTURE_FILE);
  const text = await files.readText(path);
  if (!text.ok && text.error.code === "ENOENT") return fail("netboot", `${path} is missing`, COPY_HINT);
  if (!text.ok) return fail("netboot", text.error.message, { hint: `run: sudo chmod -R a+rX ${directory}` });
  const architecture = parseArchitecture(text.value);
  return architecture === undefined
    ? fail("netboot", `${path} names an unknown architecture`, { hint: "use the cctl of the same release" })
    : ok(architecture);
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
  if (stat.value?.kind !== "file") return fail("netboot", `${path} is missing`, COPY_HINT);
  if (stat.value.sizeBytes === 0) return fail("netboot", `${path} is empty`, COPY_HINT);
  const read = await files.read(path, { maxBytes: 0 });
  if (!read.ok && read.error.code !== "EFBIG") return fail("netboot", read.error.message, accessHint);
  if (isLoader && isDnsmasqRoot && (stat.value.mode & 0o004) === 0)
    return fail("netboot", `dnsmasq refuses to serve ${path}, because it is not world-readable`, accessHint);
  return ok(undefined);
}

/** Finds the PXE files, given their directory or the parent of one such directory for each architecture. */
export async function findPxeDirectories(
  files: Files,
  image: string,
  { isDnsmasqRoot }: { readonly isDnsmasqRoot: boolean },
): Promise<Result<PxeDirectories, AppError>> {
  const stat = await files.stat(image);
  if (!stat.ok) return stat;
  const isDirectory = stat.value?.kind === "directory";
  const found = await listScriptDirectories(files, isDirectory ? image : dirname(image));
  if (!isDirectory || found.length === 0) {
    const problem = stat.value === null ? "does not exist" : isDirectory ? "has no boot.ipxe" : "is not a directory";
    return fail("usage", `--netboot ${image} ${problem}`, {
      hint:
        found.length === 0
          ? "pass the directory with the PXE files, not the ISO; unpack the release's corium-VERSION-ARCH-pxe.tar.gz"
          : `pass the directory with the PXE files: --netboot ${found.length === 1 ? found[0] : dirname(image)}`,
    });
  }
  const directories = new Map<Architecture, string>();
  for (const directory of found) {
    const architecture = await readPxeArchitecture(files, directory);
    if (!architecture.ok) return architecture;
    const other = directories.get(architecture.value);
    if (other !== undefined) {
      return fail("usage", `both ${other} and ${resolve(directory)} have PXE files for ${architecture.value}`, {
        hint: "pass one of them to --netboot, or remove the other",
      });
    }
    const checked = await checkPxeDirectory(files, directory, architecture.value, isDnsmasqRoot);
    if (!checked.ok) return checked;
    directories.set(architecture.value, checked.value);
  }
  return ok(directories);
}

/** Returns the absolute path of the directory. */
async function checkPxeDirectory(
  files: Files,
  directory: string,
  architecture: Architecture,
  isDnsmasqRoot: boolean,
): Promise<Result<string, AppError>> {
  for (const name of listPxeFiles(architecture)) {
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
