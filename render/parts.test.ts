import { expect, test } from "bun:test";
import { join } from "node:path";
import { isClusterFile } from "../config/cluster/detect.ts";
import type { Document } from "../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../config/load.ts";
import { findDocumentFieldPatterns } from "../config/schema/table.ts";
import { isMap } from "../k0s/merge.ts";
import { renderK0sConfig } from "../k0s/render.ts";
import { isPersistentPath } from "../lib/core/paths.ts";
import { renderNodeConfig } from "./node-config.ts";
import { PERSISTENT_ETC_PATHS, findConfigPartForPath, NODE_CONFIG_PARTS } from "./parts.ts";

const docs = join(import.meta.dir, "../docs");
const addresses = { apiAddress: "192.0.2.2" };
const files = await Array.fromAsync(new Bun.Glob("examples/*.yaml").scan(docs), async (name) => ({
  name,
  text: await Bun.file(join(docs, name)).text(),
}));
const examples = files
  .filter(({ text }) => !isClusterFile(text))
  .map(({ name, text }) => {
    const { document } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
    if (document === undefined) throw new Error(`${name} is not valid`);
    return document;
  });

test("every file rendered from the examples maps back to its part and survives a reboot", () => {
  const seen = new Set<string>();
  for (const document of examples) {
    const k0s = renderK0sConfig({ document, addresses });
    for (const part of NODE_CONFIG_PARTS) {
      for (const { path } of part.render({ document, hostname: "n1", addresses, k0s })) {
        const survives = path.startsWith("/var/") || isPersistentPath(PERSISTENT_ETC_PATHS, path);
        expect([path, findConfigPartForPath(path)?.name, survives]).toEqual([path, part.name, part.isKept]);
        seen.add(part.name);
      }
    }
  }
  expect(NODE_CONFIG_PARTS.map(({ name }) => name).filter((name) => !seen.has(name))).toEqual([]);
});

/** Returns a copy without the field at this path, removing it from every entry of any list along the way. */
function without(value: unknown, [key, ...below]: readonly string[]): unknown {
  if (key === undefined) return undefined;
  if (Array.isArray(value)) return value.map((entry) => without(entry, [key, ...below]));
  return isMap(value) && key in value ? { ...value, [key]: without(value[key], below) } : value;
}

test("every field that may change in service is rendered by some part", () => {
  const rendered = (document: unknown): unknown => {
    try {
      return renderNodeConfig({ document: document as Document, hostname: "n1", machineId: "0".repeat(32), addresses });
    } catch {
      return "can't be rendered without it";
    }
  };
  const changeableFields = findDocumentFieldPatterns(
    ({ class: changeClass }) => changeClass === "safe" || changeClass === "guarded",
  );
  const unrendered = changeableFields
    .filter((pattern) => !changeableFields.some((parent) => /^[.[]/.test(pattern.replace(parent, ""))))
    // The daemon reads these fields directly from the document.
    .filter((pattern) => !pattern.startsWith("api.") && pattern !== "k0s.certificateRenewal")
    // A parsed document has no firewall block if this field is false.
    .filter((pattern) => pattern !== "firewall.enabled")
    // A secret is always rendered as a placeholder, whatever its value or source.
    .filter((pattern) => !/\.(?:authPass|password|privateKey|valuesFrom|contentFrom)/.test(pattern))
    .filter((pattern) => {
      const path = pattern.replaceAll("[]", "").split(".");
      return examples.every((document) => Bun.deepEquals(rendered(document), rendered(without(document, path))));
    });
  expect(changeableFields).toContain("node.sysctls");
  expect(unrendered).toEqual([]);
});

test("keeps every /etc path that the first release kept, but not all of /etc", () => {
  const released =
    "machine-id hostname hosts corium/ crypttab k0s/ systemd/network/ systemd/system/ mdadm/mdadm.conf.d/ ssh/";
  for (const path of released.split(" ")) expect(PERSISTENT_ETC_PATHS).toContain(`/etc/${path}`);
  expect(isPersistentPath(PERSISTENT_ETC_PATHS, "/etc/passwd")).toBe(false);
});

test("docs/development/node-internals.md lists the parts in order", async () => {
  const [, section = ""] =
    /## Parts\n(.*?)\n## /s.exec(await Bun.file(join(docs, "development/node-internals.md")).text()) ?? [];
  expect([...(section.match(/(?<=^\| `)[^`]+/gm) ?? [])]).toEqual(NODE_CONFIG_PARTS.map(({ name }) => name));
});
