/**
 * The route that draws clients of the virtual IP to this controller (by gratuitous ARP) while another controller that
 * also holds it restarts.
 */
import type { AnnounceAnswer } from "../../../api/wire.ts";
import { announceVip } from "../../watches/vip-watch.ts";
import { onController } from "../controller.ts";
import { json } from "../problem.ts";
import type { Reply } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";

export const ANNOUNCE_ROUTES: readonly Route[] = [
  {
    id: "announce",
    method: "POST",
    path: "/v1/lifecycle/announce",
    role: "operator",
    summary: "on a controller that holds the shared IPv4 address: tell its link so, by gratuitous ARP",
    run: handleAnnounce,
  },
];

async function handleAnnounce({ services }: RouteContext): Promise<Reply<"announce">> {
  const controller = onController(services);
  if (!controller.ok) return controller.error;
  const announced = await announceVip(services.host, controller.value.document);
  return json(200, { announced } satisfies AnnounceAnswer);
}
