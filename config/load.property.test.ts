/** Property tests: for any input, parsing returns a result, every finding has a position, and no secret is shown. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import * as fc from "fast-check";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { formatFinding } from "../lib/core/finding.ts";
import { decodeLossily } from "../lib/core/text.ts";
import { parseDocument } from "./load.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const nowMs = Date.UTC(2027, 0, 1);
const examplesDirectory = join(import.meta.dir, "../docs/examples");
const examples = readdirSync(examplesDirectory).map((name) => readFileSync(join(examplesDirectory, name), "utf8"));

const KEY_A = "7hDUcKsaepawVY5NXmcH92omo1dQvB2Kj1v7LE4IcGc=";
const KEY_B = "gjEfJTaIkDa4lAGR1q0xkDEGnn96hw/IMWgj0Cl5YjU=";
const secrets = ["H4sIAAAAtokensecret", "vrrpPw77", KEY_A, KEY_B, "correct-horse-battery"];
const withSecrets = `role: controller+worker
cluster:
  name: harbour
  endpoint: 192.0.2.100
join:
  token: H4sIAAAAtokensecret
ha:
  enabled: true
  interface: eno1
  authPass: vrrpPw77
  virtualIP: 192.0.2.100/24
luks:
  - name: vault
    device: /dev/disk/by-id/a
    passphrase: correct-horse-battery
    mountPoint: /srv/vault
wireguard:
  - name: wg0
    privateKey: ${KEY_A}
    address: 10.9.0.1/24
    peers:
      - publicKey: oaz/T6GntS+g8BFaovEUO64kxo89I2d5WO77wRV9RH4=
        presharedKey: ${KEY_B}
        allowedIPs: [10.9.0.2/32]
`;

/**
 * Generates one editing mistake: characters deleted or inserted, or a line deleted, duplicated, reindented or moved.
 */
const typo = fc.record({
  kind: fc.constantFrom("cut", "insert", "line-gone", "line-twice", "indent", "outdent", "swap"),
  at: fc.nat(),
  text: fc.constantFrom(
    ":",
    " ",
    "- ",
    "\n",
    "\t",
    "{",
    "}",
    "[",
    "]",
    "*",
    "&",
    "!",
    "'",
    '"',
    "#",
    "null",
    "%",
    "@",
    "|",
    ">",
  ),
  length: fc.integer({ min: 1, max: 6 }),
});
type Typo = typeof typo extends fc.Arbitrary<infer T> ? T : never;

function applyTypo(text: string, { kind, at, text: added, length }: Typo): string {
  const offset = at % (text.length + 1);
  const lines = text.split("\n");
  const line = at % lines.length;
  const current = lines[line] ?? "";
  switch (kind) {
    case "cut":
      return text.slice(0, offset) + text.slice(offset + length);
    case "insert":
      return text.slice(0, offset) + added + text.slice(offset);
    case "line-gone":
      return lines.toSpliced(line, 1).join("\n");
    case "line-twice":
      return lines.toSpliced(line, 0, current).join("\n");
    case "indent":
      return lines.with(line, `  ${current}`).join("\n");
    case "outdent":
      return lines.with(line, current.replace(/^ {1,2}/, "")).join("\n");
    case "swap":
      return lines
        .toSpliced(line, 1)
        .toSpliced((line + length) % lines.length, 0, current)
        .join("\n");
    default:
      return text;
  }
}

function check(text: string): string {
  const { findings, document } = parseDocument(text, { file: "n.yaml", nowMs });
  expect(document === undefined).toBe(findings.some(({ severity }) => severity === "error"));
  for (const { line, column, message } of findings) {
    expect(line).toBeGreaterThan(0);
    expect(column).toBeGreaterThan(0);
    expect(message.length).toBeGreaterThan(0);
  }
  return JSON.stringify(findings) + findings.map(formatFinding).join("\n");
}

describe("any text", () => {
  test("random input never crashes the parser", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "binary", maxLength: 300 }), (text) => void check(text)),
      { numRuns: 400 },
    );
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => void check(decodeLossily(bytes))),
      { numRuns: 300 },
    );
  });

  test("any JSON under any field never crashes", async () => {
    const keys = [
      "role",
      "cluster",
      "network",
      "join",
      "node",
      "addons",
      "manifests",
      "ha",
      "upgrades",
      "backup",
      "raid",
    ];
    const more = ["luks", "disks", "zfs", "wireguard", "api", "k0s", "kubernetes", "install", "storage"];
    const any = fc.dictionary(fc.constantFrom(...keys, ...more), fc.jsonValue({ maxDepth: 4 }), { minKeys: 1 });
    await fc.assert(
      fc.property(any, (value) => void check(JSON.stringify(value))),
      { numRuns: 500 },
    );
  });

  test("examples with typos never crash the parser", async () => {
    await fc.assert(
      fc.property(fc.constantFrom(...examples), fc.array(typo, { minLength: 1, maxLength: 4 }), (text, typos) => {
        check(typos.reduce(applyTypo, text));
      }),
      { numRuns: 800 },
    );
  });

  test("a document with one typo never reveals a secret", async () => {
    check(withSecrets);
    await fc.assert(
      fc.property(typo, (one) => {
        const output = check(applyTypo(withSecrets, one));
        for (const secret of secrets) expect(output).not.toContain(secret);
      }),
      { numRuns: 3000 },
    );
  });

  test("parsing finishes for a megabyte of brackets, aliases or keys", () => {
    check(`role: single\nx: ${"[".repeat(1_000_000)}`);
    check(`role: single\nk0s: {patch: {a: &a [x], b: [${"*a, ".repeat(200_000)}]}}\n`);
    check(`role: single\nnode: {labels: {${Array.from({ length: 40_000 }, (_, i) => `k${i}: v`).join(", ")}}}\n`);
  }, 80_000);
});
