import { expect, test } from "bun:test";
import { redactUrl } from "./redact-url.ts";

test.each([
  ["https://user:pw@vault.example/a?token=x#y", "https://vault.example/a"],
  ["HTTPS://user:pw@vault.example/a", "https://vault.example/a"],
  ["ftp://user:pw@vault.example/a", "ftp://vault.example/a"],
  ["https://user:pw@vault.example:port/a", "the given URL"],
  ["user:pw@vault.example/a", "the given URL"],
  ["//user:pw@vault.example/a", "the given URL"],
])("hides the password in %s", (text, shown) => {
  expect(redactUrl(text)).toBe(shown);
});

test.each(["/corium/node@1.yaml", "medium:/node.yaml", "node.yaml"])("leaves %s unchanged", (text) => {
  expect(redactUrl(text)).toBe(text);
});
