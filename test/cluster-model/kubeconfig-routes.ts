/** The model's routes for kubeconfigs. Revocable ones need etcd, and a release that has them. */
import { KUBECONFIG } from "../stories/cluster-site.ts";
import { withEtcd } from "./cluster-routes.ts";
import { type ModelRequest, type Reply, reply } from "./reply.ts";

const ANSWER = {
  kubeconfig: KUBECONFIG.replace("client-key-data", "token"),
  server: "https://10.0.0.1:6443",
  warnings: [],
};

const GRANT = { id: "1", user: "ann", subject: "ann", role: "admin", issuedBy: "ann", state: "valid" };

const grantRoute =
  (json: object) =>
  (request: ModelRequest): Reply | Promise<Reply> =>
    request.machine.hasOnlyEmergencyKey === true
      ? { status: 404, json: { error: "route not found" } }
      : withEtcd(() => reply(json))(request);

export const KUBECONFIG_ROUTES = {
  "GET /v1/kubeconfig": (): Reply => reply(ANSWER),
  "GET /v1/kubeconfigs": grantRoute({ authority: "eA==", grants: [] }),
  "POST /v1/kubeconfigs": grantRoute({ ...ANSWER, grant: GRANT }),
  "POST /v1/kubeconfigs/revoke": grantRoute({ revoked: [] }),
};
