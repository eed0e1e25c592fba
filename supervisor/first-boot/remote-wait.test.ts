/** Tests that a first boot waits for late DNS, routes and servers, and never skips a check because of them. */
import { expect, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { realRandom } from "../../lib/host/random.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import {
  createFakeBootstrapServices,
  createFirstBootMachine,
  firstBootPaths,
  readFakeBootstrapStatus,
} from "../../test/support/first-boot.ts";
import { runBootstrap } from "./bootstrap.ts";

const HOUR_MS = 3_600_000;
const API_SERVER = '{"kind": "Status"}';
const founder = (endpoint: string): string => `role: controller\ncluster: { name: c, endpoint: ${endpoint} }\n`;

/** Creates a machine whose DNS and gateway work from `upAtMs`. Every server then responds with `body`, if there is one. */
function createLateSite(document: string, upAtMs: number, body?: string) {
  const node = createFirstBootMachine(document);
  const { host } = node;
  const isUp = (): boolean => host.clock.monotonicMs() >= upAtMs;
  const ip = host.programs.get("ip");
  if (ip === undefined) throw new Error("the machine has no ip");
  host.programs.set("ip", (request, fake) =>
    request.argv.includes("get") ? { exitCode: isUp() ? 0 : 2 } : ip(request, fake),
  );
  host.programs.set("getent", () => (isUp() ? "192.168.1.50 STREAM\n" : { exitCode: 2 }));
  const responses: string[] = [];
  host.setHttp(async ({ url }) => {
    if (!isUp()) return fail("dns", `failed to resolve ${new URL(url).hostname}`);
    if (body === undefined) return fail("refused", "nobody listens");
    responses.push(url);
    return ok({ status: 200, body: Buffer.from(body), url });
  });
  const services = createFakeBootstrapServices(node);
  const waits = new Set<string | undefined>();
  const run = (onWait?: () => void): Promise<number> =>
    runBootstrap({
      ...services,
      reporter: {
        ...services.reporter,
        emit(status) {
          services.reporter.emit(status);
          if (status.state !== "waiting") return;
          waits.add(status.message);
          onWait?.();
        },
      },
    });
  return { node, run, waits, responses, status: () => readFakeBootstrapStatus(node) };
}

test.each([
  ["name resolves", "k8s.example.net", HOUR_MS, "waiting for DNS to resolve k8s.example.net (cluster.endpoint)"],
  ["route arrives", "192.0.2.9", 240_000, "waiting up to 5 min for a route to 192.0.2.9 (cluster.endpoint)"],
])("finds an existing cluster whose %s late", async (_, endpoint, upAtMs, message) => {
  const site = createLateSite(founder(endpoint), upAtMs, API_SERVER);
  expect(await site.run()).toBe(1);
  expect(site.status()?.error?.join()).toContain("this cluster already exists");
  expect(site.waits).toContain(message);
});

test("creates a cluster at a site without a route to the endpoint, with a warning", async () => {
  const site = createLateSite(founder("192.0.2.9"), Infinity);
  expect(await site.run()).toBe(0);
  expect(site.status()?.warnings?.join()).toContain("could not check whether a cluster already exists");
});

test("waits for the name of the virtual IP", async () => {
  const ha = `ha: { enabled: true, interface: eth0, virtualIP: 192.168.1.50/24, authPassFrom: { file: /pass } }\n`;
  const site = createLateSite(founder("vip.example.net") + ha, HOUR_MS);
  site.node.host.put("/pass", "secret12");
  expect(await site.run()).toBe(0);
  expect(site.waits).toContain("waiting for DNS to resolve vip.example.net");
});

test.each([
  ["api.operatorCAFrom", `role: single\napi: { enabled: true, operatorCAFrom: { url: "https://v.example/s" } }\n`],
  [
    "ha.authPassFrom",
    `${founder("192.168.1.50")}ha: { enabled: true, interface: eth0, virtualIP: 192.168.1.50/24, authPassFrom: { url: "https://v.example/s" } }\n`,
  ],
])("waits for the server of %s without waitFor, and fetches the secret once", async (path, document) => {
  const ca = await createOperatorCa({ commonName: "operator", nowMs: Date.UTC(2026, 0, 1), random: realRandom });
  const site = createLateSite(document, HOUR_MS, path.startsWith("api") ? ca.certificate : "secret12");
  expect(await site.run()).toBe(0);
  expect(site.waits).toContain(`waiting for the server of ${path}: failed to resolve v.example`);
  expect(site.responses).toEqual(["https://v.example/s"]);
});

test("checks the allowed IPs against a peer whose name resolves late", async () => {
  const peer = `{ publicKey: "oaz/T6GntS+g8BFaovEUO64kxo89I2d5WO77wRV9RH4=", endpoint: "hub.example.net:51820", allowedIPs: [192.168.1.50/32] }`;
  const overlay = `wireguard: [{ name: wg0, address: 10.9.0.2/24, generateKey: true, peers: [${peer}] }]\n`;
  const site = createLateSite(`role: single\n${overlay}`, 240_000);
  expect(await site.run()).toBe(1);
  expect(site.status()?.error?.join()).toContain("the peer endpoint hub.example.net");
  expect(site.waits).toContain("waiting up to 5 min for DNS to resolve hub.example.net");
});

test("starts again with a corrected document that arrives during a wait", async () => {
  const site = createLateSite(founder("typo.example.net"), Infinity);
  expect(await site.run(() => site.node.host.put(firstBootPaths.config, "role: single\n"))).toBe(0);
  expect(site.node.state.baseline.get()?.document.text).toBe("role: single\n");
  expect(site.node.state.operations.list().map(({ phase }) => phase)).toEqual(["succeeded", "failed"]);
});
