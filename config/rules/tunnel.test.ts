import { describe, expect, test } from "bun:test";
import { SAMPLE_WIREGUARD_KEY, OTHER_WIREGUARD_KEY, testRuleCases } from "../../test/support/rule-cases.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../load.ts";

const tunnel = (allowed: string, more = "", other = "[10.9.0.3/32]"): string => `role: controller
${more}
wireguard:
  - name: wg0
    address: 10.9.0.2/24
    generateKey: true
    peers:
      - {publicKey: ${SAMPLE_WIREGUARD_KEY}, endpoint: "192.0.2.10:51820", allowedIPs: [${allowed}]}
      - {publicKey: ${OTHER_WIREGUARD_KEY}, endpoint: "[2001:db8::7]:51820", allowedIPs: ${other}}
`;
const AT = "wireguard[0].peers[0].allowedIPs";

describe("allowedIPs", () => {
  testRuleCases([
    ["accepts ranges that capture nothing the node depends on", tunnel("10.9.0.0/24, 198.51.100.0/24")],
    ["refuses a range with the peer's own endpoint", tunnel("192.0.2.0/24"), `conflict ${AT}`],
    ["refuses a range with another peer's endpoint", tunnel('"2001:db8::/32"'), `conflict ${AT}`],
    ["refuses the service range", tunnel("10.96.0.0/12"), `conflict ${AT}`],
    ["refuses a part of the service range", tunnel("10.97.0.0/16"), `conflict ${AT}`],
    [
      "refuses a custom service range",
      tunnel("10.201.0.0/16", "network: {serviceCIDR: 10.201.0.0/16}"),
      `conflict ${AT}`,
    ],
    ["only warns about a range that is wider than the service range", tunnel("10.0.0.0/8"), `node-refuses ${AT}`],
    [
      "refuses a range with the virtual IP",
      tunnel(
        "198.51.100.0/24",
        "cluster: {endpoint: 198.51.100.9}\nha: {enabled: true, virtualIP: 198.51.100.9/24, authPass: abcdefgh}",
      ),
      `conflict ${AT}`,
    ],
  ]);

  test("are not checked in a document that the node already runs", () => {
    expect(parseDocument(tunnel("192.0.2.0/24"), { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).findings).toEqual([]);
  });
});
