import { type K0sWaitContext, k0sServiceName } from "../../k0s/service/control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { UndoRecord } from "../undo/model.ts";

/**
 * Stops k0s before a move or its rollback takes the address away. Without its address, a controller can neither hand
 * over its leases nor shut down, and systemd kills it after two minutes.
 */
export async function stopK0sForMove(
  { host, report }: K0sWaitContext,
  { isMove, restarts: [unit] }: UndoRecord,
): Promise<Result<void, AppError>> {
  if (isMove !== true || unit === undefined) return ok(undefined);
  report(`stopping ${unit}`);
  return host.systemd.stop(k0sServiceName(unit));
}
