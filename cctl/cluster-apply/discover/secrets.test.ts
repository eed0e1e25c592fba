import { expect, test } from "bun:test";
import { fail } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import type { InspectedMachine } from "../model.ts";
import { readVrrpPasswordInUse } from "./secrets.ts";

const controllerReturning = (response: unknown) =>
  ({
    machine: { name: "c1", role: "controller" },
    status: { bootstrapped: true },
    current: { document: { ha: { enabled: true } } },
    client: { name: "c1", get: async () => response },
  }) as unknown as InspectedMachine;

test("a failed request for the VRRP password does not mean that none is in use", async () => {
  const failing = controllerReturning(fail("http-500", "internal error"));
  expect(await readVrrpPasswordInUse([failing])).toMatchObject({ ok: false, error: { code: "http-500" } });
  const working = controllerReturning(ok({ json: { password: "in-use" } }));
  expect(await readVrrpPasswordInUse([failing, working])).toEqual(ok("in-use"));
});

test.each(["secret-missing", "no-ha"])("the operator may supply the VRRP password after %s", async (code) => {
  expect(await readVrrpPasswordInUse([controllerReturning(fail(code, "none"))])).toEqual(ok(undefined));
});
