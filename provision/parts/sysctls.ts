/** `node.sysctls` as the file that systemd-sysctl reads at each boot, after the image's own. */
import type { Document } from "../../config/document.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";

export function renderSysctls({ node: { sysctls = {} } }: Document): readonly RenderedFile[] {
  const lines = Object.entries(sysctls).map(([name, value]) => `${name} = ${value}\n`);
  const content = `# Written by corium from the node's document.\n${lines.toSorted().join("")}`;
  return lines.length === 0 ? [] : [{ path: "/etc/sysctl.d/90-corium.conf", mode: 0o644, content }];
}

export const parseSysctls = (text = ""): ReadonlyMap<string, string> =>
  new Map([...text.matchAll(/^(\w+(?:[./][\w-]+)+) *= *(.*)$/gm)].map(([, name = "", value = ""]) => [name, value]));

/** Dots and slashes change places: sysctl.d(5). */
export const sysctlPath = (name: string): string =>
  `/proc/sys/${name.replace(/[./]/g, (mark) => (mark === "." ? "/" : "."))}`;
