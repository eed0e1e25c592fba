import { hasRaidMemberRunAlone } from "../../boot/mirror/parse.ts";
import type { RaidMemberSuperblock } from "./model.ts";

/** Parses the output of `mdadm --examine PARTITION`. Returns undefined if it shows no superblock. */
export function parseMemberSuperblock(examineOutput: string): RaidMemberSuperblock | undefined {
  const events = /^\s*Events : (\d+)$/m.exec(examineOutput)?.[1];
  const sizeKib = /^\s*Array Size : (\d+) /m.exec(examineOutput)?.[1];
  if (events === undefined || sizeKib === undefined) return undefined;
  return {
    events: Number(events),
    arrayBytes: Number(sizeKib) * 1024,
    isJoining: /^\s*Recovery Offset :/m.test(examineOutput) || !/^\s*Device Role : Active device/m.test(examineOutput),
    ranAlone: hasRaidMemberRunAlone(examineOutput),
  };
}
