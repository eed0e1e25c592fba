import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient } from "../client/client.ts";
import { waitForNewBootstrap } from "./follow.ts";

test.each([
  ["waiting", "b1"],
  ["idle", undefined],
])("if a node is %s past the time limit, the wait for its first boot returns %p", async (state, expected) => {
  const { clock } = fakeHost();
  const operations = () => (clock.monotonicMs() < 200_000 ? [] : [{ id: "b1", kind: "bootstrap" }]);
  const get = async (path: string) =>
    ok({ json: path === "/v1/node" ? { setup: { state } } : { operations: operations() } });
  const context = { clock, io: { signal: new AbortController().signal } } as unknown as CctlContext;
  expect(await waitForNewBootstrap(context, { get } as unknown as NodeClient, [], 60_000)).toBe(expected);
});
