import type { RenderedFile } from "../lib/core/rendered.ts";

export interface MdadmConfigArray {
  readonly name: string;
  /** The array UUID in mdadm's format: four groups of eight hex digits, separated by colons. */
  readonly uuid: string;
  /** The number of members and spares. The boot waits for all of them, up to a timeout. */
  readonly memberCount: number;
}

/**
 * Renders the file that makes an array start at boot. `corium-arrays.service` reads both the member count and the ARRAY
 * line.
 */
export function renderArrayConfig(array: MdadmConfigArray): RenderedFile {
  return {
    path: `/etc/mdadm/mdadm.conf.d/corium-${array.name}.conf`,
    mode: 0o644,
    content: [
      "# Written by corium: an array of this node. Arrays that no such file names are never assembled.",
      `# corium-members=${array.memberCount}`,
      `ARRAY /dev/md/${array.name} metadata=1.2 UUID=${array.uuid}`,
      "",
    ].join("\n"),
  };
}
