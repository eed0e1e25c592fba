import { expect, test } from "bun:test";

import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { RESTORE_COPY_HINT } from "../../state/model.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { waitForDatabaseDamage } from "./database-watch.ts";

test("returns only damage that the copy can repair", async () => {
  const results = [
    ok(undefined),
    fail("state-corrupt", "without a copy", { hint: "reset the node" }),
    fail("state-corrupt", "with a copy", { hint: RESTORE_COPY_HINT }),
  ];
  const ports = {
    clock: fakeHost().clock,
    state: { check: () => results.shift() ?? ok(undefined), hasMetDamage: () => false },
  };
  expect(await waitForDatabaseDamage(ports, new AbortController().signal)).toMatchObject({ message: "with a copy" });
  expect(await waitForDatabaseDamage(ports, AbortSignal.abort())).toBeUndefined();
});

test("checks at the next poll if a call has met damage", async () => {
  let polls = 0;
  const clock = { sleep: async () => void (polls += 1) };
  const state = {
    check: () => fail("state-corrupt", "damaged", { hint: RESTORE_COPY_HINT }),
    hasMetDamage: () => polls === 2,
  };
  await waitForDatabaseDamage({ clock, state }, new AbortController().signal);
  expect(polls).toBe(2);
});
