/** Asks for the recovery key before the rescue menu of an encrypted node executes a request. */
import { type DialogueRequestResult, type DialogueResponse, NOTHING_CHANGED_MESSAGE } from "./dialogue.ts";
import type { RescueMenuRequest } from "./rescue-dialogue.ts";

type ExecuteRequest<Response extends DialogueResponse> = (
  request: RescueMenuRequest,
) => Promise<DialogueRequestResult<Response>>;

export interface RescueGuardPorts {
  readonly isKeyRequired: () => Promise<boolean>;
  readonly promptForKey: () => Promise<boolean>;
}

/**
 * Every request that is not listed here needs the key. A reset is free only if it wipes the data disks, because the TPM
 * would unlock kept volumes for whoever claims the node next.
 */
const isFreeRequest = (request: RescueMenuRequest): boolean =>
  request.do === "look" || request.do === "leave" || (request.do === "reset" && request.isWipingDisks);

/** A correct key is valid for one action. It is forgotten when the menu is drawn again, which begins with `look`. */
export function guardRescueRequests<Response extends DialogueResponse>(
  execute: ExecuteRequest<Response>,
  ports: RescueGuardPorts,
): ExecuteRequest<Response> {
  let isKeyAccepted = false;
  return async (request) => {
    if (request.do === "look") isKeyAccepted = false;
    if (isFreeRequest(request) || isKeyAccepted || !(await ports.isKeyRequired())) return execute(request);
    isKeyAccepted = await ports.promptForKey();
    return isKeyAccepted
      ? execute(request)
      : { ok: false, lines: ["this action needs the recovery key", NOTHING_CHANGED_MESSAGE] };
  };
}
