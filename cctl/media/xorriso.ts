/** Reads and rewrites a Corium ISO with xorriso, which keeps its boot records and partition tables. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Exec } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";

export type IsoContext = CctlContext & { readonly exec: Exec };

export interface SourceIso {
  /** The absolute path, which xorriso cannot mistake for an option. */
  readonly path: string;
  readonly paths: readonly string[];
}

export const MEDIA_OVERLAY_PATH = "/corium/media.img";
const REQUIRED_PATHS = ["/boot/grub/grub.cfg", "/corium/vmlinuz", "/corium/initrd", "/corium/root.img"];
const VOLUME_DESCRIPTOR_OFFSET = 32_768;
const SECTOR_BYTES = 512;
const XORRISO_TIMEOUT_MS = 1_800_000;

const notCoriumIso = (file: string, reason: string): Result<never, AppError> =>
  fail("not-corium-iso", `${file} is not a Corium ISO: ${reason}`, {
    hint: "pass the corium-VERSION-ARCH.iso of a release",
  });

/** Checks that a file is a complete Corium ISO and lists its contents. */
export async function inspectCoriumIso(context: IsoContext, file: string): Promise<Result<SourceIso, AppError>> {
  const checked = await checkIsoHeaders(context, file);
  if (!checked.ok) return checked;
  const path = await context.files.realpath(file);
  if (!path.ok) return path;
  const input = ["-indev", `stdio:${path.value}`];
  const listed = await runXorriso(context, [...input, "-find", "/"]);
  if (!listed.ok) return listed;
  const paths = listed.value.split("\n").map((line) => line.replace(/^'(.*)'$/, "$1"));
  const missing = REQUIRED_PATHS.find((each) => !paths.includes(each));
  if (missing !== undefined) return notCoriumIso(file, `it has no ${missing}`);
  return ok({ path: path.value, paths });
}

/** xorriso treats any other file as blank media, so the label and the size are checked here. */
async function checkIsoHeaders({ files, largeFiles }: IsoContext, file: string): Promise<Result<void, AppError>> {
  const stat = await files.stat(file);
  if (!stat.ok) return stat;
  if (stat.value === null) return fail("ENOENT", `${file} not found`);
  if (stat.value.kind !== "file") return notCoriumIso(file, "it is not a regular file");
  const read = await largeFiles.readAt(file, 0, VOLUME_DESCRIPTOR_OFFSET + 72);
  if (!read.ok) return read;
  const head = Buffer.from(read.value);
  const descriptor = head.toString("latin1", VOLUME_DESCRIPTOR_OFFSET);
  if (descriptor.slice(1, 6) !== "CD001") return notCoriumIso(file, "it is not an ISO 9660 image");
  if (descriptor.slice(40).trim() !== "CORIUM") return notCoriumIso(file, "its label is not CORIUM");
  if (head.toString("latin1", SECTOR_BYTES, SECTOR_BYTES + 8) !== "EFI PART")
    return notCoriumIso(file, "it has no partition table to boot from");
  // The GPT header names the sector of its backup, which is the last one of the image.
  const expectedBytes = (Number(head.readBigUInt64LE(SECTOR_BYTES + 32)) + 1) * SECTOR_BYTES;
  if (stat.value.sizeBytes >= expectedBytes) return ok(undefined);
  return fail("not-corium-iso", `${file} is truncated: it has ${stat.value.sizeBytes} of ${expectedBytes} bytes`, {
    hint: "download it again",
  });
}

export interface IsoChanges {
  readonly removed: readonly string[];
  /** The local files to add, by their path in the ISO. Only root can read them there. */
  readonly added: ReadonlyMap<string, string>;
}

/** Writes a new image to the empty file `output`. The contents of removed files are not copied. */
export async function writeChangedIso(
  context: IsoContext,
  source: SourceIso,
  { removed, added }: IsoChanges,
  output: string,
): Promise<Result<void, AppError>> {
  const written = await runXorriso(context, [
    "-indev",
    `stdio:${source.path}`,
    "-outdev",
    `stdio:${output}`,
    ...removed.flatMap((path) => ["-rm_r", path, "--"]),
    ...[...added].flatMap(([path, file]) => ["-map", file, path, "-chown", "0", path, "--", "-chgrp", "0", path, "--"]),
    "-boot_image",
    "any",
    "replay",
    "-commit",
  ]);
  return written.ok ? ok(undefined) : written;
}

async function runXorriso({ exec, io }: IsoContext, args: readonly string[]): Promise<Result<string, AppError>> {
  const argv = ["xorriso", "-no_rc", "-report_about", "SORRY", "-abort_on", "SORRY", ...args];
  const result = await exec({ argv, timeoutMs: XORRISO_TIMEOUT_MS, signal: io.signal });
  if (io.signal.aborted) return fail("interrupted", "interrupted; no ISO was written");
  if (result.failure === "not-found") {
    return fail("no-xorriso", "xorriso was not found, and it is needed to write an ISO", {
      hint: "install it with `apt install xorriso`, `dnf install xorriso` or `brew install xorriso`",
    });
  }
  if (result.exitCode === 0) return ok(result.stdout);
  if (/exceeds free space on media|No space left on device|Disk quota exceeded/.test(result.stderr)) {
    return fail("ENOSPC", "not enough free space for the new ISO; no ISO was written", {
      hint: "the directory of --out needs as much free space as the input ISO takes, also with --force",
    });
  }
  const problems = result.stderr.split("\n").filter((line) => / : (?:SORRY|MISHAP|FAILURE|FATAL) : /.test(line));
  const cause = result.timedOut ? "timed out" : (result.failure ?? result.signal ?? `exit status ${result.exitCode}`);
  return fail("xorriso", `xorriso failed (${cause}); no ISO was written`, { details: problems.slice(0, 5) });
}
