import { expect, test } from "bun:test";
import { readPreferFlag } from "./prefer-flag.ts";

const read = (...values: string[]) =>
  readPreferFlag({ positionals: [], flags: new Map(), repeated: new Map([["prefer", values]]) });

test("reads a general choice and choices by subject", () => {
  expect(read("Backup", "/srv/a=b=disk", "c1:shop/db=5c1f09ab", "backup")).toEqual({
    ok: true,
    value: { "*": "backup", "/srv/a=b": "disk", "c1:shop/db": "5c1f09ab" },
  });
});

test.each([[["newest"]], [["=disk"]], [["shop/db="]], [["shop/db=disk", "shop/db=backup"]], [["disk", "backup"]]])(
  "refuses %j",
  (values) => expect(read(...values)).toMatchObject({ error: { code: "usage" } }),
);
