import { expect, test } from "bun:test";
import { join } from "node:path";
import { ANY_TIME, parseDocument } from "../../config/load.ts";
import { renderK0s } from "../../k0s/render.ts";
import { isKept } from "../../kit/paths.ts";
import { KEPT_ETC, partOf, PARTS } from "./table.ts";

const docs = join(import.meta.dir, "../../docs");

test("each file of the examples is found again as its part's, and survives a reboot", async () => {
  const seen = new Set<string>();
  for (const name of new Bun.Glob("examples/*.yaml").scanSync(docs)) {
    const { document } = parseDocument(await Bun.file(join(docs, name)).text(), { nowMs: ANY_TIME });
    if (document === undefined) throw new Error(`${name} is not valid`);
    const k0s = renderK0s({ document, addresses: { apiAddress: "192.0.2.2" } });
    for (const part of PARTS) {
      for (const { path } of part.render({ document, hostname: "n1", k0s })) {
        const survives = path.startsWith("/var/") || isKept(KEPT_ETC, path);
        expect([path, partOf(path)?.name, survives]).toEqual([path, part.name, part.isKept]);
        seen.add(part.name);
      }
    }
  }
  expect(PARTS.map(({ name }) => name).filter((name) => !seen.has(name))).toEqual([]);
});

test("all that the first release kept is still kept, and not the whole of /etc", () => {
  const released =
    "machine-id hostname hosts corium/ crypttab k0s/ systemd/network/ systemd/system/ mdadm/mdadm.conf.d/ ssh/";
  for (const path of released.split(" ")) expect(KEPT_ETC).toContain(`/etc/${path}`);
  expect(isKept(KEPT_ETC, "/etc/passwd")).toBe(false);
});

test("docs/architecture.md has the parts in their order", async () => {
  const [, section = ""] = /## Parts\n(.*?)\n## /s.exec(await Bun.file(join(docs, "architecture.md")).text()) ?? [];
  expect([...(section.match(/(?<=^\| `)[^`]+/gm) ?? [])]).toEqual(PARTS.map(({ name }) => name));
});
