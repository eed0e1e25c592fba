/** Tests that the first controller probes cluster.endpoint before it creates a new cluster. */
import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import {
  RAID_NODE_DOCUMENT,
  createFakeBootstrapServices,
  readFakeBootstrapStatus,
  createFirstBootMachine,
} from "../../test/support/first-boot.ts";
import { runBootstrap } from "./bootstrap.ts";
import { inspectAndPlanBootstrap } from "./inspect.ts";

const founder = (endpoint: string): string =>
  `${RAID_NODE_DOCUMENT.replace("single", "controller")}cluster: { name: c, endpoint: "${endpoint}" }\n`;
const response = (status: number, body: string) => ok({ status, body: Buffer.from(body), url: "" });

test.each([
  ["k8s.example.net", "", "https://k8s.example.net:6443"],
  ["2001:db8::9", "", "https://[2001:db8::9]:6443"],
  ["192.0.2.9", "k0s: { patch: { spec: { api: { port: 8443 } } } }\n", "https://192.0.2.9:8443"],
])(
  "refuses to create a second cluster when one responds at %s, even without ha",
  async (endpoint, extraYaml, server) => {
    const node = createFirstBootMachine(founder(endpoint) + extraYaml);
    node.host.setHttp(async ({ url }) =>
      url === `${server}/version` ? response(401, '{\n  "kind": "Status",\n  "code": 401\n}') : fail("refused", "no"),
    );
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
    expect(readFakeBootstrapStatus(node)?.error?.join("\n")).toContain(
      `cluster.endpoint: this cluster already exists: a Kubernetes API server responds at ${server}`,
    );
    expect([node.destroyed, node.inventory.arrays.length, node.host.text("/etc/k0s/k0s.yaml")]).toEqual([
      [],
      0,
      undefined,
    ]);
  },
);

test.each([
  ["hangs up", fail("protocol", "could not be fetched (ECONNRESET)")],
  ["says 503", response(503, "<h1>no server is available</h1>")],
])("does not mistake a load balancer without backends that %s for a cluster", async (_how, endpointResponse) => {
  const node = createFirstBootMachine(founder("192.0.2.9"));
  node.host.setHttp(async () => endpointResponse);
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  expect(node.host.calls).toContain("http https://192.0.2.9:6443/version");
});

test("probes an endpoint behind an overlay after the overlay is up and before k0s is configured", async () => {
  const text = `${founder("10.9.0.1")}wireguard:
  - name: wg0
    address: 10.9.0.2/24
    generateKey: true
    peers: [{ publicKey: "oaz/T6GntS+g8BFaovEUO64kxo89I2d5WO77wRV9RH4=", allowedIPs: [10.9.0.1/32] }]
`;
  const { document } = parseDocument(text, { nowMs: 0 });
  if (document === undefined) throw new Error("no document");
  const planned = await inspectAndPlanBootstrap(
    createFakeBootstrapServices(createFirstBootMachine(text)),
    document,
    "",
    [],
  );
  const order = ["wireguard:wg0", "found", "k0s:config"];
  expect(planned.ok && planned.value.plan.steps.map(({ id }) => id).filter((id) => order.includes(id))).toEqual(order);
});
