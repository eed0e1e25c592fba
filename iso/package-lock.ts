/** Reads iso/packages.lock, which has one `name version sha256` line per package, taken from Debian's signed index. */

/** Reports the packages in this build that differ from the lock in version or hash, or that the lock does not list. */
export function findPackageLockDrift(lock: readonly string[], built: readonly string[]): string[] {
  const locked = new Map(lock.map((line) => [line.split(" ")[0] ?? "", line]));
  return built.flatMap((line) => {
    const [name = "", version = ""] = line.split(" ");
    const lockedLine = locked.get(name);
    if (lockedLine === line) return [];
    if (lockedLine === undefined) return [`${name} ${version} is not in the lock`];
    const [, lockedVersion = ""] = lockedLine.split(" ");
    return [
      lockedVersion === version
        ? `${name} ${version} has another hash than the lock says`
        : `${name} is ${version}, the lock says ${lockedVersion}`,
    ];
  });
}

export const parsePackageLock = (text: string): string[] =>
  text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
