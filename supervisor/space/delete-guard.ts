/** Refuses a deletion that would take all claims, or a backup destination, with it. */
import { dirname } from "node:path";
import { formatClaimName, parseVolumeDirectory } from "../../k0s/volumes/model.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { isAtOrBelow } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { findClaimsArgv } from "./argv.ts";
import type { DataDirectory, DataLayout } from "./model.ts";
import { WALK_TIMEOUT_MS, describeToolFailure } from "./usage.ts";
import { formatNameList } from "../../lib/core/name-list.ts";

const MAX_NAMED_CLAIMS = 10;

const BACKUP_FILES = {
  content: "the files of a backup destination",
  hint: "delete single backup files, which `cctl disk usage NODE PATH` lists, or lower backup.keep",
};

const REFUSALS: Readonly<Record<DataDirectory["use"], { readonly content: string; readonly hint: string }>> = {
  volumes: {
    content: "the data of all volume claims",
    hint: "name one claim's directory, or a path in it; `cctl disk usage NODE` lists the claims",
  },
  repositories: {
    content: "the backups of the volumes",
    hint: "the copies share their files, so none can be deleted alone; lower backup.volumes.keep, apply the document and run `cctl volume backup NODE`",
  },
  "own-backups": BACKUP_FILES,
  "received-backups": BACKUP_FILES,
};

function isHarmedBy(path: string, { use, path: directory }: DataDirectory): boolean {
  if (isAtOrBelow(directory, path)) return true;
  if (use === "repositories") return isAtOrBelow(path, directory);
  return use === "received-backups" && dirname(path) === directory && path.startsWith(`${directory}/from-`);
}

export function checkDataDirectoriesSurvive(path: string, layout: DataLayout): Result<void, AppError> {
  const harmed = layout.find((directory) => isHarmedBy(path, directory));
  if (harmed === undefined) return ok(undefined);
  const { content, hint } = REFUSALS[harmed.use];
  return fail("in-use", `refusing to delete ${path}, because ${harmed.path} holds ${content}; nothing was deleted`, {
    hint,
  });
}

/** Claims can also be where the document does not say, as on a worker without `volumes` or with another provisioner. */
export async function checkHoldsNoClaims(host: Host, directory: string): Promise<Result<void, AppError>> {
  const result = await host.exec({ argv: findClaimsArgv(directory), timeoutMs: WALK_TIMEOUT_MS });
  if (result.exitCode !== 0 || result.truncated) {
    const message = `failed to search ${directory} for volume claims: ${describeToolFailure(result)}; nothing was deleted`;
    return fail("tool-failed", message, { hint: "name a path further down" });
  }
  const claims = result.stdout
    .split("\0")
    .flatMap((path) => parseVolumeDirectory(path) ?? [])
    .map(formatClaimName)
    .toSorted();
  if (claims.length === 0) return ok(undefined);
  const names = formatNameList(claims, MAX_NAMED_CLAIMS);
  return fail(
    "in-use",
    `refusing to delete ${directory}, because it holds volume claims (${names}); nothing was deleted`,
    {
      hint: `name one claim's directory, or a path in it; look for them with \`cctl disk usage NODE ${directory}\``,
    },
  );
}
