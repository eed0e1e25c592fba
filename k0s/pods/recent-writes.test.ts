import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createRealHost } from "../../lib/host/real.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { trackWrittenFiles } from "./recent-writes.ts";

test("a file that changes through mmap after it was copied gets a new ctime, and an old file does not", async () => {
  const directory = mkdtempSync(join(tmpdir(), "recent-writes-"));
  try {
    const [old, mapped] = [join(directory, "old"), join(directory, "mapped")];
    writeFileSync(old, "old");
    await Bun.sleep(2100);
    const mark = await trackWrittenFiles(createRealHost(), directory);
    writeFileSync(mapped, "0");
    const memory = Bun.mmap(mapped);
    memory[0] = 1;
    const copied = { old: statSync(old), mapped: statSync(mapped) };
    await Bun.sleep(50);
    memory[0] = 2;
    const { mtimeMs } = statSync(mapped);
    expect(mark.ok && (await mark.value())).toMatchObject({ ok: true });
    expect(statSync(mapped).ctimeMs).toBeGreaterThan(copied.mapped.ctimeMs);
    expect([statSync(mapped).mtimeMs, statSync(old).ctimeMs]).toEqual([mtimeMs, copied.old.ctimeMs]);
  } finally {
    rmSync(directory, { recursive: true });
  }
}, 200_000);

test("tracking fails if the filesystem cannot be flushed", async () => {
  const host = fakeHost({ programs: { sync: () => ({ exitCode: 1, stderr: "Input/output error\n" }) } });
  const error = { message: "failed to flush /srv/shop: Input/output error" };
  expect(await trackWrittenFiles(host, "/srv/shop")).toMatchObject({ error });
});
