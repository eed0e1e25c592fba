/** Tests that findings have the right path, line and column, however the document is formatted. */
import { describe, expect, test } from "bun:test";
import { parseDocument } from "../load.ts";

const positions = (text: string): readonly string[] =>
  parseDocument(text, { file: "n.yaml", nowMs: 0 }).findings.map(
    ({ path, line, column }) => `${line}:${column} ${path}`,
  );

describe("a finding's position", () => {
  test("is the entry itself in nested lists", () => {
    const text = `role: single
raid:
  - name: a
    level: 1
    devices:
      - /dev/disk/by-id/a
      - serial: x
        size: 1
  - {name: b, level: 1, devices: [/dev/disk/by-id/c, {minSize: 5},
      /dev/sda1]}
wireguard:
- name: wg0
  address: [10.9.0.1/24,
    10.9.0.1]
  generateKey: true
`;
    expect(positions(text)).toEqual([
      "8:9 raid[0].devices[1].size",
      "9:64 raid[1].devices[1].minSize",
      "10:7 raid[1].devices[2]",
      "14:5 wireguard[0].address[1]",
    ]);
  });

  test("is correct for quoted keys, and the path is quoted too", () => {
    const text = `'role': single
"node":
  'labels':
    "example.com/x": 1
    ? 'a.b'
    : 2
`;
    expect(positions(text)).toEqual(['4:22 node.labels["example.com/x"]', '6:7 node.labels["a.b"]']);
  });

  test("is the same with CRLF or CR line endings and with a byte order mark", () => {
    const text = "role: single\nnode:\n  taints:\n    - {key: a, effect: Nope}\n    - key: b\n";
    const expected = ["4:24 node.taints[0].effect", "5:7 node.taints[1].effect"];
    expect(positions(text)).toEqual(expected);
    expect(positions(text.replaceAll("\n", "\r\n"))).toEqual(expected);
    expect(positions(text.replaceAll("\n", "\r"))).toEqual(expected);
    expect(positions(`\ufeff${text}`)).toEqual(expected);
  });

  test("counts columns as editors do: é is one column and 😀 is two", () => {
    expect(positions("role: single\nnode: {labels: {a: 'é', b: 3}}\n")).toEqual([
      "2:20 node.labels.a",
      "2:28 node.labels.b",
    ]);
    expect(positions('role: single\nnode: {labels: {"a": "😀", b: 3}}\n')).toEqual([
      "2:22 node.labels.a",
      "2:31 node.labels.b",
    ]);
    expect(positions("# 漢字\nrole: ½\n")).toEqual(["2:7 role"]);
  });

  test("counts a tab as one column", () => {
    expect(positions("role:\tsingle\nnode:\t{name:\tA}\n")).toEqual(["2:14 node.name"]);
    expect(positions("role: single\t# a\nnode:\n\tname: a\n")).toEqual(["3:1 "]);
  });

  test("is the first line of a block or folded scalar", () => {
    expect(positions("role: single\napi:\n  operatorCA: |\n    nothing\n    at all\n")).toEqual([
      "3:15 api.operatorCA",
    ]);
    expect(positions("role: single\nnode:\n  name: >-\n    A\n    b\n")).toEqual(["3:9 node.name"]);
  });

  test("has the same path inside a cloud-config as in a standalone document", () => {
    expect(positions("#cloud-config\ncorium:\n  node: {nam: a}\n")).toEqual(["3:10 node.nam"]);
  });

  test("determines the order in which all findings are reported", () => {
    const text =
      "role: boss\ncluster: {name: A, nme: b}\nstorage: {type: ext4}\nupgrades: {automatic: always}\nfoo: 1\n";
    expect(positions(text)).toEqual([
      "1:7 role",
      "2:17 cluster.name",
      "2:20 cluster.nme",
      "3:17 storage.type",
      "4:23 upgrades.automatic",
      "5:1 foo",
    ]);
  });
});
