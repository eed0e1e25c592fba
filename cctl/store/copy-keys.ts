/** Copies the keys and records that do not depend on the operator CA to another store. No file is overwritten. */
import { basename, dirname } from "node:path";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Files } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { cctlStoreFileNames } from "./store.ts";

const COPIED_ENTRIES = ["recovery-keys", cctlStoreFileNames.backupKey, "clusters", "media"];

export interface CopiedStoreFile {
  /** The path within the old store. */
  readonly name: string;
  /** The path within the new store. It differs from `name` if another file was already there. */
  readonly copyName: string;
}

interface StoreCopy {
  readonly files: Files;
  readonly from: string;
  readonly to: string;
}

/** Returns the files that the new store did not have yet. */
export const copyKeysAndRecords = (copy: StoreCopy): Promise<Result<readonly CopiedStoreFile[], AppError>> =>
  copyEntries(copy, COPIED_ENTRIES);

async function copyEntries(
  copy: StoreCopy,
  names: readonly string[],
): Promise<Result<readonly CopiedStoreFile[], AppError>> {
  const copied: CopiedStoreFile[] = [];
  for (const name of names.filter((each) => !each.endsWith(".lock"))) {
    const stat = await copy.files.stat(`${copy.from}/${name}`);
    if (!stat.ok) return stat;
    if (stat.value === null) continue;
    const result = await (stat.value.kind === "directory" ? copyDirectory : copyFile)(copy, name);
    if (!result.ok) return result;
    copied.push(...result.value);
  }
  return ok(copied);
}

async function copyDirectory(copy: StoreCopy, name: string): Promise<Result<readonly CopiedStoreFile[], AppError>> {
  const created = await copy.files.mkdir(`${copy.to}/${name}`, { mode: 0o700 });
  const listed = created.ok ? await copy.files.list(`${copy.from}/${name}`) : created;
  if (!listed.ok) return listed;
  return copyEntries(
    copy,
    listed.value.map((entry) => `${name}/${entry}`),
  );
}

async function copyFile(
  { files, from, to }: StoreCopy,
  name: string,
): Promise<Result<readonly CopiedStoreFile[], AppError>> {
  const content = await files.read(`${from}/${name}`);
  if (!content.ok) return content;
  const digest = sha256Of(content.value);
  const besideName = `${name}.old-${digest.slice(0, 8)}`;
  // A recovery key that the new store has retired since an earlier run must stay retired.
  const retiredName = `${dirname(name)}/replaced/${basename(name)}`;
  let copyName = name;
  for (const candidate of [name, besideName, retiredName]) {
    const existing = await files.read(`${to}/${candidate}`);
    if (!existing.ok && existing.error.code !== "ENOENT") return existing;
    if (existing.ok && sha256Of(existing.value) === digest) return ok([]);
    if (existing.ok && candidate === name) copyName = besideName;
  }
  const written = await files.write(`${to}/${copyName}`, content.value, { mode: 0o600, isNew: true });
  return written.ok ? ok([{ name, copyName }]) : written;
}
