import { expect, test } from "bun:test";
import type { Host } from "../lib/core/ports.ts";
import { Secret } from "../lib/core/secret.ts";
import { fakeHost } from "../test/support/fake-host.ts";
import { initRepository } from "./calls.ts";

test("gives up after two minutes if restic cannot create a repository in the bucket", async () => {
  const host = fakeHost({ programs: { restic: () => "" } });
  const limitsMs: (number | undefined)[] = [];
  const exec: Host["exec"] = async (request) => {
    limitsMs.push(request.timeoutMs);
    return { ...(await host.exec(request)), timedOut: true };
  };
  const repository = { location: "s3:bucket", password: new Secret("password", "x"), options: [], env: {} };
  expect(await initRepository({ exec }, repository)).toMatchObject({ error: { code: "timeout" } });
  expect(limitsMs).toEqual([120_000]);
});
