import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createRealFiles } from "./files.ts";
import { watchPaths } from "./watch.ts";

/** This timeout catches a test that waits for an event that never comes. */
setDefaultTimeout(60_000);

const root = mkdtempSync(join(tmpdir(), "corium-watch-"));
afterAll(() => rmSync(root, { recursive: true }));

/** Runs each action in turn, waiting for a change notification after each. Returns the number of actions. */
async function countNotifiedActions(path: string, actions: readonly (() => unknown)[]): Promise<number> {
  let onNotified: (() => void) | undefined;
  const watching = watchPaths([path], () => onNotified?.());
  for (const action of actions) {
    const next = new Promise<void>((resolve) => {
      onNotified = resolve;
    });
    await action();
    await next;
    // Wait, so that further events from this action are not attributed to the next one.
    await Bun.sleep(50);
  }
  watching.close();
  return actions.length;
}

test("notifies when a file is overwritten, replaced, removed and recreated", async () => {
  const path = join(root, "a/config.yaml");
  mkdirSync(join(root, "a"));
  writeFileSync(path, "1");
  const notified = await countNotifiedActions(path, [
    () => writeFileSync(path, "2"),
    () => createRealFiles().write(path, "3", { mode: 0o600 }),
    () => rmSync(path),
    () => writeFileSync(path, "4"),
  ]);
  expect(notified).toBe(4);
});

test("notifies when a parent directory is created, moved away and recreated", async () => {
  const path = join(root, "b/stack/site.yaml");
  const make = (): void => {
    mkdirSync(join(root, "b/stack"), { recursive: true });
    writeFileSync(path, "x");
  };
  const notified = await countNotifiedActions(path, [
    make,
    () => writeFileSync(path, "y"),
    () => renameSync(join(root, "b"), join(root, "elsewhere")),
    make,
    () => writeFileSync(path, "z"),
  ]);
  expect(notified).toBe(5);
});

test("notifies when the target of a symlinked secret changes, as secret agents arrange them", async () => {
  const directory = join(root, "d");
  for (const each of ["1", "2", "elsewhere"]) mkdirSync(join(directory, each), { recursive: true });
  for (const each of ["1", "2", "elsewhere"]) writeFileSync(join(directory, each, "key"), each);
  symlinkSync("1", join(directory, "..data"));
  const path = join(directory, "key");
  symlinkSync("./..data/../..data/key", path);
  const replace = (target: string, link: string): void => {
    symlinkSync(target, `${link}.new`);
    renameSync(`${link}.new`, link);
  };
  const notified = await countNotifiedActions(path, [
    () => writeFileSync(join(directory, "1/key"), "x"),
    () => replace("2", join(directory, "..data")),
    () => writeFileSync(join(directory, "2/key"), "y"),
    () => replace(join(directory, "elsewhere/key"), path),
    () => writeFileSync(join(directory, "elsewhere/key"), "z"),
  ]);
  expect(notified).toBe(5);
});

test("survives a symlink loop, and notifies when a file replaces it", async () => {
  const path = join(root, "loop");
  symlinkSync("loop2", path);
  symlinkSync("loop", join(root, "loop2"));
  const notified = await countNotifiedActions(path, [() => createRealFiles().write(path, "1", { mode: 0o600 })]);
  expect(notified).toBe(1);
});

test("ignores sibling files, and stops notifying after close", async () => {
  const path = join(root, "c/file");
  mkdirSync(join(root, "c"));
  let count = 0;
  const watching = watchPaths([path], () => (count += 1));
  writeFileSync(join(root, "c/other"), "");
  // Events arrive in order, so once the file's own event has arrived, the sibling's has been handled.
  const own = new Promise<void>((resolve) => {
    const second = watchPaths([path], () => {
      second.close();
      resolve();
    });
  });
  expect(count).toBe(0);
  writeFileSync(path, "");
  await own;
  expect(count).toBeGreaterThan(0);
  watching.close();
  const before = count;
  const later = new Promise<void>((resolve) => {
    const third = watchPaths([path], () => {
      third.close();
      resolve();
    });
  });
  writeFileSync(path, "again");
  await later;
  expect(count).toBe(before);
});
