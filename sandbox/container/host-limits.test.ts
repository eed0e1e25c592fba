import { expect, test } from "bun:test";
import { checkInotifyLimit } from "./host-limits.ts";

const LINUX_DEFAULT = "128\n";
const [REAL, SIMULATOR] = [{ isReal: true }, { isReal: false }];

test("refuses four real nodes at Linux's default limit, and prints the command that raises it", () => {
  expect(() => checkInotifyLimit(4, REAL, LINUX_DEFAULT)).toThrow(
    "this host allows 128; raise the limit with:\n  sudo sysctl -w fs.inotify.max_user_instances=1024",
  );
});

test("accepts one real node or nine simulated ones at the default limit", () => {
  expect(() => checkInotifyLimit(1, REAL, LINUX_DEFAULT)).not.toThrow();
  expect(() => checkInotifyLimit(9, SIMULATOR, LINUX_DEFAULT)).not.toThrow();
});

test("suggests a limit that is high enough for many nodes", () => {
  expect(() => checkInotifyLimit(20, REAL, "1024\n")).toThrow("max_user_instances=1312");
  expect(() => checkInotifyLimit(20, REAL, "1312\n")).not.toThrow();
});

test("accepts a host whose limit can't be read", () => {
  expect(() => checkInotifyLimit(9, REAL, "")).not.toThrow();
});
