/** The dialogue for `a`. It shows what data may be lost, then starts a RAID array that could not be started at boot. */
import { NOTHING_CHANGED_MESSAGE, chooseOne, confirm, describeFailedChange, promptUntil } from "./dialogue.ts";
import { type ApiDialogue, callApi, queryApi } from "./request.ts";

const HOW_TO_CHECK = "press a on the status screen to check whether the array is still stopped";

export function* startRaidStartDialogue(): ApiDialogue {
  const { arrays } = yield* queryApi({ method: "GET", path: "/v1/arrays/stopped" }, "checking for stopped RAID arrays");
  const list = [
    "stopped arrays:",
    ...arrays.map(({ name }) => `  ${name}`),
    "type the name of an array, or q to go back:",
  ];
  const { name, start, explanation, confirmation } = yield* chooseOne(
    arrays,
    "no RAID 5 or 6 array is waiting to be started",
    promptUntil(list, (text) => arrays.find((array) => array.name === text)),
  );
  if (start === "impossible") return [...explanation, NOTHING_CHANGED_MESSAGE];
  yield* confirm(`start ${name}`, ...explanation);
  const path = `/v1/arrays/${encodeURIComponent(name)}/start` as const;
  const started = yield* callApi({ method: "POST", path, body: { confirmation } }, "starting the array");
  // A start that failed late may have left the array running.
  if (!started.ok) return describeFailedChange(started, HOW_TO_CHECK, []);
  const { message, next, problems } = started.json;
  return [message, next, ...problems.map((text) => `warning: ${text}`)];
}
