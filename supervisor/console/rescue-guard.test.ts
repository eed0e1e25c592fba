import { expect, test } from "bun:test";
import type { RescueMenuRequest } from "./rescue-dialogue.ts";
import { guardRescueRequests } from "./rescue-guard.ts";

const device = "/dev/mapper/corium-state";
/** A new kind of request does not compile without a sample. */
const SAMPLES: { readonly [Kind in RescueMenuRequest["do"]]: readonly (RescueMenuRequest & { do: Kind })[] } = {
  look: [{ do: "look" }],
  "re-key": [{ do: "re-key", device }],
  reset: [false, true].map((isWipingDisks) => ({ do: "reset", device, isWipingDisks })),
  repair: [{ do: "repair", device }],
  volumes: [{ do: "volumes" }],
  "ask-about-renewal": [{ do: "ask-about-renewal" }],
  unlock: [{ do: "unlock", name: "vault", key: "passphrase" }],
  addresses: [{ do: "addresses" }],
  leave: [{ do: "leave", way: "reboot" }],
};
const ALL_REQUESTS = Object.values<readonly RescueMenuRequest[]>(SAMPLES).flat();

async function send(requests: readonly RescueMenuRequest[], isKeyRequired: boolean, isKeyCorrect: boolean) {
  const executed: RescueMenuRequest[] = [];
  let prompts = 0;
  const perform = guardRescueRequests(async (request) => ({ ok: true, json: executed.push(request) }), {
    isKeyRequired: async () => isKeyRequired,
    promptForKey: async () => {
      prompts++;
      return isKeyCorrect;
    },
  });
  for (const request of requests) await perform(request);
  return { executed, prompts };
}

test("without the key, executes only the inspection, a reset that wipes the data disks, and leaving", async () => {
  expect((await send(ALL_REQUESTS, true, false)).executed).toEqual([
    { do: "look" },
    { do: "reset", device, isWipingDisks: true },
    { do: "leave", way: "reboot" },
  ]);
});

test("executes every request without a prompt if no key is required", async () => {
  expect(await send(ALL_REQUESTS, false, false)).toEqual({ executed: ALL_REQUESTS, prompts: 0 });
});

test("asks once for an action, and again after the menu was drawn", async () => {
  const requests = [...SAMPLES.volumes, ...SAMPLES.unlock, ...SAMPLES.look, ...SAMPLES["re-key"]];
  expect(await send(requests, true, true)).toEqual({ executed: requests, prompts: 2 });
});
