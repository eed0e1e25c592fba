/** Regression tests for findings whose position, message or hint used to be misleading. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { formatFinding } from "../../lib/core/finding.ts";
import { parseDocument } from "../load.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const formattedFindings = (text: string): string =>
  parseDocument(text, { nowMs: Date.UTC(2027, 0, 1) })
    .findings.map(formatFinding)
    .join("\n");

describe("YAML", () => {
  test.each([
    ["role: [single", "1:14"],
    ["node: {name: a\n", "2:1"],
    ["role: single\naddons: [{name: a},\n{name: b}]\n", "3:1"],
  ])("reports the unclosed bracket in %j, not an indentation error on earlier lines", (text, at) => {
    expect(formattedFindings(text)).toStartWith(
      `${at}: error: a bracket is not closed, or a line inside the brackets is not indented\n`,
    );
  });

  test("reports 14,000 unindented lines inside a bracket as a bracket error, not as deep nesting", () => {
    const text = `role: single\naddons: [{name: a},\n${"{name: a},\n".repeat(14_000)}{name: b}]\n`;
    expect(formattedFindings(text)).toContain("a bracket is not closed, or a line inside the brackets is not indented");
    expect(formattedFindings(text)).not.toContain("deep");
  });

  test("reports a NUL byte at its position", () => {
    expect(formattedFindings("role: single\nnode: {name: a\0b}\n")).toStartWith(
      "2:15: error: the document contains a NUL byte\n",
    );
  });

  test("refuses a lone surrogate, which can arrive in a JSON request", () => {
    expect(formattedFindings("role: single\nnode: {name: a\ud83d}\n")).toStartWith(
      "2:15: error: invalid Unicode character",
    );
    expect(formattedFindings("\ude07")).toStartWith("1:1: error: invalid Unicode character");
    expect(formattedFindings("node: {name: 😇}\n")).not.toContain("invalid Unicode character");
    // An escaped lone surrogate is refused too, because it would be altered in every file generated from it.
    expect(formattedFindings('role: single\naddons: [{name: a, chart: "b/\\ud83d"}]\n')).toContain(
      "addons[0].chart: invalid Unicode character",
    );
    expect(formattedFindings('role: single\naddons: [{name: a, chart: "b/\\ud83d\\ude07"}]\n')).not.toContain(
      "invalid Unicode character",
    );
  });

  test("reports an oversized document by the limit, not by a partial byte count", () => {
    expect(formattedFindings("#".repeat(2 ** 20 + 1))).toStartWith("1:1: error: the document is larger than 1 MiB\n");
  });
});

describe("pasted text", () => {
  test("points out a no-break space or an invisible character", () => {
    expect(formattedFindings("role:\u00a0single\n")).toContain("column 6 of this line has a no-break space (U+00A0)");
    expect(formattedFindings("role: single\nnode:\n  name:\u00a0c1\n")).toContain(
      "column 8 of this line has a no-break space (U+00A0)",
    );
    expect(formattedFindings('role: single\nnode: {name: "c1\u200b"}\n')).toContain("an invisible character (U+200B)");
    expect(formattedFindings("\ufeffrole: singel # a\u00a0b\n")).toContain("did you mean single?");
  });

  test("recognizes a Markdown code fence", () => {
    expect(formattedFindings("```yaml\nrole: single\n```\n")).toContain("remove the lines with ```");
  });

  test("recognizes an unrendered template placeholder", () => {
    for (const text of ["node: {name: {{ host }}}", "node:\n  name: {{ host }}", "node:\n  name: {{ host }}-1"]) {
      expect(formattedFindings(`role: single\n${text}\n`)).toContain("an unrendered template placeholder");
    }
    expect(parseDocument("role: single\nnode:\n  name: {{ host }}\n", { nowMs: 0 }).findings).toHaveLength(1);
    expect(formattedFindings('role: single\naddons: [{name: a, chart: "oci://a/b", values: {a: "{{ x }}"}}]\n')).toBe(
      "",
    );
  });
});

describe("unknown keys", () => {
  test("suggests corium for coriun", () => {
    expect(formattedFindings("coriun:\n  role: single\n")).toContain('did you mean "corium" instead of "coriun"?');
  });

  test("says where the keys of a k0s.yaml belong", () => {
    for (const text of ["extensions: {helm: {}}", "k0s: {extensions: {helm: {}}}"]) {
      expect(formattedFindings(`role: single\n${text}\n`)).toContain(
        "put charts in addons, and other extensions settings from k0s.yaml",
      );
    }
    expect(formattedFindings("role: single\nk0s: {spec: {}}\n")).toContain(
      "spec settings from k0s.yaml under k0s.patch",
    );
  });

  test("suggests indenting a field that follows its empty block", () => {
    expect(formattedFindings("role: single\nnode:\nname: x\n")).toContain(
      "name is a field of node: above; indent the line if it belongs there",
    );
    expect(formattedFindings("role: single\nnode: {}\nname: x\n")).toContain('did you mean "node"?');
    expect(formattedFindings("role: single\nwireguard:\nlistenPort: 1\n")).toContain("is a field of wireguard: above");
  });
});

describe("values", () => {
  test("does not suggest Infinity or NaN when .inf or .nan is given for a number", () => {
    for (const value of [".inf", "-.inf", ".nan", "1e400"]) {
      const output = formattedFindings(`role: controller\nha: {virtualRouterID: ${value}}\n`);
      expect(output).toContain(`expected an integer, got the number ${value}`);
      expect(output).not.toMatch(/Infinity|NaN/);
    }
  });

  test("refuses infinity and NaN in add-on values and k0s.patch", () => {
    const text = `role: single
addons: [{name: a, chart: "oci://a/b", values: {a: .inf, b: [.nan], c: 1e400, d: 1e30}}]
k0s: {patch: {spec: {x: -.inf}}}
`;
    const found = parseDocument(text, { nowMs: 0 }).findings.map(({ code, path }) => `${code} ${path}`);
    expect(found.slice(0, 3)).toEqual(["a", "b[0]", "c"].map((at) => `value addons[0].values.${at}`));
    expect(found.at(-1)).toBe("value k0s.patch.spec.x");
  });

  test("does not suggest a specific k0s release for an incomplete version", () => {
    expect(formattedFindings("role: single\nkubernetes: {version: v1.36.4}\n")).not.toMatch(/k0s\.\d/);
  });

  test("lists the characters that a repository name really allows", () => {
    const text = (name: string): string =>
      `role: single\naddons: [{name: a, chart: "oci://r/a", repository: {name: "${name}", url: "https://r.example"}}]\n`;
    expect(formattedFindings(text("r/s"))).toContain("letters, digits, dots, _ and -, starting with a letter or digit");
    expect(formattedFindings(text(`r.${"s".repeat(40)}`))).toBe("");
  });

  test("does not claim that an IPv6 address with two :: has a port", () => {
    expect(formattedFindings('role: single\ncluster: {endpoint: "2001:db8::1::2"}\n')).not.toContain(
      "must not include a port",
    );
    for (const text of ["a.example:6443", "192.0.2.1:6443", "[2001:db8::1]:6443"]) {
      expect(formattedFindings(`role: single\ncluster: {endpoint: "${text}"}\n`)).toContain("must not include a port");
    }
  });
});

test("lists the allowed values instead of suggesting quotes when an enum field is `true`", () => {
  const [finding] = parseDocument("role: single\nupgrades: {automatic: true}\n", { nowMs: 0 }).findings;
  expect(finding?.path).toBe("upgrades.automatic");
  expect(JSON.stringify(finding)).not.toContain("quote the");
  expect(JSON.stringify(finding)).toContain("download");
});

describe("a hint does not lead to the next error", () => {
  const addon = (fields: string): string => `addons: [{name: a, chart: oci://r/a, ${fields}}]`;

  test.each([
    [addon("timeout: 600"), "add a unit, as in 600s"],
    [addon("timeout: 5"), "e.g. 90s"],
    ["api: {operatorCAFrom: {file: /ca, waitFor: 30}}", "add a unit, as in 30s"],
    ["install: {disk: {minSize: 500}}", "use a number with a unit"],
    ["upgrades: {maxDownloadRate: 2000}", "use bits per second"],
  ])("%s is not told to add quotes", (block, hint) => {
    expect(formattedFindings(`role: single\n${block}`)).toContain(`hint: ${hint}`);
    expect(formattedFindings(`role: single\n${block}`)).not.toContain("expected a string");
  });

  test.each([
    [addon("repository: {name: r, url: oci://r, username: u}"), "username", "user"],
    ["registries: [{host: r.example, username: u}]", "username", "user"],
    ["backup: {s3: {secret_key: s}}", "secret_key", "secretAccessKey"],
    [addon("targetNamespace: a"), "targetNamespace", "namespace"],
    ["dns: {nameservers: [192.0.2.53]}", "nameservers", "servers"],
  ])("%s gets Corium's name for another tool's key", (block, key, field) => {
    expect(formattedFindings(`role: single\n${block}`)).toContain(
      `.${key}: unknown key "${key}"\n  hint: did you mean "${field}"?`,
    );
  });
});
