import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import jsTokens from "js-tokens";
import * as z from "zod";
import { KNOWN_KERNEL_ARGUMENTS } from "../config/kernel/cmdline.ts";
import { CLOUD_INIT_MERGED_CONFIG_PATH } from "../config/sources/find-document.ts";
import { explainAllFields } from "../config/explain.ts";
import { getFieldMeta } from "../config/schema/meta.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../config/load.ts";
import { getValueAtPath, isSecretFieldPath } from "../config/path.ts";
import { documentSchema } from "../config/schema/root.ts";
import { listSchemaFields } from "../config/schema/walk.ts";
import { nodePaths } from "../lib/core/paths.ts";
import { formatFieldExplanation } from "../offline/explain-text.ts";
import { getFieldChangeClass, SECRET_FIELD_PATTERNS } from "../config/schema/table.ts";
import { findOutdatedReferencePages } from "./reference.ts";
import { INHERITABLE_PATHS } from "../config/inherited.ts";

const root = join(import.meta.dir, "..");
const fields = listSchemaFields(documentSchema);

/** A minimal instance of every block, so that the parser fills in its defaults. */
const EVERY_BLOCK = `
ups: { server: nas, user: monuser, password: secret }
role: controller
backup: {enabled: true, volumes: {path: /srv/copies}}
volumes: {}
backupStore: {senders: []}
api: {awaitConfig: false}
addons: [{name: a, chart: oci://r.example/a}]
disks: [{name: a, device: /dev/disk/by-id/a}]
raid: [{name: a, level: 1, devices: [/dev/disk/by-id/b, /dev/disk/by-id/c]}]
luks: [{name: a, device: /dev/disk/by-id/d}]
links: [{name: bond0, bond: {members: [eno1]}, routes: [{to: 192.0.2.0/24}]}]
dns: {search: [example.net]}
time: {servers: [ntp.example.net]}
wireguard: [{name: wg0, address: 10.9.0.1/24, generateKey: true}]
firewall: {operators: [192.0.2.7], allow: [{port: 443}]}
install: {disk: /dev/disk/by-id/f}
`;

describe("docs/reference", () => {
  test("is up to date (bun test/reference.ts)", async () => expect(await findOutdatedReferencePages()).toEqual([]));
});

describe("docs/reference/sources.md", () => {
  const read = (page: string): string => readFileSync(join(root, "docs", page), "utf8");

  test("names each source where the code looks for it", () => {
    const page = read("reference/sources.md");
    const { config, bakedConfig } = nodePaths();
    expect(
      [config, CLOUD_INIT_MERGED_CONFIG_PATH, bakedConfig].filter((path) => !page.includes(`\`${path}\``)),
    ).toEqual([]);
  });

  test("and the pages on kernel arguments explain each kernel argument that something reads, and no other", () => {
    const internals = read("development/node-internals.md").split(/^## /m);
    const bootLoader = internals.find((section) => section.startsWith("Arguments that the boot loader sets")) ?? "";
    const pages = read("reference/sources.md") + read("reference/kernel-arguments.md") + bootLoader;
    const documented = new Set([...pages.matchAll(/`(corium\.[a-z0-9.-]+)(?==|`)/g)].map(([, name]) => name ?? ""));
    expect(KNOWN_KERNEL_ARGUMENTS.filter((name) => !documented.has(name))).toEqual([]);
    expect(
      [...documented].filter(
        (name) => !KNOWN_KERNEL_ARGUMENTS.includes(name) && !/\.(?:config\.yaml|db|iso|part\.?)$/.test(name),
      ),
    ).toEqual([]);
  });
});

describe("every field of the schema", () => {
  test("has a description, and an example that is valid there", () => {
    const problems = fields.flatMap(({ pattern, schema }) => {
      const { description = "", examples = [] } = getFieldMeta(schema);
      const refused = examples.filter((example) => !z.safeParse(schema, example).success);
      return [
        ...(/^[A-Zf].*\.$/.test(description) ? [] : [`${pattern}: ${description}`]),
        ...(examples.length > 0 ? [] : [`${pattern}: no example`]),
        ...refused.map((example) => `${pattern}: ${JSON.stringify(example)}`),
      ];
    });
    expect(problems).toEqual([]);
    expect(fields.length).toBeGreaterThan(120);
  });

  test("with a default documents the value that the parser fills in", () => {
    const given = parseDocument(EVERY_BLOCK, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
    const minimal = parseDocument("role: controller\n", { nowMs: 0 });
    const problems = explainAllFields().flatMap(({ pattern, description, default: documentedDefault }) => {
      const isGiven = valueAt(given.raw, pattern) !== undefined;
      const filled = valueAt(isGiven ? minimal.document : given.document, pattern);
      // Skip the role, which was given, and the datastore, which depends on it. A block without a default is covered by
      // its fields.
      if (["role", "storage.type"].includes(pattern) || isBlock(pattern) || (isGiven && filled === undefined))
        return [];
      // These defaults depend on the cluster, so their descriptions state them.
      if (INHERITABLE_PATHS.some((path) => path === pattern))
        return description.includes(`Default: ${typeof filled === "string" ? filled : JSON.stringify(filled ?? true)}`)
          ? []
          : [`${pattern}: ${description}`];
      return JSON.stringify(filled) === JSON.stringify(documentedDefault)
        ? []
        : [`${pattern}: ${JSON.stringify(documentedDefault)}, but ${JSON.stringify(filled)}`];
    });
    expect(problems).toEqual([]);
    expect(explainAllFields().filter((field) => field.default !== undefined).length).toBeGreaterThan(35);
  });

  test("the examples of all blocks together are one document", () => {
    const blocks = explainAllFields().filter(({ pattern }) => !/[.[]/.test(pattern));
    const example = (pattern: string): unknown => blocks.find((block) => block.pattern === pattern)?.examples[0];
    const whole = Object.fromEntries(blocks.map(({ pattern }) => [pattern, example(pattern)]));
    const text = JSON.stringify({ ...whole, role: "controller+worker" });
    expect(parseDocument(text, { nowMs: 0 }).findings.map(({ code }) => code)).toEqual([]);
    const { document } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
    expect(Object.keys(document ?? {}).length).toBe(blocks.length);
  });

  test("is explained in at most 80 columns", () => {
    const texts = explainAllFields().map((field) => formatFieldExplanation(field));
    expect(texts.flatMap((text) => text.split("\n")).filter((line) => Bun.stringWidth(line) > 80)).toEqual([]);
    expect(texts.filter((text) => !text.includes("  example"))).toEqual([]);
  });

  test("has a day-two class, so that no change is ever silently ignored", () => {
    const leaves = fields.filter(
      ({ pattern }) =>
        !fields.some((other) => other.pattern.startsWith(`${pattern}.`) || other.pattern.startsWith(`${pattern}[]`)),
    );
    expect(
      leaves.filter(({ pattern }) => getFieldChangeClass(pattern) === undefined).map(({ pattern }) => pattern),
    ).toEqual([]);
    expect(getFieldChangeClass("cluster.nmae")).toBeUndefined();
  });

  test("that is a secret by its name is masked", () => {
    const texts = fields.filter(({ shape, pattern }) => shape.kind === "text" && isSecretFieldPath(pattern.split(".")));
    const names = texts.map(({ pattern }) => pattern).filter((pattern) => pattern !== "api.operatorCA");
    expect(names.toSorted()).toEqual([...SECRET_FIELD_PATTERNS].toSorted());
  });
});

describe("the catalogue of messages", () => {
  test("holds all message text, so no rule defines its own", async () => {
    const literals: string[] = [];
    const rules = readdirSync(join(root, "config/rules")).filter((file) => !file.endsWith(".test.ts"));
    for (const file of [
      ...rules.map((name) => `rules/${name}`),
      "findings/shape.ts",
      "yaml/yaml.ts",
      "load.ts",
      "values/calendar.ts",
    ]) {
      const tokens = [...jsTokens(await Bun.file(join(root, "config", file)).text())];
      for (const { type, value } of tokens) {
        const isText = type === "StringLiteral" || type === "NoSubstitutionTemplate" || type.startsWith("Template");
        if (isText && /[a-z]{2} [a-z]{2}/.test(value)) literals.push(`${file}: ${value}`);
      }
    }
    expect(literals).toEqual([]);
  });
});

const isBlock = (pattern: string): boolean => fields.some((field) => field.pattern.startsWith(`${pattern}.`));

/** Returns the value at a pattern such as `raid[].spares`, using the first entry of each list. */
function valueAt(document: unknown, pattern: string): unknown {
  let current = document;
  for (const name of pattern.replaceAll("[]", ".0").split(".")) current = getValueAtPath(current, [name]);
  return current;
}

test("explain advises no reset for a field that a reset of the node does not change", () => {
  const fields = explainAllFields().filter(({ pattern }) => /^(?:zfs|install|addons|network\.podCIDR)/.test(pattern));
  expect(fields.map((field) => formatFieldExplanation(field)).join("")).not.toContain("reset the node");
});
