import { inTheWay, type OperationKind } from "../../../state/model.ts";
import { beginRun, type Run } from "../../../state/runner.ts";
import type { Answer } from "../outgoing.ts";
import { json, problem, type Problem } from "../problem.ts";
import type { Route, RouteContext } from "../route.ts";

/** The answer leaves first. */
const ANSWER_FIRST_MS = 1_000;

export const LIFECYCLE_ROUTES: readonly Route[] = [
  {
    id: "reboot",
    method: "POST",
    path: "/v1/lifecycle/reboot",
    role: "admin",
    summary: "answer, then restart the machine",
    run: (context) => leave(context, "reboot", { rebooting: true } as const),
  },
  {
    id: "shutdown",
    method: "POST",
    path: "/v1/lifecycle/shutdown",
    role: "admin",
    summary: "answer, then switch the machine off",
    run: (context) => leave(context, "shutdown", { shuttingDown: true } as const),
  },
];

/** They take minutes, and leave k0s as it should be. */
const WAITED_FOR: readonly OperationKind[] = ["apply", "handover", "disk-add"];

const WAYS = {
  reboot: { verb: "reboot", says: "restarts", could: "restart" },
  shutdown: { verb: "poweroff", says: "is switched off", could: "switch off" },
} as const;
type Way = keyof typeof WAYS;

async function leave<A>({ services, requester }: RouteContext, way: Way, answer: A): Promise<Answer<202, A> | Problem> {
  const { state, host } = services;
  const atMs = host.clock.nowMs();
  const bootstrap = await services.bootstrap.state();
  const begun = beginRun(services, way, requester);
  // A bootstrap that only waits is no reason: it waits again after the boot.
  if (!begun.ok && (WAITED_FOR.includes(begun.error.kind) || bootstrap === "running")) {
    return problem(409, inTheWay(begun.error), { reason: "busy", operation: begun.error.id });
  }
  state.events.add({ atMs, kind: way, severity: "info", message: `the machine ${WAYS[way].says} on request` });
  void leaveSoon(services, way, begun.ok ? begun.value : undefined);
  return json(202, { ...answer, ...(begun.ok ? { operation: begun.value.id } : {}) });
}

/** The operation is closed by the next boot: it succeeded when there is one. */
async function leaveSoon({ host }: RouteContext["services"], way: Way, run: Run | undefined): Promise<void> {
  await host.clock.sleep(ANSWER_FIRST_MS);
  const result = await host.exec({ argv: ["systemctl", "--no-block", WAYS[way].verb], timeoutMs: 30_000 });
  if (result.exitCode !== 0) run?.fail(`systemctl could not ${WAYS[way].could} the machine`);
}
