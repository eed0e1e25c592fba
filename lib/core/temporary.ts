/**
 * Names the temporary files of atomic writes. A name includes the writer's PID, so that leftovers from dead processes
 * can be recognized.
 */
const SUFFIX = ".corium-tmp";

export const formatTemporaryFileName = (name: string, pid: number, count: number): string =>
  `.${name}.${pid}-${count}${SUFFIX}`;

export const isTemporaryFileName = (name: string): boolean => name.endsWith(SUFFIX);

/** Returns the writer's PID from a temporary file name, or `undefined` for any other name. */
export function parseTemporaryFilePid(name: string): number | undefined {
  const pid = /^\..+\.(\d+)-\d+\.corium-tmp$/s.exec(name)?.[1];
  return pid === undefined ? undefined : Number(pid);
}
