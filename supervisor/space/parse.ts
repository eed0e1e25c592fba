/** Parses the mount table and the output of du and find. */
import { decodeMountPoint } from "../../lib/core/mount-point.ts";
import type { ExecResult } from "../../lib/core/ports.ts";

export interface SpaceMount {
  readonly point: string;
  readonly type: string;
  /** False for a bind mount of a directory, such as the /var of a container node, whose filesystem is the host's. */
  readonly isWholeFilesystem: boolean;
  /** The user who may write to ext4's reserved blocks. */
  readonly reservedForUid: number;
}

/** Parses /proc/self/mountinfo. */
export const parseSpaceMounts = (text: string): readonly SpaceMount[] =>
  [...text.matchAll(/^\d+ \d+ \S+ (\S+) (\S+) .*? - (\S+) (.*)/gm)].map(
    ([, root, point = "", type = "", rest = ""]) => ({
      point: decodeMountPoint(point),
      type,
      isWholeFilesystem: root === "/",
      reservedForUid: Number(/,resuid=(\d+)/.exec(rest)?.[1] ?? 0),
    }),
  );

/** Parses records of a number, a tab and a path, each ended by a null byte. A truncated last record is dropped. */
export const parseAmountsByPath = (text: string): ReadonlyMap<string, number> =>
  new Map(
    text
      .split("\0")
      .slice(0, -1)
      .map((record) => [record.slice(record.indexOf("\t") + 1), Number.parseInt(record, 10)]),
  );

/** Despite -ignore_readdir_race, find exits with status 1 if a directory vanishes during the walk, even one that it prunes. */
export const hasFindSucceeded = ({ exitCode, stderr }: ExecResult): boolean =>
  exitCode === 0 || (exitCode === 1 && /^(find: '\/.*': No such file or directory\n)+$/.test(stderr));
