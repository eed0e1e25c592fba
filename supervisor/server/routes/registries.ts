/** The route that tests a registry password, which a rotation does before it is confirmed. */
import { z } from "zod";

import type { LoginAnswer } from "../../../api/wire.ts";
import { tryLogin } from "../../../provision/outbound/try-login.ts";
import { runningDocument } from "../controller.ts";
import { json, problem } from "../problem.ts";
import type { Reply } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { SMALL_BODY_BYTES, withBody } from "../route.ts";

const loginSchema = z.strictObject({ host: z.string().meta({ description: "as in the document's registries" }) });

export const REGISTRY_ROUTES: readonly Route[] = [
  withBody({
    id: "tryRegistryLogin",
    method: "POST",
    path: "/v1/registries/login",
    role: "admin",
    summary: "try the password that the node pulls with now, at a registry of its document",
    schema: loginSchema,
    limitBytes: SMALL_BODY_BYTES,
    run: handleRegistryLogin,
  }),
];

async function handleRegistryLogin({
  services,
  body,
}: RouteContext<z.output<typeof loginSchema>>): Promise<Reply<"tryRegistryLogin">> {
  const registry = runningDocument(services)?.registries?.find(
    ({ host, user }) => host === body.host && user !== undefined,
  );
  if (registry === undefined)
    return problem(409, "the document that the node runs has no login for this host", { reason: "no-login" });
  return json(200, (await tryLogin(services.host, registry)) satisfies LoginAnswer);
}
