/** Keeps a rehearsal from becoming a real node, and from acting for the original. */
import { describeRehearsal } from "../../api/messages/rehearsal.ts";
import { readRehearsalRecord } from "../../state/restored.ts";
import { type ErrorResponse, problem } from "./problem.ts";
import type { ApiServices } from "./services.ts";

/**
 * Matches the changes that affect only this machine, and those that continue the rehearsal. Any other changing route is
 * refused, including new ones. The routes under `/v1/restore` make their own checks.
 */
const LOCAL_CHANGES =
  /^\/v1\/(lifecycle\/(moved|reset|reboot|shutdown|volumes\/release)$|time$|ca\/|encryption\/|firewall\/|images\/|kubeconfigs|operations\/|services\/|space\/|restore(\/backup|\/rehearsal-plan|\/stored(\/:name)?)?$|volume-restore\/(plan|unlock)$)/;

export function refuseIfRehearsal({ state }: Pick<ApiServices, "state">): ErrorResponse | undefined {
  const rehearsal = readRehearsalRecord(state.meta);
  return (
    rehearsal && problem(409, `this node is a rehearsal: ${describeRehearsal(rehearsal.of)}`, { reason: "rehearsal" })
  );
}

export const isRouteAllowedInRehearsal = ({ method, path }: { method: string; path: string }): boolean =>
  method === "GET" || LOCAL_CHANGES.test(path);
