/**
 * Simulates etcd learners: a joining member is added, starts with the data, and becomes a voter a few seconds later.
 */
import { writeSimLog } from "../simulator.ts";
import { broadcastMemberList, readSimEtcdMembers, type SimEtcdMember, type SimEtcdMemberList } from "./members.ts";

/** The time from a learner's start until its promotion. */
const PROMOTION_DELAY_MS = 5000;

export interface LearnerPromoter {
  /** Records the names of members that have started responding. */
  name(members: SimEtcdMemberList, alive: readonly Pick<SimEtcdMember, "name" | "url">[]): Promise<void>;
  promote(): void;
}

export function createLearnerPromoter(dataDir: string, ownUrl: string, nowMs: () => number): LearnerPromoter {
  const startedMs = new Map<string, number>();
  return {
    name: async (members, alive) => {
      const named = members.map((member) => {
        const name = alive.find(({ url }) => url === member.url)?.name;
        if (name !== undefined && member.isLearner && !startedMs.has(member.url)) startedMs.set(member.url, nowMs());
        return member.name === "" && name !== undefined ? { ...member, name } : member;
      });
      if (!Bun.deepEquals(named, members)) await broadcastMemberList(dataDir, ownUrl, named);
    },
    promote: () => {
      const members = readSimEtcdMembers(dataDir);
      const ready = members.find(
        ({ url, name, isLearner }) =>
          isLearner && name !== "" && nowMs() - (startedMs.get(url) ?? Number.POSITIVE_INFINITY) >= PROMOTION_DELAY_MS,
      );
      if (ready === undefined) return;
      startedMs.delete(ready.url);
      writeSimLog("info", `promoted learner ${ready.name}`, "etcd");
      void broadcastMemberList(
        dataDir,
        ownUrl,
        members.map((member) => (member === ready ? { ...member, isLearner: false } : member)),
      );
    },
  };
}
