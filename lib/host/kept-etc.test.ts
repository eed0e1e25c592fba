/**
 * /etc on a node is volatile. A write to a persistent path succeeds only once its copy on the state partition is
 * durable.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
import * as fs from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { createRealFiles } from "./files.ts";
import { PERSISTENT_ETC_PATHS } from "../../render/parts.ts";

let base = "";
let kept = "";
let etc = "";
let live = "";
beforeAll(async () => {
  base = await fs.mkdtemp(join(tmpdir(), "corium-kept-"));
  kept = join(base, "kept");
  etc = join(base, "etc");
  live = join(etc, "corium");
});
afterAll(() => fs.rm(base, { recursive: true, force: true }));

test("writes, renames and removes a persistent file in both locations", async () => {
  const files = createRealFiles({ keptEtc: { directory: kept, paths: PERSISTENT_ETC_PATHS }, etc });
  await files.write(`${live}/config.yaml`, "role: single\n", { mode: 0o600 });
  expect(await fs.readFile(join(kept, "corium/config.yaml"), "utf8")).toBe("role: single\n");
  expect((await fs.stat(join(kept, "corium/config.yaml"))).mode & 0o777).toBe(0o600);
  await files.rename(`${live}/config.yaml`, `${live}/older.yaml`);
  expect(await fs.readdir(join(kept, "corium"))).toEqual(["older.yaml"]);
  await files.remove(`${live}/older.yaml`);
  expect(await fs.readdir(join(kept, "corium"))).toEqual([]);
  expect(await fs.readdir(live)).toEqual([]);
});

test("leaves the live file unchanged if the persistent copy cannot be written", async () => {
  await fs.writeFile(join(kept, "blocker"), "");
  const files = createRealFiles({ keptEtc: { directory: join(kept, "blocker"), paths: PERSISTENT_ETC_PATHS }, etc });
  expect((await files.write(`${live}/x`, "x", { mode: 0o600 })).ok).toBe(false);
  expect(await files.stat(`${live}/x`)).toEqual({ ok: true, value: null });
});

test("keep mirrors the files, symlinks and deletions that another program made", async () => {
  const files = createRealFiles({ keptEtc: { directory: kept, paths: PERSISTENT_ETC_PATHS }, etc });
  await fs.mkdir(`${live}/tree/wants`, { recursive: true });
  await fs.writeFile(`${live}/tree/a`, "a", { mode: 0o640 });
  await fs.symlink("../a", `${live}/tree/wants/a`);
  expect((await files.keep(`${live}/tree/`)).ok).toBe(true);
  expect(await fs.readlink(join(kept, "corium/tree/wants/a"))).toBe("../a");
  expect((await fs.stat(join(kept, "corium/tree/a"))).mode & 0o777).toBe(0o640);
  await fs.rm(`${live}/tree/wants/a`);
  await files.keep(`${live}/tree`);
  expect(await fs.readdir(join(kept, "corium/tree/wants"))).toEqual([]);
  await fs.rm(`${live}/tree`, { recursive: true });
  await files.keep(`${live}/tree`);
  expect(await fs.readdir(join(kept, "corium"))).not.toContain("tree");
});

test("on an overlay, persists only what differs from the image", async () => {
  const upper = join(base, "upper");
  const files = createRealFiles({ keptEtc: { directory: kept, paths: PERSISTENT_ETC_PATHS }, etc, etcUpper: upper });
  for (const root of [etc, upper]) {
    await fs.mkdir(join(root, "systemd/system/multi-user.target.wants"), { recursive: true });
    await fs.symlink(
      "/etc/systemd/system/k0s.service",
      join(root, "systemd/system/multi-user.target.wants/k0s.service"),
    );
  }
  await fs.symlink("/usr/lib/systemd/system/fstrim.timer", join(etc, "systemd/system/fstrim.timer"));
  expect((await files.keep(join(etc, "systemd/system/"))).ok).toBe(true);
  expect(await fs.readdir(join(kept, "systemd/system"))).toEqual(["multi-user.target.wants"]);
  expect(await fs.readdir(join(kept, "systemd/system/multi-user.target.wants"))).toEqual(["k0s.service"]);
  await fs.rm(join(upper, "systemd"), { recursive: true });
  expect((await files.keep(join(etc, "systemd/system/multi-user.target.wants/k0s.service"))).ok).toBe(true);
  expect(await fs.readdir(join(kept, "systemd/system/multi-user.target.wants"))).toEqual([]);
});

test("removes nothing if the overlay's upper directory is missing", async () => {
  const files = createRealFiles({
    keptEtc: { directory: kept, paths: PERSISTENT_ETC_PATHS },
    etc,
    etcUpper: join(base, "nowhere"),
  });
  expect((await files.keep(join(etc, "systemd/system/"))).ok).toBe(true);
  expect((await fs.readdir(join(kept, "systemd/system"))).toSorted()).toEqual([
    "fstrim.timer",
    "multi-user.target.wants",
  ]);
});

test("does not persist a path that is not on the list", async () => {
  await createRealFiles({ keptEtc: { directory: kept, paths: PERSISTENT_ETC_PATHS }, etc }).write(
    join(etc, "motd"),
    "x",
    {
      mode: 0o644,
    },
  );
  expect(await fs.readdir(kept)).not.toContain("motd");
});
