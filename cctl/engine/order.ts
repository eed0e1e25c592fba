/** Decides in which order controllers restart. Plans show this order, and `forEachNode` follows it. */
import type { NodeAnswer } from "../../api/wire.ts";

type WithStatus<Field extends keyof NodeAnswer> = { readonly status: Pick<NodeAnswer, Field> };

/** The role whose holder goes last among the controllers, so that the role moves only once. */
export type LastRole = "leader" | "vip-holder";

/** Compares in lower case, because Kubernetes names are always lower case. */
export const isLeaderHostname = (hostname: string, leader: string | undefined): boolean =>
  hostname.toLowerCase() === leader;

/** Stopping a controller whose k0s is already down costs etcd nothing. */
export const isK0sDown = ({ status }: WithStatus<"kubernetes">): boolean => status.kubernetes?.active === false;

export const hasExpiredCertificate = ({ status }: WithStatus<"certificates">): boolean =>
  status.certificates.some(({ name, daysLeft }) => daysLeft < 0 && /^(?:k0s|etcd|kubelet) /.test(name));

const moveToEnd = <N>(nodes: readonly N[], isLast: (node: N) => boolean): readonly N[] =>
  nodes.toSorted((a, b) => Number(isLast(a)) - Number(isLast(b)));

/** Keeps the given order but moves the leader to the end, so that the next leader already has the change. */
export const orderLeaderLast = <N extends WithStatus<"hostname">>(
  nodes: readonly N[],
  leader: string | undefined,
): readonly N[] => moveToEnd(nodes, ({ status }) => isLeaderHostname(status.hostname, leader));

export const orderVipHolderLast = <N extends WithStatus<"ha">>(nodes: readonly N[]): readonly N[] =>
  moveToEnd(nodes, ({ status }) => status.ha?.holder === true);

/** A controller whose k0s is down goes first, because no other one can be spared until it is back. */
export function orderForRestart<N extends WithStatus<"hostname" | "ha" | "kubernetes">>(
  controllers: readonly N[],
  last: LastRole,
  leader: string | undefined,
): readonly N[] {
  const byRole = last === "leader" ? orderLeaderLast(controllers, leader) : orderVipHolderLast(controllers);
  return moveToEnd(byRole, (node) => !isK0sDown(node));
}
