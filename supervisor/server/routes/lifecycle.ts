import { formatOperationBusyMessage } from "../../../state/model.ts";
import type { OperationKind } from "../../../api/records.ts";
import { beginOperation, type OperationHandle } from "../../../state/runner.ts";
import type { SuccessResponse } from "../response.ts";
import { jsonResponse, problem, type ErrorResponse } from "../problem.ts";
import type { Route, RouteContext } from "../route.ts";

/** This delay lets the response reach the client before the machine goes down. */
const RESPONSE_DELAY_MS = 1_000;

export const POWER_ROUTES: readonly Route[] = [
  {
    id: "reboot",
    method: "POST",
    path: "/v1/lifecycle/reboot",
    role: "admin",
    summary: "Reboot the machine after responding",
    run: (context) => handlePowerAction(context, "reboot", { rebooting: true } as const),
  },
  {
    id: "shutdown",
    method: "POST",
    path: "/v1/lifecycle/shutdown",
    role: "admin",
    summary: "Power off the machine after responding",
    run: (context) => handlePowerAction(context, "shutdown", { shuttingDown: true } as const),
  },
];

/** These operations block a reboot or shutdown: they take only minutes, and leave k0s in a consistent state. */
const BLOCKING_OPERATIONS: readonly OperationKind[] = ["apply", "handover", "disk-add"];

const POWER_ACTIONS = {
  reboot: { verb: "reboot", says: "is rebooting", could: "reboot" },
  shutdown: { verb: "poweroff", says: "is powering off", could: "power off" },
} as const;
type PowerAction = keyof typeof POWER_ACTIONS;

async function handlePowerAction<A>(
  { services, requester }: RouteContext,
  action: PowerAction,
  response: A,
): Promise<SuccessResponse<202, A> | ErrorResponse> {
  const { state, host } = services;
  const atMs = host.clock.nowMs();
  const bootstrap = await services.bootstrap.state();
  const started = beginOperation(services, action, requester);
  // A bootstrap that is only waiting does not block, because it resumes waiting after the boot.
  if (!started.ok && (BLOCKING_OPERATIONS.includes(started.error.kind) || bootstrap === "running")) {
    return problem(409, formatOperationBusyMessage(started.error), { reason: "busy", operation: started.error.id });
  }
  state.events.add({
    atMs,
    kind: action,
    severity: "info",
    message: `the machine ${POWER_ACTIONS[action].says} on request`,
  });
  void runPowerActionAfterDelay(services, action, started.ok ? started.value : undefined);
  return jsonResponse(202, { ...response, ...(started.ok ? { operation: started.value.id } : {}) });
}

/** The next boot closes the operation and marks it as succeeded. */
async function runPowerActionAfterDelay(
  { host }: RouteContext["services"],
  action: PowerAction,
  run: OperationHandle | undefined,
): Promise<void> {
  await host.clock.sleep(RESPONSE_DELAY_MS);
  const result = await host.exec({ argv: ["systemctl", "--no-block", POWER_ACTIONS[action].verb], timeoutMs: 30_000 });
  if (result.exitCode !== 0) run?.fail(`systemctl failed to ${POWER_ACTIONS[action].could} the machine`);
}
