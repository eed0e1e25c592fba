/** Renders `node.sysctls` as a file that systemd-sysctl reads at every boot, after the image's own files. */
import type { Document } from "../config/document.ts";
import { swapDotsAndSlashes } from "../config/schema/sysctls.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";

export function renderSysctls({ node: { sysctls = {} } }: Document): readonly RenderedFile[] {
  const lines = Object.entries(sysctls).map(([name, value]) => `${name} = ${value}\n`);
  const content = `# Written by corium from the node's document.\n${lines.toSorted().join("")}`;
  return lines.length === 0 ? [] : [{ path: "/etc/sysctl.d/90-corium.conf", mode: 0o644, content }];
}

export const parseSysctls = (text = ""): ReadonlyMap<string, string> =>
  new Map([...text.matchAll(/^(\w+(?:[./][\w-]+)+) *= *(.*)$/gm)].map(([, name = "", value = ""]) => [name, value]));

/** Returns a parameter's path under /proc/sys. Dots and slashes are swapped, as described in sysctl.d(5). */
export const sysctlPath = (name: string): string => `/proc/sys/${swapDotsAndSlashes(name)}`;
