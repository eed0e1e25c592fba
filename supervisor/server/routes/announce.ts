/** Calling the clients of the shared address to this controller, while another one that holds it too restarts. */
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
    run: announce,
  },
];

async function announce({ services }: RouteContext): Promise<Reply<"announce">> {
  const controller = onController(services);
  if (!controller.ok) return controller.error;
  const announced = await announceVip(services.host, controller.value.document);
  return json(200, { announced } satisfies AnnounceAnswer);
}
