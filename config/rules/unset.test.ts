import { describe, expect, test } from "bun:test";
import { SAMPLE_WIREGUARD_KEY, testRuleCases } from "../../test/support/rule-cases.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../load.ts";

const peer = (line: string): string => `role: single
wireguard:
  - name: wg0
    address: 10.9.0.1/24
    generateKey: true
    peers:
      - publicKey: ${SAMPLE_WIREGUARD_KEY}
        allowedIPs: [10.9.0.2/32]
        ${line}
`;
const unsetCa = "role: single\napi:\n  operatorCA:\n";

describe("a secret that is written without a value", () => {
  testRuleCases([
    ["is refused for the operator CA, because anyone could then claim the node", unsetCa, "missing api.operatorCA"],
    ["is refused for a preshared key", peer("presharedKey:"), "missing wireguard[0].peers[0].presharedKey"],
    ["counts as absent if it is an explicit null", "role: single\napi: {enabled: true, operatorCA: null}\n"],
    [
      "counts as absent if the From field is set",
      "role: single\napi:\n  operatorCA:\n  operatorCAFrom: {file: /ca.pem}\n",
      "no-value api.operatorCA",
    ],
    [
      "counts as absent if the API is disabled",
      "role: single\napi:\n  enabled: false\n  operatorCA:\n",
      "no-value api.operatorCA",
    ],
  ]);

  test("is accepted in a document that the node already runs", () => {
    expect(parseDocument(unsetCa, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).findings).toEqual([]);
  });
});

const listEmptyKeys = (text: string) =>
  parseDocument(text, { nowMs: 0 }).findings.filter(({ code }) => code === "no-value");

test("tells how to get the defaults of a block without a value", () => {
  expect(listEmptyKeys("role: single\nvolumes:\n")).toMatchObject([{ hint: expect.stringContaining("volumes: {}") }]);
});

test.each([
  ["cluster.name", "role: single\ncluster:\n  name:\n"],
  ["cluster.endpoint", "role: controller\ncluster:\n  endpoint:\n"],
  ["node.name", "role: single\nnode:\n  name:\n"],
  ["wireguard[0].peers[0].endpoint", peer("endpoint:")],
  ["ha.interface", "role: controller\nha:\n  interface:\n"],
  ["proxy.https", "role: single\nproxy:\n  http: http://proxy:3128\n  https:\n"],
  ["registries[0].ca", "role: single\nregistries:\n  - host: r.lan\n    ca:\n"],
])("refuses %s without a value, and understands an explicit null", (path, text) => {
  expect(listEmptyKeys(text)).toMatchObject([{ severity: "error", path }]);
  expect(parseDocument(text.replace(/:\n$/, ": null\n"), { nowMs: 0 }).document).toBeDefined();
});

test.each([
  ["join", "role: controller\njoin:\n"],
  [
    "registries[0].password",
    "role: single\nregistries: [{ host: r.lan, user: a, password: , passwordFrom: { file: /p } }]\n",
  ],
  ["links", "role: single\nlinks:\n"],
  ["links[0].addresses", "role: single\nlinks:\n  - match: eno1\n    addresses:\n"],
  ["dns.servers", "role: single\ndns:\n  servers:\n"],
  ["time.servers", "role: single\ntime:\n  servers:\n"],
  ["trust.certificates", "role: single\ntrust:\n  certificates:\n"],
  ["registries[0].mirrors", "role: single\nregistries:\n  - host: docker.io\n    mirrors:\n"],
  ["access.ssh", "role: single\naccess:\n  ssh:\n"],
])("only warns about an empty %s, which loses nothing", (path, text) => {
  expect(parseDocument(text, { nowMs: 0 }).document).toBeDefined();
  expect(listEmptyKeys(text)).toMatchObject([{ severity: "warning", path }]);
});
