import { afterEach, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { waitForTimeSyncDropInPath } from "../render/network.ts";

const root = mkdtempSync(join(tmpdir(), "corium-time-"));
afterEach(() => rmSync(root, { recursive: true, force: true }));

function touch(path: string): void {
  mkdirSync(dirname(root + path), { recursive: true });
  writeFileSync(root + path, "");
}

test.each([
  ["the clock is synchronized", () => touch("/run/systemd/timesync/synchronized")],
  ["the document no longer requires it", () => rmSync(root + waitForTimeSyncDropInPath("k0sworker"))],
])(
  "prints a message and blocks k0s until %s",
  async (_, release) => {
    touch(waitForTimeSyncDropInPath("k0sworker"));
    const env = { ...process.env, CORIUM_ROOT: root, CORIUM_POLL: "0.01" };
    const waiting = Bun.spawn([join(import.meta.dir, "rootfs/usr/lib/corium/wait-time")], { env });
    const output = await waiting.stdout.getReader().read();
    release();
    expect([new TextDecoder().decode(output.value), await waiting.exited]).toEqual([
      expect.stringContaining("k0s is waiting"),
      0,
    ]);
  },
  60_000,
);
