import { describe, expect, test } from "bun:test";
import { parseDocument } from "../load.ts";
import { examplesNowMs, readExampleDocuments } from "../../test/support/examples.ts";
import { extractClusterWideBlocks, mergeClusterWideBlocks } from "./with-blocks.ts";
import { withInstallBlock } from "./with-install.ts";
import { unwrap } from "../../test/support/unwrap.ts";

const NODE_DOCUMENT = `# the second controller
role: controller
node:
  name: n2 # in the cellar
cluster:
  name: shop
addons:
  - name: old
    chart: oci://r.example.com/old
backup:
  enabled: true
`;

describe("the kubernetes block", () => {
  const share = (source: string, node: string): unknown => {
    const merged = unwrap(mergeClusterWideBlocks(node, unwrap(extractClusterWideBlocks(source))));
    return parseDocument(merged, { nowMs: 0 }).written?.kubernetes ?? {};
  };
  const version = "v1.36.3+k0s.1";
  const pinned = `role: single\nkubernetes: { version: ${version}, audit: true }\n`;

  test("is shared, and each node keeps its own version", () => {
    const source = "kubernetes: { version: v1.35.4+k0s.0, podSecurity: { level: baseline } }\n";
    expect(share(source, pinned)).toEqual({ version, podSecurity: { level: "baseline" } });
    expect(share(source, "role: single\n")).toEqual({ podSecurity: { level: "baseline" } });
    expect(share("role: single\n", pinned)).toEqual({ version });
    expect(share("role: single\n", "role: single\nkubernetes: { audit: true }\n")).toEqual({});
  });

  test("is not sent if it has only a version, because an older node would refuse it", () => {
    expect(unwrap(extractClusterWideBlocks(`kubernetes: { version: ${version} }\n`))).toBe("addons: []\n");
    expect(mergeClusterWideBlocks(pinned, `kubernetes: { version: ${version} }\n`)).toMatchObject({ ok: false });
  });
});

describe("merging shared blocks into a node's document", () => {
  test("replaces its blocks with their comments and leaves everything else as written", () => {
    const source = `role: controller
node: { name: n1 }
addons:
  # for the doors
  - name: ingress
    chart: oci://r.example.com/ingress
    values: { port: 0x1f, big: 12345678901234567890 }
manifests:
  - name: site
    files:
      - name: a.yaml
        content: |
          kind: ConfigMap
`;
    const composed = unwrap(mergeClusterWideBlocks(NODE_DOCUMENT, unwrap(extractClusterWideBlocks(source))));
    expect(composed).toBe(`# the second controller
role: controller
node:
  name: n2 # in the cellar
cluster:
  name: shop
addons:
  # for the doors
  - name: ingress
    chart: oci://r.example.com/ingress
    values: { port: 0x1f, big: 12345678901234567890 }
backup:
  enabled: true
manifests:
  - name: site
    files:
      - name: a.yaml
        content: |
          kind: ConfigMap
`);
  });

  test('preserves scalars such as 0400, no and "no", even behind an anchor', () => {
    const values = "{ mode: 0400, off: no, text: \"no\", count: 1_000, digits: '010' }";
    const source = `addons:
  - { name: a, chart: oci://r.example.com/a, version: 1.2.3, values: &v ${values} }
  - { name: b, chart: oci://r.example.com/b, version: 1.2.3, values: *v }
`;
    const composed = unwrap(mergeClusterWideBlocks(NODE_DOCUMENT, unwrap(extractClusterWideBlocks(source))));
    expect(composed.split(values)).toHaveLength(3);
    const read = (text: string) => parseDocument(text, { nowMs: 0 }).document?.addons;
    expect(read(composed)).toEqual(read(`role: controller\n${source}`));
  });

  test("keeps the meaning of every documented example when its own blocks or a new install block are merged in", () => {
    for (const { name, text, parsed } of readExampleDocuments()) {
      const disk = { serial: "0123" };
      const written = [
        mergeClusterWideBlocks(text, unwrap(extractClusterWideBlocks(text))),
        withInstallBlock(text, { disk, wipe: true }),
      ].map(unwrap);
      const [same, moved] = written.map((each) => parseDocument(each, { nowMs: examplesNowMs }).document);
      expect([name, same]).toEqual([name, parsed.document]);
      expect([name, moved]).toEqual([name, { ...parsed.document, install: { disk, wipe: true } } as typeof moved]);
    }
  });

  test("removes omitted cluster-wide blocks and keeps omitted per-node blocks", () => {
    const { document } = parseDocument(unwrap(mergeClusterWideBlocks(NODE_DOCUMENT, "")), { nowMs: 0 });
    expect([document?.addons, document?.backup?.enabled]).toEqual([[], true]);
  });

  test("works when both documents are cloud-configs", () => {
    const own = "#cloud-config\ncorium:\n  role: controller\n  node: {name: n2}\n";
    const source =
      "#cloud-config\ncorium:\n  addons: [{name: a, chart: 'oci://r.example.com/a'}]\n  role: controller\n";
    const composed = unwrap(mergeClusterWideBlocks(own, unwrap(extractClusterWideBlocks(source))));
    expect(composed.startsWith("#cloud-config\n")).toBe(true);
    const { document } = parseDocument(composed, { nowMs: 0 });
    expect([document?.node.name, document?.addons.map(({ name }) => name)]).toEqual(["n2", ["a"]]);
  });

  test("expands an alias whose anchor is in another block", () => {
    const source = "cluster: {name: &n shop}\naddons: [{name: *n, chart: 'oci://r.example.com/a'}]\n";
    const blocks = unwrap(extractClusterWideBlocks(source));
    expect(blocks).not.toMatch(/[&*]n/);
    expect(parseDocument(blocks, { nowMs: 0 }).document?.addons[0]?.name).toBe("shop");
  });

  test("refuses an unsupported block, a non-map, and removing an anchor that is still in use", () => {
    expect(mergeClusterWideBlocks(NODE_DOCUMENT, "role: worker\n")).toMatchObject({
      ok: false,
      error: { code: "blocks" },
    });
    expect(mergeClusterWideBlocks(NODE_DOCUMENT, "- a\n")).toMatchObject({ ok: false, error: { code: "blocks" } });
    const tangled = "addons: [{name: &n a, chart: 'oci://r.example.com/a'}]\nnode: {name: *n}\n";
    expect(mergeClusterWideBlocks(tangled, "")).toMatchObject({ ok: false, error: { code: "not-editable" } });
  });

  test("yields valid empty blocks for a document that has none", () => {
    for (const without of ["role: single\n", ""]) {
      const blocks = unwrap(extractClusterWideBlocks(without));
      // Empty text is not a valid document, so it would make removing the last add-on fail validation.
      expect(parseDocument(blocks, { nowMs: 0 }).findings).toEqual([]);
      expect(
        parseDocument(unwrap(mergeClusterWideBlocks(NODE_DOCUMENT, blocks)), { nowMs: 0 }).document?.addons,
      ).toEqual([]);
    }
  });
});
