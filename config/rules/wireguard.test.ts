import { describe, expect, test } from "bun:test";
import { SAMPLE_WIREGUARD_KEY, OTHER_WIREGUARD_KEY, testRuleCases } from "../../test/support/rule-cases.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../load.ts";

const peer = (key: string, ranges: string, more = ""): string => `{publicKey: ${key}, allowedIPs: [${ranges}]${more}}`;
/** RFC 7748, section 6.1: Alice's keys. */
const OWN = "dwdtCnMYpX08FsFyUbJmRd9ML4frwJkqsXf7pR25LCo=";
const OWN_PUBLIC = "hSDwCYkwp1R0i33ctD73Wg2/Og0mOBr066SpjqqbTmo=";
const overlay = (...fields: string[]): string =>
  `role: single\nwireguard: [{name: wg0, address: 10.9.0.1/24, ${fields.join(", ")}}]\n`;
const peers = (...list: string[]): string => overlay("generateKey: true", `peers: [${list.join(", ")}]`);

describe("wireguard", () =>
  testRuleCases([
    [
      "refuses two interfaces on the same port",
      "role: single\nwireguard:\n  - {name: wg0, address: 10.9.0.1/24, generateKey: true, listenPort: 51820}\n  - {name: wg1, address: 10.8.0.1/24, generateKey: true, listenPort: 51820}\n",
      "conflict wireguard[1].listenPort",
    ],
    [
      "accepts two interfaces with port 0",
      "role: single\nwireguard:\n  - {name: wg0, address: 10.9.0.1/24, generateKey: true, listenPort: 0}\n  - {name: wg1, address: 10.9.0.2/24, generateKey: true, listenPort: 0}\n",
    ],
    [
      "refuses two interfaces with the same address",
      "role: single\nwireguard:\n  - {name: wg0, address: 10.9.0.1/24, generateKey: true}\n  - {name: wg1, address: ['fd00::1/64', 10.9.0.1/32], generateKey: true}\n",
      "conflict wireguard[1].address[1]",
    ],
    [
      "refuses its own public key as a peer",
      overlay(
        `privateKey: ${OWN}`,
        `peers: [${peer(OWN_PUBLIC, "10.9.0.2/32")}, ${peer(OTHER_WIREGUARD_KEY, "10.9.0.3/32")}]`,
      ),
      "conflict wireguard[0].peers[0].publicKey",
    ],
    ["requires a private key", overlay("listenPort: 51820"), "missing wireguard[0].privateKey"],
    [
      "does not count generateKey: false as a key source",
      overlay("generateKey: false"),
      "missing wireguard[0].privateKey",
    ],
    [
      "reports the later of two key sources",
      overlay("generateKey: true", "privateKeyFrom: {file: /k}"),
      "conflict wireguard[0].privateKeyFrom",
    ],
    [
      "reports all but the first of three key sources",
      overlay("privateKeyFrom: {file: /k}", "generateKey: true", `privateKey: ${SAMPLE_WIREGUARD_KEY}`),
      "conflict wireguard[0].generateKey",
      "conflict wireguard[0].privateKey",
    ],
    [
      "refuses a duplicate name and a second nodeAddress",
      "role: single\nwireguard:\n  - {name: wg0, address: 10.9.0.1/24, generateKey: true, nodeAddress: true}\n  - {name: wg0, address: 10.8.0.1/24, generateKey: true, nodeAddress: true}\n",
      "conflict wireguard[1].name",
      "conflict wireguard[1].nodeAddress",
    ],
    [
      "refuses an all-digit interface name",
      "role: single\nwireguard: [{name: '7', address: 10.9.0.1/24, generateKey: true}]\n",
      "value wireguard[0].name",
    ],
    [
      "refuses nodeAddress with only link-local addresses",
      "role: single\nwireguard: [{name: wg0, address: [169.254.9.1/24, 'fe80::1/64'], generateKey: true, nodeAddress: true}]\n",
      "value wireguard[0].nodeAddress",
    ],
    [
      "accepts a link-local address next to a routable one, or without nodeAddress",
      "role: single\nwireguard:\n  - {name: 7a, address: ['fe80::1/64', 10.9.0.1/24], generateKey: true, nodeAddress: true}\n  - {name: wg1, address: 'fe80::2/64', generateKey: true}\n",
    ],
    [
      "refuses IPv6 with a small MTU",
      "role: single\nwireguard: [{name: wg0, address: 'fd00::1/64', mtu: 1000, generateKey: true}]\n",
      "value wireguard[0].mtu",
    ],
    [
      "refuses an IPv6 range behind a peer with a small MTU",
      `role: single\nwireguard: [{name: wg0, address: 10.9.0.1/24, mtu: 1000, generateKey: true, peers: [{publicKey: ${SAMPLE_WIREGUARD_KEY}, allowedIPs: [10.9.0.2/32, '::/0']}]}]\n`,
      "value wireguard[0].mtu",
    ],
    ["accepts IPv4 with a small MTU", overlay("generateKey: true", "mtu: 576")],
    [
      "refuses an empty list of addresses",
      "role: single\nwireguard: [{name: wg0, address: [], generateKey: true}]\n",
      "value wireguard[0].address",
    ],
    [
      "refuses a duplicate peer",
      peers(peer(SAMPLE_WIREGUARD_KEY, "10.9.0.2/32"), peer(SAMPLE_WIREGUARD_KEY, "10.9.0.3/32")),
      "conflict wireguard[0].peers[1].publicKey",
    ],
    [
      "refuses the same range on two peers",
      peers(peer(SAMPLE_WIREGUARD_KEY, "10.9.0.0/25"), peer(OTHER_WIREGUARD_KEY, "10.9.0.0/25")),
      "conflict wireguard[0].peers[1].allowedIPs[0]",
    ],
    [
      "accepts nested ranges on two peers",
      peers(peer(SAMPLE_WIREGUARD_KEY, "10.9.0.0/24"), peer(OTHER_WIREGUARD_KEY, "10.9.0.2/32")),
    ],
    [
      "warns about a range that one peer lists twice",
      peers(peer(SAMPLE_WIREGUARD_KEY, "10.9.0.2/32, 10.9.0.2/32")),
      "repeated wireguard[0].peers[0].allowedIPs[1]",
    ],
    [
      "warns about host bits in a range",
      peers(peer(SAMPLE_WIREGUARD_KEY, "10.9.0.2/24")),
      "host-bits wireguard[0].peers[0].allowedIPs[0]",
    ],
    [
      "refuses ranges that are equal after clearing host bits",
      peers(peer(SAMPLE_WIREGUARD_KEY, "10.9.0.0/24"), peer(OTHER_WIREGUARD_KEY, "10.9.0.7/24")),
      "host-bits wireguard[0].peers[1].allowedIPs[0]",
      "conflict wireguard[0].peers[1].allowedIPs[0]",
    ],
    ["requires at least one range", peers(peer(SAMPLE_WIREGUARD_KEY, "")), "value wireguard[0].peers[0].allowedIPs"],
    [
      "refuses a range without a prefix",
      peers(peer(SAMPLE_WIREGUARD_KEY, "10.9.0.2")),
      "value wireguard[0].peers[0].allowedIPs[0]",
    ],
    [
      "reports the later of presharedKey and presharedKeyFrom",
      peers(
        peer(
          SAMPLE_WIREGUARD_KEY,
          "10.9.0.2/32",
          `, presharedKey: ${OTHER_WIREGUARD_KEY}, presharedKeyFrom: {file: /k}`,
        ),
      ),
      "conflict wireguard[0].peers[0].presharedKeyFrom",
    ],
    ...["hub", "hub.example:0", "2001:db8::2:51820", "https://hub.example:51820", "hub.example:65536"].map(
      (endpoint) =>
        [
          `${endpoint} is refused as an endpoint`,
          peers(peer(SAMPLE_WIREGUARD_KEY, "10.9.0.2/32", `, endpoint: '${endpoint}'`)),
          "value wireguard[0].peers[0].endpoint",
        ] as const,
    ),
    ["accepts an IPv6 endpoint", peers(peer(SAMPLE_WIREGUARD_KEY, "10.9.0.2/32", ", endpoint: '[2001:db8::2]:51820'"))],
  ]));

test.each(["{name: '7', address: 10.9.0.1/24,", "{name: wg0, address: 169.254.9.1/24, nodeAddress: true,"])(
  "accepts in an already applied document what is refused in a new one: %s",
  (overlay) => {
    const text = `role: single\nwireguard: [${overlay} generateKey: true}]\n`;
    expect(parseDocument(text, { nowMs: Date.UTC(2026, 0, 1) }).document).toBeUndefined();
    expect(parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).document?.role).toBe("single");
  },
);
