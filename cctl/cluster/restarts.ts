/** Turns in which controllers restart k0s: the cluster keeps its quorum, and clients of the shared address a holder. */
import type { AnnounceAnswer, NodeAnswer } from "../../api/wire.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Context } from "../cli/context.ts";
import { checkMembers, checkRoles } from "./controllers.ts";
import { type Care, type Member, openMembers, planTurn } from "./turns.ts";

const ANNOUNCE_EVERY_MS = 1_000;

export interface ControllerMember extends Member {
  readonly unicastSourceIp: string | undefined;
}

/** All controllers of one cluster, or a single node, and nobody else. */
export async function openControllers(
  context: Context,
  addresses: readonly string[],
): Promise<Result<readonly ControllerMember[], AppError>> {
  const members = await openMembers(context, addresses);
  if (!members.ok) return members;
  const isSingle = members.value.length === 1 && members.value[0]?.node.role === "single";
  const roles = isSingle ? ok(undefined) : checkRoles(members.value, undefined);
  if (!roles.ok) return roles;
  const found = [];
  for (const member of members.value) {
    const plan = await planTurn({ member, body: { document: member.text } });
    if (!plan.ok) return plan;
    const { controlPlane, unicastSourceIp } = plan.value;
    found.push({ ...member, hostname: member.node.hostname, unicastSourceIp, ...(controlPlane && { controlPlane }) });
  }
  // Without etcd there is nobody else, and nobody to ask.
  const isAlone = isSingle || (found.length === 1 && found[0]?.document.storage.type !== "etcd");
  const all = isAlone ? ok(undefined) : checkMembers(found);
  return all.ok ? ok(found) : all;
}

/** Whoever holds the shared address is last, so that it moves once. */
export function restartCare(all: readonly Member[]): Care {
  return {
    notes: all.length === 2 ? ["etcd needs both of two controllers: the cluster has no API during each restart"] : [],
    before: ({ client, node }) => client.post("/v1/upgrade/spare", { controller: node.hostname }),
    async next(left) {
      for (const member of left) {
        const status = await member.client.get("/v1/node");
        if (status.ok && (status.value.json as NodeAnswer).ha?.holder !== true) return member;
      }
      return undefined;
    },
  };
}

/** False unless it holds the address, and has said so. */
export async function askToAnnounce({ client }: Member): Promise<boolean> {
  const answer = await client.post("/v1/lifecycle/announce", {});
  return answer.ok && (answer.value.json as AnnounceAnswer).announced;
}

/**
 * keepalived drops what comes with another password, so the first controller that has the new one takes the address beside
 * its holder, and before its API server is up. During each restart another holder therefore keeps calling the clients to
 * itself: one that is through with it, where there is one, since that one stays.
 */
export function announcing<M>(
  { clock }: Pick<Context, "clock">,
  all: readonly M[],
  ask: (member: M) => Promise<boolean>,
) {
  return async <T>(member: M, left: readonly M[], work: () => Promise<T>): Promise<T> => {
    const others = [...all.filter((one) => one !== member && !left.includes(one)), ...left];
    const announce = async (): Promise<void> => {
      for (const other of others) if (await ask(other)) return;
    };
    await announce();
    const over = new AbortController();
    const repeated = (async () => {
      while (!over.signal.aborted) {
        await clock.sleep(ANNOUNCE_EVERY_MS, over.signal);
        await announce();
      }
    })();
    try {
      return await work();
    } finally {
      over.abort();
      await repeated;
    }
  };
}
