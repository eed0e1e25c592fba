import { expect, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { createQuietCctlContext } from "../../test/support/boot-media.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import type { NodeClient } from "../client/client.ts";
import { createSharedJoinTokens } from "./join-tokens.ts";

function createTokens() {
  const host = fakeHost();
  const controller = { isUp: true, issued: 0 };
  const post = async (_path: string, { role }: { role: string }) =>
    controller.isUp ? ok({ json: { token: `${role}-${++controller.issued}` } }) : fail("unreachable", "no route");
  const issuers = [{ post } as unknown as NodeClient];
  const tokenFor = createSharedJoinTokens(createQuietCctlContext(host), issuers, new AbortController().signal);
  return { clock: host.clock, controller, tokenFor };
}

test("creates one token for each role, however many nodes ask at once", async () => {
  const { tokenFor } = createTokens();
  const tokens = await Promise.all([tokenFor("worker"), tokenFor("controller"), tokenFor("worker")]);
  expect(tokens).toEqual([ok("worker-1"), ok("controller-2"), ok("worker-1")]);
});

test("replaces a token that is more than ten minutes old", async () => {
  const { clock, tokenFor } = createTokens();
  await tokenFor("worker");
  await clock.sleep(10 * 60_000);
  expect(await tokenFor("worker")).toEqual(ok("worker-1"));
  await clock.sleep(1);
  expect(await tokenFor("worker")).toEqual(ok("worker-2"));
});

test("requests a new token after a request has failed", async () => {
  const { controller, tokenFor } = createTokens();
  controller.isUp = false;
  expect(await tokenFor("worker")).toMatchObject({ error: { message: "failed to create a join token" } });
  controller.isUp = true;
  expect(await tokenFor("worker")).toEqual(ok("worker-1"));
});
