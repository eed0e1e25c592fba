import { expect, test } from "bun:test";
import { parseForeignYamlFile } from "./foreign-yaml.ts";

test("keeps the spelling of scalars, merges maps, and takes the last of two equal keys", () => {
  const parsed = parseForeignYamlFile(
    Buffer.from("%YAML 1.1\n---\na: &a {x: 0123, z: 1}\nb: {<<: *a, z: ~}\nc: 1\nc: True"),
  );
  expect(parsed).toEqual({ ok: true, value: { a: { x: "0123", z: "1" }, b: { x: "0123", z: "" }, c: "True" } });
});

test("accepts every line ending that YAML allows", () => {
  expect(parseForeignYamlFile(Buffer.from("a: 1\rb: 2\r\n"))).toEqual({ ok: true, value: { a: "1", b: "2" } });
});

test.each([
  ["nested brackets", "[".repeat(400_000), "more than 100 levels deep on line 1"],
  ["deep indentation", Array.from({ length: 102 }, (_, depth) => `${" ".repeat(depth)}a:`).join("\n"), "100 levels"],
  ["a large file", "#".repeat(1024 * 1024 + 1), "larger than 1 MiB"],
  ["many aliases", `a: &a [${"1,".repeat(100)}]\nb: [${"*a,".repeat(100)}]`, "more than 10,000 values"],
  ["large aliases", `a: &a ${"x".repeat(50_000)}\nb: [${"*a,".repeat(100)}]`, "4 MiB"],
  ["a list that contains itself", "a: &a [*a]", "100 levels"],
  ["a map that merges itself", "a: &a {<<: *a}", "100 levels"],
  ["a second document", "a: 1\n---\nb: 2", "invalid YAML on line 2"],
  ["an alias without an anchor", "version: *a", "aliases must refer"],
])("refuses %s", (_, text, message) => {
  expect(parseForeignYamlFile(Buffer.from(text))).toEqual({ ok: false, error: expect.stringContaining(message) });
});
