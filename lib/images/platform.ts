/** Matches an image's platform against a node's architecture, with the same results as containerd. */

export interface Platform {
  readonly os?: string | undefined;
  readonly architecture?: string | undefined;
  readonly variant?: string | undefined;
}

/** The platforms that each architecture runs, best first. containerd does not detect amd64 levels such as `v3`. */
const RUNNABLE_PLATFORMS: Readonly<Record<string, readonly string[]>> = {
  amd64: ["linux/amd64", "linux/386"],
  arm64: ["linux/arm64", "linux/arm/v8", "linux/arm/v7", "linux/arm/v6", "linux/arm/v5"],
};

const ALIASES: readonly (readonly [RegExp, string])[] = [
  [/^(x86[_-]64|amd64)(\/v1)?$/, "amd64"],
  [/^i386(\/.*)?$/, "386"],
  [/^(aarch64|arm64)(\/(8|v8|v8\.0))?$/, "arm64"],
  [/^(armhf(\/.*)?|arm)$/, "arm/v7"],
  [/^armel(\/.*)?$/, "arm/v6"],
  [/^arm\/(\d)$/, "arm/v$1"],
];

/** Returns the usual spelling of a platform, such as `linux/arm64` for `aarch64` with the variant `v8`. */
export function formatPlatform({ os, architecture, variant }: Platform): string {
  const cpu = `${architecture || "unknown"}${variant ? `/${variant}` : ""}`.toLowerCase();
  const alias = ALIASES.find(([pattern]) => pattern.test(cpu));
  return `${(os || "linux").toLowerCase()}/${alias === undefined ? cpu : cpu.replace(alias[0], alias[1])}`;
}

/** Returns 0 for the platform that a node prefers, higher numbers for others that it runs, and -1 for the rest. */
export const rankPlatform = (platform: Platform, architecture: string): number =>
  (RUNNABLE_PLATFORMS[architecture] ?? [`linux/${architecture}`]).indexOf(formatPlatform(platform));
