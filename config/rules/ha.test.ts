import { describe } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";

const completeHa = "cluster: {endpoint: 192.0.2.9}\nha: {enabled: true, virtualIP: 192.0.2.9/24, authPass: abc}\n";

describe("ha", () =>
  testRuleCases([
    [
      "accepts a MAC address as the interface",
      'role: controller\ncluster: {endpoint: 192.0.2.9}\nha: {enabled: true, virtualIP: 192.0.2.9/24, authPass: abcdefgh, interface: "52:54:00:AB:34:56"}\n',
    ],
    ["accepts a complete configuration", `role: controller\n${completeHa}`],
    ...[
      "0.0.0.0/0",
      "127.0.0.1/8",
      "224.0.0.1/24",
      "255.255.255.255/32",
      "192.0.2.9/0",
      "::/64",
      "::1/128",
      "ff02::1/64",
    ].map(
      (address) =>
        [
          `${address} is refused as the virtual IP`,
          `role: controller\ncluster: {endpoint: a.example}\nha: {enabled: true, virtualIP: '${address}', authPass: abc}\n`,
          "value ha.virtualIP",
        ] as const,
    ),
    ...["10.0.0.255/24", "10.0.0.0/24", "fd00::/64"].map(
      (address) =>
        [
          `${address} is refused, because it is a network or broadcast address`,
          `role: controller\ncluster: {endpoint: a.example}\nha: {enabled: true, virtualIP: '${address}', authPass: abc}\n`,
          "value ha.virtualIP",
        ] as const,
    ),
    ...["10.0.0.255/32", "10.0.0.1/31", "10.0.0.255/16", "fd00::ffff:ffff:ffff:ffff/64"].map(
      (address) =>
        [
          `${address} is accepted as the virtual IP`,
          `role: controller\ncluster: {endpoint: a.example}\nha: {enabled: true, virtualIP: '${address}', authPass: abc}\n`,
        ] as const,
    ),
    [
      "refuses the virtual IP and 0.0.0.0 as peers",
      `role: controller\n${completeHa.replace("authPass: abc", "authPass: abc, unicastPeers: [192.0.2.9, 0.0.0.0, 192.0.2.7]")}`,
      "conflict ha.unicastPeers[0]",
      "value ha.unicastPeers[1]",
    ],
    [
      "refuses peers of another IP family, which keepalived would ignore",
      `role: controller\n${completeHa.replace("authPass: abc", "authPass: abc, unicastPeers: ['fd00::12', 192.0.2.7]")}`,
      "conflict ha.unicastPeers[0]",
    ],
    [
      "refuses a virtual IP that is also an overlay address",
      `role: controller\n${completeHa}wireguard: [{name: wg0, address: [10.9.0.1/24, 192.0.2.9/32], generateKey: true}]\n`,
      "conflict wireguard[0].address[1]",
    ],
    ...["'#x'", "'!'"].map(
      (text) =>
        [
          `warns about the password ${text}, which keepalived takes for a comment`,
          `role: controller\n${completeHa.replace("authPass: abc", `authPass: ${text}`)}`,
          "read-as-comment ha.authPass",
        ] as const,
    ),
    ["refuses HA on a single node", `role: single\n${completeHa}`, "role ha.enabled"],
    ["refuses HA on a worker", `role: worker\njoin: {tokenFrom: {file: /t}}\n${completeHa}`, "role ha.enabled"],
    [
      "needs endpoint, address and password",
      "role: controller\nha: {enabled: true}\n",
      "missing cluster.endpoint",
      "missing ha.virtualIP",
      "missing ha.authPass",
    ],
    [
      "refuses other fields if HA is turned off",
      "role: controller\nha: {enabled: false, virtualIP: 192.0.2.9/24, virtualRouterID: 7, authPassFrom: {file: /a}}\n",
      "conflict ha.virtualIP",
      "conflict ha.virtualRouterID",
      "conflict ha.authPassFrom",
    ],
    [
      "needs no enabled",
      "role: controller\ncluster: {endpoint: 192.0.2.9}\nha: {virtualIP: 192.0.2.9/24, authPass: a}\n",
    ],
    ["accepts enabled: false on its own", "role: single\nha: {enabled: false}\n"],
    [
      "reports the later of authPass and authPassFrom",
      "role: controller\ncluster: {endpoint: a.example}\nha: {enabled: true, virtualIP: 192.0.2.9/24, authPassFrom: {file: /a}, authPass: abc}\n",
      "conflict ha.authPass",
    ],
    [
      "refuses an endpoint IP that differs from the virtual IP",
      "role: controller\ncluster: {endpoint: 192.0.2.8}\nha: {enabled: true, virtualIP: 192.0.2.9/24, authPass: abc}\n",
      "conflict cluster.endpoint",
    ],
    [
      "accepts the same IPv6 address in another spelling",
      'role: controller\ncluster: {endpoint: "2001:db8:0::9"}\nha: {enabled: true, virtualIP: "2001:DB8::9/64", authPass: abc}\n',
    ],
    [
      "a name may be the endpoint",
      "role: controller\ncluster: {endpoint: api.example}\nha: {enabled: true, virtualIP: 192.0.2.9/24, authPass: abc}\n",
    ],
    [
      "does not also report an invalid endpoint as missing",
      "role: controller\ncluster: {endpoint: 'https://a'}\nha: {enabled: true, virtualIP: 192.0.2.9/24, authPass: abc}\n",
      "value cluster.endpoint",
    ],
  ]));
