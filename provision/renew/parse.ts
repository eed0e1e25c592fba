import { ranAlone } from "../../boot/mirror/parse.ts";
import type { Member } from "./model.ts";

/** `mdadm --examine PARTITION`; undefined when it shows no superblock. */
export function parseMember(examined: string): Member | undefined {
  const events = /^\s*Events : (\d+)$/m.exec(examined)?.[1];
  const sizeKib = /^\s*Array Size : (\d+) /m.exec(examined)?.[1];
  if (events === undefined || sizeKib === undefined) return undefined;
  return {
    events: Number(events),
    arrayBytes: Number(sizeKib) * 1024,
    isJoining: /^\s*Recovery Offset :/m.test(examined) || !/^\s*Device Role : Active device/m.test(examined),
    ranAlone: ranAlone(examined),
  };
}
