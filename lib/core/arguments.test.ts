import { describe, expect, test } from "bun:test";
import { parseArguments } from "./arguments.ts";

const specs = [
  { name: "output", short: "o", value: "FORMAT", help: "" },
  { name: "yes", short: "y", help: "" },
  { name: "file", value: "FILE", help: "" },
];

const parse = (...argv: string[]): unknown => {
  const parsed = parseArguments(argv, specs);
  return parsed.ok ? [parsed.value.positionals, Object.fromEntries(parsed.value.flags)] : parsed.error;
};

describe("parseArguments", () => {
  test("accepts flags before or after positionals", () => {
    const expected = [["apply", "n1"], { yes: "", file: "a.yaml" }];
    expect(parse("--yes", "apply", "--file", "a.yaml", "n1")).toEqual(expected);
    expect(parse("apply", "n1", "--file=a.yaml", "-y")).toEqual(expected);
  });

  test("-- ends the flags, - is a positional and a value", () => {
    expect(parse("-y", "--", "--file", "-y")).toEqual([["--file", "-y"], { yes: "" }]);
    expect(parse("apply", "-", "--file", "-")).toEqual([["apply", "-"], { file: "-" }]);
  });

  test("accepts combined short flags and attached values such as -ojson", () => {
    for (const argv of [["-o", "json", "-y"], ["-ojson", "-y"], ["-o=json", "-y"], ["-yojson"], ["-yo", "json"]]) {
      expect(parse(...argv)).toEqual([[], { output: "json", yes: "" }]);
    }
    expect(parse("-y=no")).toBe("-y does not take a value");
    expect(parse("-yx")).toBe("unknown flag: -yx");
    expect(parse("-output", "json")).toBe("unknown flag: -output");
  });

  test("errors name the invalid flag", () => {
    expect(parse("--fiel", "a")).toBe("unknown flag: --fiel");
    expect(parse("--file")).toBe("--file requires a value: FILE");
    expect(parse("--file", "--yes")).toBe("--file requires a value: FILE");
    expect(parse("--yes=no")).toBe("--yes does not take a value");
    expect(parse("-o", "json", "--output", "text")).toBe("--output was given more than once");
  });
});
