import { expect, test } from "bun:test";
import type { ApplyAnswer } from "../../api/wire.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import type { NodeClient } from "../client/client.ts";
import { sendFirstDocument } from "./first-document.ts";

const BODY = { document: "role: single\n" };
const PLAN = { firstBoot: { disks: [{ serial: "A" }] } };
const IN_SERVICE = { etag: '"1-abc"' };

/** Returns the body and headers that a node without confirmations receives, or the error code. */
async function sendToOlderNode(shown: object, latest: object, etag?: string): Promise<unknown> {
  const client = {
    get: async () => (etag === undefined ? fail("unconfigured", "no document") : ok({ json: { etag } })),
    post: async (path: string, ...sent: unknown[]) => ok({ json: path.includes("dryRun") ? latest : sent }),
  };
  const result = await sendFirstDocument(client as unknown as NodeClient, BODY, shown as ApplyAnswer);
  return result.ok ? result.value.json : result.error.code;
}

test("an older node gets a precondition, and no field that it does not know", async () => {
  expect(await sendToOlderNode(PLAN, PLAN)).toEqual([BODY, { "If-None-Match": "*" }]);
  expect(await sendToOlderNode(PLAN, PLAN, '"1"')).toEqual([BODY, { "If-Match": '"1"' }]);
});

test.each([
  ["has other disks", PLAN, { firstBoot: { disks: [{ serial: "B" }] } }, "changed-in-between"],
  ["has entered service", {}, IN_SERVICE, "changed-in-between"],
  ["was in service when it was planned as new", IN_SERVICE, {}, "changed-in-between"],
  ["has started to install", PLAN, { firstBoot: { disks: [], isProvisioning: true } }, "busy"],
])("an older node gets no document if it %s", async (_, shown, latest, code) => {
  expect(await sendToOlderNode(shown, latest)).toBe(code);
});
