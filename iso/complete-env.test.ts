import { describe, expect, test } from "bun:test";
import { fakeHost } from "../test/support/fake-host.ts";
import type { FakeHost } from "../test/support/fake-host.ts";
import { decodeBootEnv, encodeBootEnv, createInitialBootEnv } from "../boot/bootenv.ts";
import { ensureBootEnvExists } from "../boot/run-bootstate.ts";

const installation = "0123456789abcdef0123456789abcdef";
const path = "/run/corium/esp/corium/env";
const facts = {
  mode: "disk",
  slot: "A",
  installation,
  partUuids: { esp: "e", boot: "b", root: "r", state: "s", data: "d" },
} as const;

/** Creates a fake host whose `dd` overwrites the boot environment file with its stdin. */
function node(env: Uint8Array | undefined): FakeHost {
  const host = fakeHost({
    programs: {
      mount: () => "",
      umount: () => "",
      dd: ({ stdin }, fake) => {
        fake.put(path, stdin instanceof Uint8Array ? stdin : "");
        return "";
      },
    },
  });
  if (env !== undefined) host.put(path, env);
  return host;
}

describe("repairs the boot environment after a power loss in the last step of an installation", () => {
  test.each([
    ["creates a missing environment", undefined],
    ["rewrites an empty environment file", new Uint8Array()],
  ])("%s", async (_, env) => {
    const host = node(env);
    expect(await ensureBootEnvExists(host, facts)).toEqual({ ok: true, value: undefined });
    expect(decodeBootEnv(host.node(path)?.content ?? new Uint8Array())).toMatchObject({
      ok: true,
      value: { id: installation, good: "A" },
    });
  });

  test("leaves a readable environment unchanged", async () => {
    const env = encodeBootEnv({ ...createInitialBootEnv(installation), generation: 100_000_007 });
    const host = node(env);
    expect((await ensureBootEnvExists(host, facts)).ok).toBe(true);
    expect(host.calls.filter((call) => call.startsWith("exec dd"))).toEqual([]);
  });
});
