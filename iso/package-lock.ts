/** Reads iso/packages.lock, which has one `name version sha256` line per package, taken from Debian's signed index. */

/** Reports the packages in this build that differ from the lock in version or hash, or that the lock does not list. */
export function findPackageLockDrift(lock: readonly string[], built: readonly string[]): string[] {
  const locked = new Map(lock.map((line) => [line.split(" ")[0] ?? "", line]));
  return built.flatMap((line) => {
    const [name = "", version = ""] = line.split(" ");
    const lockedLine = locked.get(name);
    if (lockedLine === line) return [];
    if (lockedLine === undefined) return [`${name} ${version} is not in the lock file`];
    const [, lockedVersion = ""] = lockedLine.split(" ");
    return [
      lockedVersion === version
        ? `the hash of ${name} ${version} differs from the lock file`
        : `${name} is version ${version}, but the lock file has ${lockedVersion}`,
    ];
  });
}

/** Reports the packages in this build that are older than in the lock. */
export function findPackageDowngrades(
  lock: readonly string[],
  built: readonly string[],
  isOlder: (version: string, other: string) => boolean,
): string[] {
  const locked = new Map(lock.map((line) => [line.split(" ")[0], line.split(" ")[1]]));
  return built.flatMap((line) => {
    const [name = "", version = ""] = line.split(" ");
    const lockedVersion = locked.get(name) ?? version;
    return lockedVersion !== version && isOlder(version, lockedVersion)
      ? [`${name} ${version} is older than the locked ${lockedVersion}`]
      : [];
  });
}

export const parsePackageLock = (text: string): string[] =>
  text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
