import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { parse } from "yaml";
import type { Result } from "../../lib/core/result.ts";
import { parseClusterFile } from "../cluster/load.ts";
import { parseDocument } from "../load.ts";
import { parseKubernetesManifest } from "../kubernetes/manifest.ts";
import { redactRawDocument } from "../secrets/redact.ts";
import { extractClusterWideBlocks } from "../edit/with-blocks.ts";
import { withDocumentField } from "../edit/with-field.ts";
import { withoutJoinBlock } from "../edit/without-join.ts";
import { parseEditableYaml } from "../edit/editable-yaml.ts";

const options = { nowMs: 0 };
const read = (text: string) => parseDocument(text, options);
const withValues = (lines: readonly string[]): string =>
  `addons:\n- name: a\n  chart: oci://r.example/a\n  values:\n${lines.map((line) => `    ${line}\n`).join("")}role: single\n`;
const textOf = (result: Result<string, unknown>): string => (result.ok ? result.value : "failed");
const repeat = (count: number, line: (index: number) => string): string[] =>
  Array.from({ length: count }, (_, index) => line(index));

describe("a document", () => {
  test("merges as the yaml library does, before and after its merge keys are written out", async () => {
    const map = fc.record({
      keys: fc.subarray(["a", "b", "c"]),
      sources: fc.array(fc.nat(), { maxLength: 3 }),
      at: fc.nat(3),
    });
    await fc.assert(
      fc.property(fc.array(map, { minLength: 2, maxLength: 5 }), (maps) => {
        const text = withValues(
          maps.map(({ keys, sources, at }, index) => {
            const own = keys.map((key) => `${key}: { from${index}: 1 }`);
            const merge = `<<: [${sources.map((source) => (index === 0 ? "{ a: 0 }" : `*m${source % index}`)).join(", ")}]`;
            return `m${index}: &m${index} { ${own.toSpliced(at, 0, merge).join(", ")} }`;
          }),
        );
        const expected: unknown = parse(text, { merge: true, maxAliasCount: -1 });
        expect(read(text).raw).toEqual(expected);
        expect(parse(String(parseEditableYaml(text)))).toEqual(expected);
      }),
    );
  });

  test("may merge at the top level, and with the tag that yq writes", () => {
    const text = "!!merge <<: { role: single }\n";
    expect(read(text).document?.role).toBe("single");
    expect(String(parseEditableYaml(text))).toBe("role: single\n");
  });

  test("reports a mistake where it is written, and none in an overridden value", () => {
    const text = "x-n: &n\n  name: A_\n  lables: {}\ncorium:\n  role: single\n  node: { <<: *n, name: a }\n";
    expect(read(text).findings).toMatchObject([{ path: "node.lables", line: 3, column: 3 }]);
    expect(read("<<: { role: single, role: single }\n").findings).toMatchObject([{ code: "duplicate-key" }]);
  });

  test("has its merged secrets redacted, also in messages", () => {
    const { raw, findings } = read(
      "x-l: &l { user: u, password: Hunter_22 }\ncorium:\n  role: single\n  node: { name: Hunter_22 }\n  registries: [{ <<: *l, host: a.example }]\n",
    );
    const shown = JSON.stringify([redactRawDocument(raw), findings]);
    expect(shown).toContain('"password":"<secret:registries[a.example].password>"');
    expect(findings).toMatchObject([{ message: expect.not.stringContaining("Hunter") }]);
  });

  test.each([
    ["empty maps", "10,000", ["m0: &m0 {}", ...repeat(40, (n) => `m${n + 1}: &m${n + 1} { <<: [*m${n}, *m${n}] }`)]],
    ["nested values", "10,000", [`m: &m { a: [${"1,".repeat(999)}] }`, ...repeat(11, (n) => `k${n}: { <<: *m }`)]],
    [
      "overridden keys",
      "10,000",
      [`m: &m { ${repeat(200, (n) => `k${n}: 1`).join(", ")} }`, `k: { <<: [${"*m, ".repeat(60)}] }`],
    ],
    ["long text", "4 MiB", [`m: &m { a: ${"x".repeat(100_000)} }`, ...repeat(50, (n) => `k${n}: { <<: *m }`)]],
    ["a map into itself", "100 levels", ["m: &m { <<: *m }"]],
    ["a map into its own value", "100 levels", ["m: &m { a: { <<: *m } }"]],
  ])("cannot exceed the limits by merging %s", (_, limit, lines) => {
    expect(read(withValues(lines)).findings).toMatchObject([{ message: expect.stringContaining(limit) }]);
  });
});

describe("writing out merge keys", () => {
  test("keeps comments, and what Helm makes of each value", () => {
    const base = [
      "m: &m",
      "  mode: 0644 # octal",
      "  off: no",
      '  word: "no"',
      "  tagged: !!str 1",
      "  none:",
      "  text: |",
      "    a, b",
    ];
    const text = withValues([...base, "k: { <<: *m, bare, list: [] }"]);
    const written = String(parseEditableYaml(text));
    expect(written).toContain("# octal");
    expect(written).not.toContain("<<");
    for (const each of [text, written])
      expect(read(each).document?.addons[0]?.values?.["k"]).toEqual({
        mode: 420,
        off: false,
        word: "no",
        tagged: "1",
        none: null,
        text: "a, b\n",
        bare: null,
        list: [],
      });
  });

  test("does not expand a document that exceeds the limits", () => {
    const text = "node: &a { <<: *a }\n";
    expect(withoutJoinBlock(text)).toBe(text);
  });

  test("lets an edit see and remove merged fields", () => {
    const text = "x-a: &a { join: { tokenFrom: { file: /t } }, node: { name: a }, k0s: {} }\ncorium: { <<: *a }\n";
    expect(read(withoutJoinBlock(text)).raw).toEqual({ node: { name: "a" }, k0s: {} });
    expect(read(textOf(withDocumentField(text, ["node", "labels"], {}))).raw).toMatchObject({
      node: { name: "a", labels: {} },
    });
    expect(textOf(extractClusterWideBlocks(text))).toBe("k0s: {}\n");
  });
});

describe("a cluster file", () => {
  const withGroup = (node: string): string => `x-till: &till
  role: worker
  document: { node: ${node} }
machines:
  - { name: a, role: controller, address: 192.0.2.1 }
  - { <<: *till, name: b, address: 192.0.2.2 }
  - { <<: *till, name: c, address: 192.0.2.3 }
`;

  test("defines a group of machines with a merge key", () => {
    const { cluster } = parseClusterFile(withGroup("{ <<: { labels: { use: till } } }"), options);
    expect(cluster?.machines[2]?.settings).toMatchObject({
      role: "worker",
      node: { name: "c", labels: { use: "till" } },
    });
  });

  test("reports a mistake in the group's document once", () => {
    expect(parseClusterFile(withGroup("{ lables: {} }"), options).findings).toMatchObject([
      { path: "x-till.document.node.…", hint: 'did you mean "labels"?', line: 3, column: 23 },
    ]);
  });
});

test("a manifest is merged as Kubernetes does it, where a merge overrides the keys above it", () => {
  expect(
    parseKubernetesManifest('a: 0\n<<: [{ a: 1, b: 1, c: 1 }, { c: 2 }]\nb: 0\nd: { "<<": {} }\ne: { <<: 1 }\n'),
  ).toMatchObject({
    objects: [{ a: 1, b: 0, c: 1, d: { "<<": {} }, e: { "<<": 1 } }],
  });
});
