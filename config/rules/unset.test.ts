import { describe, expect, test } from "bun:test";
import { KEY, ruleCases } from "../../test/support/rule-cases.ts";
import { ANY_TIME, parseDocument } from "../load.ts";

const peer = (line: string): string => `role: single
wireguard:
  - name: wg0
    address: 10.9.0.1/24
    generateKey: true
    peers:
      - publicKey: ${KEY}
        allowedIPs: [10.9.0.2/32]
        ${line}
`;
const unsetCa = "role: single\napi:\n  operatorCA:\n";

describe("a secret that is written without a value", () => {
  ruleCases([
    ["left the node to whoever claimed it first", unsetCa, "missing api.operatorCA"],
    ["left the tunnel without a preshared key", peer("presharedKey:"), "missing wireguard[0].peers[0].presharedKey"],
    ["is none where null says so", "role: single\napi: {enabled: true, operatorCA: null}\n"],
    ["is none where the other field has it", "role: single\napi:\n  operatorCA:\n  operatorCAFrom: {file: /ca.pem}\n"],
    ["is none where the API is off", "role: single\napi:\n  enabled: false\n  operatorCA:\n"],
  ]);

  test("is read as before on a node that runs it", () => {
    expect(parseDocument(unsetCa, { nowMs: ANY_TIME }).findings).toEqual([]);
  });
});

test.each([
  ["cluster.name", "role: single\ncluster:\n  name:\n"],
  ["cluster.endpoint", "role: controller\ncluster:\n  endpoint:\n"],
  ["join", "role: controller\njoin:\n"],
  ["node.name", "role: single\nnode:\n  name:\n"],
  ["wireguard[0].peers[0].endpoint", peer("endpoint:")],
  ["ha.interface", "role: controller\nha:\n  interface:\n"],
  ["links", "role: single\nlinks:\n"],
  ["links[0].addresses", "role: single\nlinks:\n  - match: eno1\n    addresses:\n"],
  ["dns.servers", "role: single\ndns:\n  servers:\n"],
  ["time.servers", "role: single\ntime:\n  servers:\n"],
  ["trust.certificates", "role: single\ntrust:\n  certificates:\n"],
  ["proxy.https", "role: single\nproxy:\n  http: http://proxy:3128\n  https:\n"],
  ["registries[0].mirrors", "role: single\nregistries:\n  - host: docker.io\n    mirrors:\n"],
  ["registries[0].ca", "role: single\nregistries:\n  - host: r.lan\n    ca:\n"],
  ["access.ssh", "role: single\naccess:\n  ssh:\n"],
])("an unset %s was lost without a warning", (path, text) => {
  const { document, findings } = parseDocument(text, { nowMs: 0 });
  expect(document).toBeDefined();
  expect(findings.filter(({ code }) => code === "no-value")).toMatchObject([{ severity: "warning", path }]);
});
