/** Builds restic's command lines and environment. The password goes on standard input. */
import type { ResticBackupRequest, ResticRepository } from "./model.ts";

/**
 * restic allocates buffers for each CPU that it uses, and Go lets the heap grow to twice its live size. The memory
 * limit is soft, so a repository with a larger index still works.
 */
export const RESTIC_RESOURCE_LIMITS = { GOMAXPROCS: "2", GOMEMLIMIT: "150MiB" } as const;

export const resticArgv = (
  { location, options, isUncached }: ResticRepository,
  args: readonly string[],
): readonly string[] => [
  "restic",
  `--repo=${location}`,
  ...options.map((option) => `--option=${option}`),
  ...(isUncached ? ["--no-cache"] : []),
  ...args,
];

export const resticEnvironment = ({ env }: ResticRepository): Readonly<Record<string, string>> => ({
  ...RESTIC_RESOURCE_LIMITS,
  ...Object.fromEntries(
    Object.entries(env).map(([name, value]) => [name, typeof value === "string" ? value : value.reveal()]),
  ),
});

/** restic matches a pattern against the whole path, so `var` would exclude everything unless it is anchored. */
const anchorPattern = (path: string, pattern: string): string =>
  `${path.replaceAll(/[\\*?[]/g, "\\$&")}${pattern.startsWith("/") ? "" : "/**/"}${pattern.replaceAll(/[\\[]/g, "\\$&")}`;

/** restic stores symbolic links as links, and `--one-file-system` keeps it out of other filesystems below the path. */
export const resticBackupArgs = ({
  path,
  hostname,
  tags,
  parent,
  excludeFiles = [],
}: ResticBackupRequest): readonly string[] => [
  "backup",
  "--json",
  "--quiet",
  "--one-file-system",
  "--cleanup-cache",
  `--host=${hostname}`,
  ...tags.map((tag) => `--tag=${tag}`),
  ...excludeFiles.map((pattern) => `--exclude=${anchorPattern(path, pattern)}`),
  ...(parent === undefined ? [] : [parent === null ? "--force" : `--parent=${parent}`]),
  "--",
  path,
];
