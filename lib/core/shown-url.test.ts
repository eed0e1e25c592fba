import { expect, test } from "bun:test";
import { shownUrl } from "./shown-url.ts";

test.each([
  ["https://user:pw@vault.example/a?token=x#y", "https://vault.example/a"],
  ["HTTPS://user:pw@vault.example/a", "https://vault.example/a"],
  ["ftp://user:pw@vault.example/a", "ftp://vault.example/a"],
  ["https://user:pw@vault.example:port/a", "the given URL"],
  ["user:pw@vault.example/a", "the given URL"],
  ["//user:pw@vault.example/a", "the given URL"],
])("a mistyped URL was shown with its password: %s", (text, shown) => {
  expect(shownUrl(text)).toBe(shown);
});

test.each(["/corium/node@1.yaml", "medium:/node.yaml", "node.yaml"])("%s is shown as it is", (text) => {
  expect(shownUrl(text)).toBe(text);
});
