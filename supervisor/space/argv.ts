/** Builds the arguments of du and find. */
import { JOURNAL_DIRECTORY, POD_LOG_DIRECTORY } from "./model.ts";

const escapeGlob = (path: string): string => path.replaceAll(/[\\*?[]/g, "\\$&");

/** du reads its paths from stdin. Mount points are excluded by name, because a stat of a dead NFS volume would hang. */
export const duArgv = (unit: "bytes" | "inodes", depth: 0 | 1, mountPoints: readonly string[]): readonly string[] => [
  "du",
  "--one-file-system",
  "--null",
  "--all",
  `--max-depth=${depth}`,
  unit === "bytes" ? "--block-size=1" : "--inodes",
  ...mountPoints.map((point) => `--exclude=${escapeGlob(point)}`),
  "--files0-from=-",
];

/** The tests of find for logs that nothing writes to any more. The last day's journal may explain the outage. */
export const OLD_LOGS = [
  { name: "rotated pod logs", directory: POD_LOG_DIRECTORY, tests: ["-name", "*.log.[0-9]*"] },
  { name: "journal files older than a day", directory: JOURNAL_DIRECTORY, tests: ["-name", "*@*", "-mtime", "+0"] },
] as const;

/** Prints the KiB and the path of each old log. Unless this is a dry run, it also deletes them. */
export const oldLogsArgv = ({ directory, tests }: (typeof OLD_LOGS)[number], isDryRun: boolean): readonly string[] =>
  [
    "find",
    directory,
    "-xdev",
    "-ignore_readdir_race",
    "-type",
    "f",
    tests,
    "-printf",
    "%k\\t%p\\0",
    isDryRun ? [] : "-delete",
  ].flat();

/** Prints the directories below a path that are named as the provisioner names a claim's. */
export const findClaimsArgv = (path: string): readonly string[] =>
  [
    ["find", path, "-xdev", "-ignore_readdir_race"],
    ["-type", "d", "-name", "pvc-*_*_*", "-prune", "-print0"],
  ].flat();

/**
 * Deletes a file, or everything in a directory. A pod could replace a parent directory with a symbolic link after the
 * path was checked, so find walks down from the top without following links, and runs rm where it has arrived.
 */
export function deleteDataArgv(path: string, isDirectory: boolean): readonly string[] {
  const steps = [...path.matchAll(/\/[^/]+/g)].map((match) => path.slice(0, match.index + match[0].length));
  return [
    [
      "find",
      steps[0] ?? path,
      "-ignore_readdir_race",
      "-path",
      `${escapeGlob(path)}${isDirectory ? "/*" : ""}`,
      "-prune",
    ],
    ["-execdir", "rm", "-rf", "--one-file-system", "--", "{}", "+"],
    ...steps.map((step) => ["-o", "-path", escapeGlob(step)]),
    ["-o", "-prune"],
  ].flat();
}
