import { nameOf } from "../../../state/requester.ts";
import { recordMove, restartMoved } from "../../node/board.ts";
import { json, problem, sentence } from "../problem.ts";
import type { Reply } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";

const ANSWER_FIRST_MS = 1_000;
const CONFLICTS = ["same-board", "resetting"];

export const MOVED_ROUTES: readonly Route[] = [
  {
    id: "recordMove",
    method: "POST",
    path: "/v1/lifecycle/moved",
    role: "admin",
    summary: "record this board as the node's own, then restart with k0s and the overlay",
    run: moved,
  },
];

/** Changes that reach neither the cluster nor the overlay. A new route is refused on another board until it is listed. */
const LOCAL_CHANGES = /^\/v1\/(lifecycle\/(moved|reset|reboot|shutdown)$|time$|ca\/revoke$|luks\/|disks\/|arrays\/)/;

export const isOpenOnOtherBoard = ({ method, path }: Pick<Route, "method" | "path">): boolean =>
  method === "GET" || LOCAL_CHANGES.test(path);

async function moved({ services, requester }: RouteContext): Promise<Reply<"recordMove">> {
  const { host, paths, state } = services;
  const board = await recordMove(host, paths);
  if (!board.ok) {
    const reason = board.error.code;
    return problem(CONFLICTS.includes(reason) ? 409 : 503, sentence(board.error), { reason });
  }
  const message = `${nameOf(requester)} says that this node moved from board ${board.value.recorded} to ${board.value.found}`;
  void restartSoon(services);
  state.events.add({ atMs: host.clock.nowMs(), kind: "moved", severity: "info", message });
  return json(202, { rebooting: true });
}

async function restartSoon({ host, state }: RouteContext["services"]): Promise<void> {
  await host.clock.sleep(ANSWER_FIRST_MS);
  const restarted = await restartMoved(host);
  if (restarted.ok) return;
  state.events.add({ atMs: host.clock.nowMs(), kind: "moved", severity: "error", message: sentence(restarted.error) });
}
