/** The dialogues for `p` (power), `t` (retry a failed installation or bootstrap) and `f` (open the API port). */
import { API_PORT } from "../../api/wire.ts";
import { RECOVERY_MINUTES } from "../../render/firewall/model.ts";
import { NOTHING_CHANGED_MESSAGE, confirm, describeFailedChange, promptForKey } from "./dialogue.ts";
import { type ApiDialogue, type ConsoleApiRequest, callApi, queryApi } from "./request.ts";

export function* startPowerDialogue(name: string): ApiDialogue {
  const key = yield* promptForKey(
    ["r", "s"],
    ["power:", "  r  reboot the machine", "  s  shut down the machine", "r, s, or q to go back:"],
  );
  yield* confirm(name, `this will ${key === "r" ? "reboot" : "shut down"} the machine`);
  return key === "r"
    ? yield* sendChange({ method: "POST", path: "/v1/lifecycle/reboot" }, "the machine is rebooting")
    : yield* sendChange({ method: "POST", path: "/v1/lifecycle/shutdown" }, "the machine is shutting down");
}

export function* startBootstrapRetryDialogue(name: string): ApiDialogue {
  const { operations } = yield* queryApi(
    { method: "GET", path: "/v1/operations" },
    "checking for a failed installation or bootstrap",
  );
  const newest = operations.find(({ kind }) => kind === "bootstrap" || kind === "install");
  if (newest?.phase !== "failed")
    return ["there is no failed installation or bootstrap to retry", NOTHING_CHANGED_MESSAGE];
  const key = yield* promptForKey(
    ["r", "w"],
    [
      `${newest.kind} ${newest.id} failed: ${newest.failureReason?.split("\n")[0] ?? "no reason recorded"}`,
      "  r  retry from the failed step",
      "  w  retry, and allow erasing this node's data where the document sets wipe",
      "r, w, or q to go back:",
    ],
  );
  if (key === "r") yield* confirm(name, "this will retry from the failed step");
  else
    yield* confirm(
      `wipe-own ${name}`,
      "this will retry, and ERASE data that this node created earlier wherever its document has wipe: true",
    );
  const path = `/v1/operations/${encodeURIComponent(newest.id)}/retry${key === "w" ? "?wipeOwn=true" : ""}` as const;
  return yield* sendChange({ method: "POST", path }, "retrying; progress is shown on this console");
}

export function* startOpenApiPortDialogue(name: string): ApiDialogue {
  yield* confirm(
    name,
    `this will open port ${API_PORT} in the firewall to all addresses for ${RECOVERY_MINUTES} minutes`,
  );
  return yield* sendChange(
    { method: "POST", path: "/v1/firewall/open-api-port" },
    "the API port is open; apply a document with the right firewall.operators",
  );
}

function* sendChange(request: ConsoleApiRequest, done: string): ApiDialogue {
  const response = yield* callApi(request);
  return response.ok
    ? [done]
    : describeFailedChange(response, "wait a minute and check the status screen before you try again");
}
