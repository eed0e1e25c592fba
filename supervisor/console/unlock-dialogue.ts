/** The dialogue for `u`, which opens a locked encrypted volume with a key that is typed without echo. */
import { type Dialogue, chooseOne, describeFailedChange, prompt, promptUntil } from "./dialogue.ts";
import { type ApiDialogue, callApi, queryApi } from "./request.ts";

const HOW_TO_CHECK = "check on the status screen whether the volume is still locked";

export function* startUnlockDialogue(): ApiDialogue {
  const { storage } = yield* queryApi({ method: "GET", path: "/v1/node" }, "checking for locked volumes");
  const names = (storage.volumes ?? []).filter(({ state }) => state === "locked").map(({ name }) => name);
  const list = ["locked volumes:", ...names.map((name) => `  ${name}`), "type the name of a volume, or q to go back:"];
  const name = yield* chooseOne(
    names,
    "no volume is locked",
    promptUntil(list, (text) => names.find((each) => each === text)),
  );
  const key = yield* promptForVolumeKey(name);
  const path = `/v1/luks/${encodeURIComponent(name)}/unlock` as const;
  const unlocked = yield* callApi({ method: "POST", path, body: { key } }, "unlocking the volume");
  if (!unlocked.ok) return describeFailedChange(unlocked, HOW_TO_CHECK);
  return [
    `volume ${name} is unlocked`,
    ...(unlocked.json.boundAnew ? ["the TPM will unlock it automatically again from the next boot"] : []),
    ...unlocked.json.problems.map((text) => `warning: ${text}`),
  ];
}

export function* promptForVolumeKey(name: string): Dialogue<never, string> {
  const lines = [`passphrase or recovery key for volume ${name} (input is hidden; q to go back):`];
  for (;;) {
    const input = yield* prompt({ lines, isHidden: true });
    if (input.kind === "text") return input.text;
  }
}
