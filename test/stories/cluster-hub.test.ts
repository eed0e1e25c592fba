/** Tests a cluster file with a hub against the nodes' real API. The tunnel is simulated by translating its addresses. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { openNodeConnection } from "../../lib/client/connection.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { deriveWireguardPublicKey } from "../../wireguard/key.ts";
import { generatedWgKeyMarkerPath, overlayPrivateKeyPath } from "../../wireguard/render.ts";
import { putReleasedFiles } from "../released/fixtures.ts";
import releasedSite from "../released/testdata/f788c7af/tunnel.json";
import { fakeMeshPublicKey } from "../support/cluster-files.ts";
import type { CctlRunOptions } from "../support/run-cctl.ts";
import { createClusterSite } from "./cluster-site.ts";

setDefaultTimeout(300_000);

const HEAD = `mesh: { network: 10.9.0.0/24 }
hub: { endpoint: "hub.example.net:51820", publicKey: "${fakeMeshPublicKey("hub")}", network: 10.200.7.0/24, operators: [10.200.0.0/24] }`;
const NAMES = ["c1", "w1"];

const site = createClusterSite();
afterAll(() => site.close());

function connectFrom(place: "lan" | "office", probed: string[]): CctlRunOptions {
  return {
    async openConnection(options) {
      const isTunnel = options.address.host.startsWith("10.200.7.");
      const host = options.address.host.replace("10.200.7.", "127.0.0.");
      const address = NAMES.map((name) => site.node(name).address).find((each) => each.startsWith(`${host}:`));
      if (address === undefined || isTunnel !== (place === "office")) return fail("unreachable", "no route");
      return openNodeConnection({ ...options, address: { host, port: Number(address.split(":")[1]) } });
    },
    probeApiServer: async ({ server, tlsServerName }) => ok(void probed.push(`${server} ${tlsServerName}`)),
  };
}

test("a site is set up on its LAN, and the same file then changes nothing through the hub", async () => {
  const keys = [];
  for (const [at, name] of NAMES.entries()) {
    const { machine } = await site.boot(name, 11 + at);
    const key = Buffer.alloc(32, 64 + 8 * at).toString("base64");
    machine.put(overlayPrivateKeyPath("hub0"), `${key}\n`);
    machine.put(overlayPrivateKeyPath("wg0"), `${Buffer.alloc(32, 96 + 8 * at).toString("base64")}\n`);
    machine.put(generatedWgKeyMarkerPath("wg0"), "");
    keys.push(deriveWireguardPublicKey(key));
  }
  site.write(NAMES, HEAD);
  const probed: string[] = [];
  const created = await site.apply("--yes --output json", connectFrom("lan", probed));
  expect(created).toMatchObject({ status: 0 });
  expect(JSON.parse(created.out).peers).toEqual([
    { name: "c1", publicKey: keys[0], allowedIPs: ["10.200.7.11/32"] },
    { name: "w1", publicKey: keys[1], allowedIPs: ["10.200.7.12/32"] },
  ]);

  // Without an address in the file, the mesh must keep the LAN address as the machine's endpoint.
  site.write(NAMES, HEAD, { w1: { address: undefined, mac: "52:54:00:00:00:12" } });
  const again = await site.apply("--yes", connectFrom("office", probed));
  expect(again).toMatchObject({ status: 0, out: expect.stringContaining("cluster shop: no change") });
  expect([probed[0], probed.at(-1)]).toEqual([
    "https://127.0.0.11:6443 kubernetes",
    "https://10.200.7.11:6443 kubernetes",
  ]);
});

test("the file and the tunnel records of f788c7af reach that release's site through the hub", async () => {
  for (const { name, document } of releasedSite.nodes)
    expect(site.node(name).state.baseline.get()?.document.text.replace("firewall: {}\n", "")).toBe(document);
  putReleasedFiles(site.operator, releasedSite, ({ name }) => site.node(name));
  const applied = await site.apply("--yes", connectFrom("office", []));
  expect(applied).toMatchObject({ status: 0, out: expect.stringContaining("cluster shop: no change") });
});

test("nodes in service plan a changed tunnel only with --tunnel", async () => {
  site.write(NAMES, HEAD.replace("operators:", "mtu: 1380, operators:"));
  for (const name of NAMES) site.node(name).machine.programs.set("ss", () => "");
  const refused = await site.apply("--dry-run", connectFrom("office", []));
  expect(refused).toMatchObject({ status: 1, out: expect.stringContaining("the file changes the tunnel hub0") });
  const planned = await site.apply("--dry-run --tunnel", connectFrom("office", []));
  expect(planned).toMatchObject({ status: 0, out: expect.stringContaining("wireguard[hub0].mtu") });
});
