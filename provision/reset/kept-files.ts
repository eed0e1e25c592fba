/**
 * Carries the files that a reset keeps across the formatting of an encrypted system (ADR 0310). The finished reset packs
 * them into one archive, and nothing else is ever copied. An archive therefore holds no secrets, whenever it is found.
 */
import { z } from "zod";
import type { AppError } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { NETWORK_FILE_NAME_PATTERN } from "../../luks/system/parse.ts";
import { isUplinkFileName } from "../seed/render.ts";
import { listDirectory } from "./remove-files.ts";

/** File contents in base64, by their path on the state partition. */
export type KeptFiles = Readonly<Record<string, string>>;

const DATABASE = "corium.db";
const MACHINE_ID = "etc/machine-id";
const NETWORK_DIRECTORY = "etc/systemd/network";
const MAX_ARCHIVE_BYTES = 32 * 1024 * 1024;

const archiveSchema = z.object({ files: z.record(z.string(), z.base64()) });

/** Returns the path of the archive on a system volume that is mounted at `root`. */
export const keptFilesArchivePath = (root: string): string => `${root}/reset-kept.json`;

/** This is the allow-list. It returns undefined for a file that a reset does not keep. */
function findKeptFileMode(path: string): number | undefined {
  if (path === DATABASE) return 0o600;
  if (path === MACHINE_ID) return 0o444;
  const name = path.slice(NETWORK_DIRECTORY.length + 1);
  const isLinkFile =
    path.startsWith(`${NETWORK_DIRECTORY}/`) && isUplinkFileName(name) && NETWORK_FILE_NAME_PATTERN.test(name);
  return isLinkFile ? 0o644 : undefined;
}

/** Reads the kept files from a state partition that a reset has erased. A clone has only the database left. */
export async function collectKeptFiles(
  host: Host,
  { stateDir }: NodePaths,
  erasedDatabase: Uint8Array,
): Promise<Result<KeptFiles, AppError>> {
  const links = await listDirectory(host, `${stateDir}/${NETWORK_DIRECTORY}`);
  if (!links.ok) return links;
  const files: Record<string, string> = { [DATABASE]: Buffer.from(erasedDatabase).toString("base64") };
  for (const path of [MACHINE_ID, ...links.value.map((name) => `${NETWORK_DIRECTORY}/${name}`)]) {
    if (findKeptFileMode(path) === undefined) continue;
    const content = await host.files.read(`${stateDir}/${path}`);
    if (content.ok) files[path] = Buffer.from(content.value).toString("base64");
    else if (content.error.code !== "ENOENT") return content;
  }
  return ok(files);
}

export const writeKeptFilesArchive = (host: Host, root: string, files: KeptFiles): Promise<Result<void, AppError>> =>
  host.files.write(keptFilesArchivePath(root), JSON.stringify({ files }), { mode: 0o600 });

/** Returns undefined if the archive is missing, unreadable or incomplete. */
export async function readKeptFilesArchive(host: Host, root: string): Promise<KeptFiles | undefined> {
  const text = await host.files.readText(keptFilesArchivePath(root), { maxBytes: MAX_ARCHIVE_BYTES });
  const files = text.ok ? archiveSchema.safeParse(parseJson(text.value)).data?.files : undefined;
  return files?.[DATABASE] === undefined ? undefined : files;
}

/** Writes the files that are on the allow-list to a state partition that is mounted at `root`. */
export async function restoreKeptFiles(host: Host, root: string, files: KeptFiles): Promise<Result<void, AppError>> {
  for (const [path, content] of Object.entries(files)) {
    const mode = findKeptFileMode(path);
    if (mode === undefined) continue;
    const written = await host.files.write(`${root}/${path}`, Buffer.from(content, "base64"), { mode });
    if (!written.ok) return written;
  }
  return ok(undefined);
}
