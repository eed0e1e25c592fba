import { expect, test } from "bun:test";
import type { Files } from "../../lib/core/ports.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { runCctl } from "../../test/support/run-cctl.ts";

test("pki issue warns in the operator CA's last year, and writes nothing once it has expired", async () => {
  const host = fakeHost({ nowMs: Date.UTC(2026, 0, 1) });
  await runCctl(host, ["pki", "init"]);
  const issueIn = (year: number, ...flags: readonly string[]) => {
    host.setNow(Date.UTC(year, 5, 1));
    return runCctl(host, ["pki", "issue", ...flags]);
  };
  expect(await issueIn(2034)).toMatchObject({ status: 0, err: "" });
  expect(await issueIn(2035)).toMatchObject({ status: 0, err: expect.stringContaining("cctl pki rotate-ca") });
  const before = host.text("/home/ann/.corium/client.crt");
  for (const flags of [[], ["--role", "admin", "--to", "/bob"]])
    expect(await issueIn(2036, ...flags)).toMatchObject({
      status: 1,
      err: expect.stringMatching(/CA expired on.*rescue menu/s),
    });
  expect(host.text("/home/ann/.corium/client.crt")).toBe(before);
  expect(host.node("/bob")).toBeUndefined();
});

test("pki init writes no key to a filesystem that does not keep file modes, and names that cause", async () => {
  const host = fakeHost({ nowMs: Date.UTC(2026, 0, 1) });
  const files: Files = { ...host.files, write: (path, content) => host.files.write(path, content, { mode: 0o777 }) };
  expect(await runCctl({ ...host, files }, ["pki", "init"])).toMatchObject({
    err: expect.stringContaining("the filesystem of /home/ann/.corium does not keep file modes"),
  });
  expect(await host.files.list("/home/ann/.corium")).toEqual({ ok: true, value: [] });
});
