/**
 * Records which boot loader an ESP holds, so that it is never replaced with an older one. Once a new shim has booted, it
 * has raised the SBAT level in the firmware, and an older shim or GRUB may no longer start.
 */
import { lt, valid } from "semver";
import { z } from "zod";
import { parseJson } from "../lib/core/json.ts";

const versionsSchema = z.object({
  /** The Corium release, which determines GRUB's configuration. */
  release: z.string().refine((text) => valid(text) !== null),
  /** The versions of the Debian packages. A patch of an older release can have newer ones than a later release. */
  shim: z.string().optional(),
  grub: z.string().optional(),
});

export type BootloaderVersions = Readonly<z.output<typeof versionsSchema>>;

export const parseBootloaderVersions = (text: string): BootloaderVersions | undefined =>
  versionsSchema.safeParse(parseJson(text)).data;

export const formatBootloaderVersions = (versions: BootloaderVersions): string => `${JSON.stringify(versions)}\n`;

/** `packageList` has a line `name version sha256` for each package of the image. */
export function findBootloaderVersions(release: string, packageList: string): BootloaderVersions {
  const versionOf = (name: string) => new RegExp(`^${name} (\\S+)`, "m").exec(packageList)?.[1];
  return { release, shim: versionOf("shim-signed"), grub: versionOf("grub-common") };
}

/** Returns true if any part of `a` is older than in `b`. A boot loader without a record predates all that have one. */
export function isBootloaderOlder(a: BootloaderVersions | undefined, b: BootloaderVersions | undefined): boolean {
  if (a === undefined || b === undefined) return b !== undefined;
  const isPackageOlder = (name: "shim" | "grub"): boolean =>
    a[name] !== undefined && b[name] !== undefined && compareDebianVersions(a[name], b[name]) < 0;
  return lt(a.release, b.release) || isPackageOlder("shim") || isPackageOlder("grub");
}

/** Orders two versions as deb-version(7) describes. The image has no dpkg. */
export function compareDebianVersions(a: string, b: string): number {
  const split = (version: string): readonly string[] => {
    const [, epoch = "", upstream = "", revision = ""] = /^(?:(\d+):)?(.*?)(?:-([^-]*))?$/.exec(version) ?? [];
    return [epoch, upstream, revision];
  };
  const right = split(b);
  const orders = split(a).map((part, index) => compareWeights(toWeights(part), toWeights(right[index] ?? "")));
  return orders.find((order) => order !== 0) ?? 0;
}

/** A tilde sorts before the end of the text, which has the weight 0. Letters follow, and then all other characters. */
const toWeights = (part: string): readonly number[] =>
  [...part.matchAll(/(\D*)(\d*)/g)].flatMap(([, text = "", digits]) => [
    ...Array.from(text, (char) => (char === "~" ? -1 : char.charCodeAt(0) + (/[a-z]/i.test(char) ? 0 : 256))),
    0,
    Number(digits),
  ]);

function compareWeights(a: readonly number[], b: readonly number[]): number {
  for (let at = 0; at < Math.max(a.length, b.length); at += 1) {
    const order = Math.sign((a[at] ?? 0) - (b[at] ?? 0));
    if (order !== 0) return order;
  }
  return 0;
}
