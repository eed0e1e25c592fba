/**
 * Runs every case in testdata/cases/render.jsonl through the functions that `corium render` uses. The cases are those of
 * an upgraded cluster, which keeps the old defaults.
 */
import { expect, test } from "bun:test";
import { parse } from "yaml";
import { parseDocument } from "../config/load.ts";
import { chooseAddressesToRecord } from "../k0s/addresses.ts";
import { findClusterConfigViolations } from "../k0s/schema.ts";
import { renderNodeConfig } from "../render/node-config.ts";
import { readCaseTable } from "./support/cases.ts";
import { migrateOldDefaults } from "../config/old-defaults.ts";

interface RenderCase {
  readonly name: string;
  readonly document: string;
  readonly hostname: string;
  readonly address: string | null;
  readonly k0sYaml: object | null;
  readonly argv: readonly string[];
}

const cases = readCaseTable<RenderCase>("render");
const NOW = Date.UTC(2026, 5, 1);

/**
 * Normalizes a config for comparison. Empty maps are dropped, and chart values are parsed and must mean the same in
 * YAML 1.1 and 1.2.
 */
function normalize(value: unknown, key?: string): unknown {
  if (key === "values" && typeof value === "string") {
    const [yaml11, yaml12] = [parse(value, { version: "1.1" }), parse(value, { version: "1.2" })] as unknown[];
    expect(yaml11).toEqual(yaml12);
    return yaml12;
  }
  if (Array.isArray(value)) return value.map((item) => normalize(item));
  if (typeof value !== "object" || value === null) return value;
  const entries = Object.entries(value).map(([name, item]) => [name, normalize(item, name)] as const);
  const isEmpty = (item: unknown): boolean =>
    typeof item === "object" && item !== null && Object.keys(item).length === 0;
  return Object.fromEntries(entries.filter(([, item]) => !isEmpty(item)));
}

for (const testCase of cases) {
  test(`render: ${testCase.name}`, () => {
    const { document, findings } = parseDocument(testCase.document, {
      nowMs: NOW,
      inherited: migrateOldDefaults(testCase.document),
    });
    expect(findings.filter(({ severity }) => severity === "error")).toEqual([]);
    if (document === undefined) throw new Error("no document");
    const { hostname } = testCase;
    const addresses = chooseAddressesToRecord(document, testCase.address ?? undefined);
    const rendered = renderNodeConfig({ document, hostname, machineId: "0123", addresses });
    const text = rendered.files.find(({ path }) => path === "/etc/k0s/k0s.yaml")?.content;
    if (testCase.k0sYaml === null) expect(text).toBeUndefined();
    else {
      const [yaml11, yaml12] = [
        parse(text ?? "", { version: "1.1" }),
        parse(text ?? "", { version: "1.2" }),
      ] as unknown[];
      expect(yaml11).toEqual(yaml12);
      expect(normalize(yaml12)).toEqual(normalize(testCase.k0sYaml));
      const filled = parse((text ?? "").replace(/<secret:[^>]+>/g, "xxxxxxxx")) as unknown;
      expect(findClusterConfigViolations(filled)).toEqual([]);
    }
    expect(rendered.argv.map((argv) => argv.slice(argv.indexOf("install")))).toEqual([[...testCase.argv]]);
  });
}

test("render: a new cluster gets the safe defaults as arguments", () => {
  const { document } = parseDocument("role: single\n", { nowMs: NOW });
  if (document === undefined) throw new Error("no document");
  const { files, argv } = renderNodeConfig({ document, hostname: "n1", machineId: "0123", addresses: {} });
  const config = parse(files.find(({ path }) => path === "/etc/k0s/k0s.yaml")?.content ?? "");
  expect(findClusterConfigViolations(config)).toEqual([]);
  expect(config.spec.api.extraArgs).toMatchObject({
    "admission-control-config-file": "/etc/k0s/admission.corium.yaml",
    "audit-policy-file": "/etc/k0s/audit-policy.corium.yaml",
    "encryption-provider-config": "/var/lib/k0s/pki/corium-encryption-on.json",
  });
  expect(argv.flat().join(" ")).toContain("--kubelet-root-dir /var/lib/kubelet");
});
