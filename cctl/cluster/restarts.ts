/**
 * Supports rollouts that restart k0s on the controllers, so that etcd keeps quorum and a controller always serves the
 * virtual IP.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import { requireRecordedTogether } from "../nodes/same-cluster.ts";
import type { LiveNode } from "../engine/model.ts";
import { TWO_CONTROLLERS_NOTE, checkAllControllersListed, checkControllersOfOneCluster } from "./controllers.ts";
import { type ConfigRolloutHooks, type ConfigRolloutNode, dryRunRolloutStep, readRolloutNode } from "./rollout.ts";
import { loadNodes } from "../engine/load.ts";

const ANNOUNCE_EVERY_MS = 1_000;

export interface RolloutControllerNode extends ConfigRolloutNode {
  readonly unicastSourceIp: string | undefined;
}

/**
 * Loads the listed nodes, and fails unless they are exactly the controllers of one cluster, or one single-node cluster.
 */
export async function loadClusterControllers(
  context: CctlContext,
  addresses: readonly string[],
): Promise<Result<readonly RolloutControllerNode[], AppError>> {
  const members = await loadNodes(context, addresses, readRolloutNode);
  if (!members.ok) return members;
  const isSingle = members.value.nodes.length === 1 && members.value.nodes[0]?.status.role === "single";
  const roles = isSingle ? ok(undefined) : checkControllersOfOneCluster(members.value.nodes, undefined);
  const together = roles.ok ? await requireRecordedTogether(context, members.value.nodes) : roles;
  if (!together.ok) return together;
  const found = [];
  for (const member of members.value.nodes) {
    const plan = await dryRunRolloutStep({ member, body: { document: member.text } });
    if (!plan.ok) return plan;
    const { controlPlane, unicastSourceIp } = plan.value;
    found.push({ ...member, hostname: member.status.hostname, unicastSourceIp, ...(controlPlane && { controlPlane }) });
  }
  // Without etcd there are no other controllers and no member list to check.
  const isAlone = isSingle || (found.length === 1 && found[0]?.document.storage.type !== "etcd");
  const all = isAlone ? ok(undefined) : checkAllControllersListed(found);
  return all.ok ? ok(found) : all;
}

/**
 * Returns rollout hooks for restarting controllers. The holder of the virtual IP goes last, so that the address moves
 * only once.
 */
export function controllerRestartHooks(all: readonly ConfigRolloutNode[]): ConfigRolloutHooks {
  return { notes: all.length === 2 ? [TWO_CONTROLLERS_NOTE] : [], last: "vip-holder" };
}

/**
 * Asks a controller to announce the virtual IP on the network. Returns true only if it holds the address and announced
 * it.
 */
export async function requestVipAnnouncement({ client }: LiveNode): Promise<boolean> {
  const response = await client.post("/v1/lifecycle/announce", {});
  return response.ok && response.value.json.announced;
}

/**
 * Returns a rollout hook that has another holder keep announcing the virtual IP while a controller restarts. keepalived
 * drops packets with a different password, so the first controller with the new one also takes the address, before its
 * API server is up. A controller that is already updated is preferred as the announcer, because it will not restart
 * again.
 */
export function createVipAnnounceHook<M extends { readonly label: string }>(
  { clock }: Pick<CctlContext, "clock">,
  all: readonly M[],
  requestAnnouncement: (member: M) => Promise<boolean>,
) {
  return async <T>(member: M, remaining: readonly M[], work: () => Promise<T>): Promise<T> => {
    const notDone = new Set([member, ...remaining].map(({ label }) => label));
    const others = [...all.filter(({ label }) => !notDone.has(label)), ...remaining];
    const announce = async (): Promise<void> => {
      for (const other of others) if (await requestAnnouncement(other)) return;
    };
    await announce();
    const stop = new AbortController();
    const announceLoop = (async () => {
      while (!stop.signal.aborted) {
        await clock.sleep(ANNOUNCE_EVERY_MS, stop.signal);
        await announce();
      }
    })();
    try {
      return await work();
    } finally {
      stop.abort();
      await announceLoop;
    }
  };
}
