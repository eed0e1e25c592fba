/** Resolves a chart version constraint as a repository would. An exact version is assumed to exist. */

const EXACT = /^v?\d+\.\d+\.\d+(?:[-+][\w.+-]+)?$/;

/** Returns the version to install. For anything but an exact version, the result never equals the constraint. */
export function resolveSimChartVersion(constraint: string): string {
  if (EXACT.test(constraint)) return constraint;
  const [major = "1", minor = "0", patch = "0"] = constraint.match(/\d+/g) ?? [];
  return `${major}.${minor}.${patch}`;
}
