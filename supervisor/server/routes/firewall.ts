/** Lets the owner back in after the firewall has locked them out. The console's key `f` calls this route. */
import { API_PORT, type OpenApiPortAnswer } from "../../../api/wire.ts";
import { openApiPortForRecovery } from "../../../provision/firewall/load.ts";
import { RECOVERY_MINUTES } from "../../../render/firewall/model.ts";
import { describeRequester } from "../../../state/requester.ts";
import { formatErrorForResponse, jsonResponse, problem } from "../problem.ts";
import type { Route } from "../route.ts";

export const FIREWALL_ROUTES: readonly Route[] = [
  {
    id: "openApiPort",
    method: "POST",
    path: "/v1/firewall/open-api-port",
    role: "admin",
    summary: `Open the API port in the firewall to all addresses for ${RECOVERY_MINUTES} minutes`,
    run: async ({ services: { host, state }, requester }) => {
      const opened = await openApiPortForRecovery(host);
      if (!opened.ok) {
        const { code } = opened.error;
        return problem(code === "no-firewall" ? 409 : 503, formatErrorForResponse(opened.error), { reason: code });
      }
      const message = `${describeRequester(requester)} opened port ${API_PORT} to all addresses for ${RECOVERY_MINUTES} minutes`;
      state.events.add({ atMs: host.clock.nowMs(), kind: "firewall-opened", severity: "warning", message });
      return jsonResponse(200, { openForSeconds: RECOVERY_MINUTES * 60 } satisfies OpenApiPortAnswer);
    },
  },
];
