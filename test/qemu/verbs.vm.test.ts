// budget: 4200 s
/**
 * Tests a node whose first document breaks its network, and then the commands that change its peers, key, names,
 * add-ons and operators in service.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { deriveWireguardPublicKey } from "../../wireguard/key.ts";
import { HELLO_ADDON_YAML } from "./harness/documents.ts";
import { getTestImage } from "./harness/image.ts";
import { openSingleVmNode } from "./harness/one-node.ts";
import { TEST_SSH_PUBLIC_KEY, CHECK_SSH_BANNER_SCRIPT } from "./site/host.ts";
import {
  renderHubDocument,
  expectHubPeers,
  HUB_OVERLAY_ADDRESS,
  renderPeerNamespaceScript,
  generateTestWireGuardKey,
  createHubPeer,
  HUB_COMMAND_TIMEOUT_MS,
} from "./site/hub.ts";

setDefaultTimeout(2_400_000);

const node = await openSingleVmNode(await getTestImage(), { name: "verbs" });
afterAll(() => node.close());

const [OLD, NEW] = [createHubPeer(2), createHubPeer(3)];
const [UNREACHABLE, NOT_AUTHORISED] = [3, 4];
const NEW_HUB_KEY = generateTestWireGuardKey();
const WRONG_GATEWAY = 'links: [{ match: "52:54:00:12:34:56", addresses: [10.0.2.15/24], gateway: 10.0.2.99 }]\n';

const run = (script: string): Promise<string> => node.shell.must(script, HUB_COMMAND_TIMEOUT_MS);
const change = (...argv: readonly string[]): Promise<string> =>
  node.operator.must([...argv, "--yes"], 2 * HUB_COMMAND_TIMEOUT_MS);
const applyArgv = (text: string): readonly string[] => ["apply", "node1", "--file", node.file("node.yaml", text)];
const ping = (namespace: string, seconds = 60): string =>
  `ip netns exec ${namespace} ping -c 1 -w ${seconds} ${HUB_OVERLAY_ADDRESS}`;

test("links that break the network on first boot are rolled back, and a corrected document brings the node into service", async () => {
  await node.claim();
  await node.operator.cctl(
    [...applyArgv(renderHubDocument([OLD]) + HELLO_ADDON_YAML + WRONG_GATEWAY), "--yes"],
    2 * HUB_COMMAND_TIMEOUT_MS,
  );
  await node.console.expect(/event: .* were rolled back/, 3 * HUB_COMMAND_TIMEOUT_MS);
  const events = await node.operator.must(["events", "node1"], HUB_COMMAND_TIMEOUT_MS);
  expect(events).toContain("were rolled back: gateway 10.0.2.99 does not respond");
  expect(await run("ip route show default")).toMatch(/^default via 10\.0\.2\.2 [^\n]*$/);

  await change(...applyArgv(renderHubDocument([OLD]) + HELLO_ADDON_YAML));
  await node.operator.waitInService("node1", 2 * HUB_COMMAND_TIMEOUT_MS);
  await run(`${renderPeerNamespaceScript("old", OLD)}\n${renderPeerNamespaceScript("new", NEW)}\n${ping("old")}`);
});

test("a peer is added, gets an endpoint and is removed", async () => {
  const key = deriveWireguardPublicKey(NEW.key) ?? "";
  const peer = ["node1", "--key", key];
  await change("peer", "add", ...peer, "--allowed-ip", `${NEW.address}/32`);
  await run(ping("new"));
  // Any packet from the peer would make WireGuard replace the endpoint again.
  await run("ip -n new link set new down");
  await change("peer", "endpoint", ...peer, "--endpoint", "192.0.2.7:51820");
  expect(await run("wg show wg0 endpoints")).toContain(`${key}\t192.0.2.7:51820`);
  await run("ip -n new link set new up");
  await change("peer", "remove", ...peer);
  await expectHubPeers(node, [OLD]);
  await run(`! ${ping("new", 3)} && ${ping("old")}`);
});

test("the API server's certificate gains a name", async () => {
  const names = "openssl x509 -noout -ext subjectAltName -in /var/lib/k0s/pki/server.crt";
  expect(await run(names)).not.toContain("k8s.example.net");
  await change("cluster", "sans", "node1", "--add", "k8s.example.net");
  expect(await run(names)).toContain("DNS:k8s.example.net");
});

test("an add-on is removed and leaves the document, in the same apply that changes the overlay's key", async () => {
  await change("addon", "remove", "node1", "hello");
  expect(await run("k0s kubectl get charts -n kube-system -o json")).not.toContain("hello");
  const next = `${renderHubDocument([OLD], NEW_HUB_KEY)}cluster: { subjectAltNames: [k8s.example.net] }\n`;
  await change(...applyArgv(next), "--confirm-within", "1h");
  await node.operator.must(["confirm", "node1"], HUB_COMMAND_TIMEOUT_MS);
  expect(await run("wg show wg0 public-key")).toBe(deriveWireguardPublicKey(NEW_HUB_KEY) ?? "");
  await run(`${renderPeerNamespaceScript("told", OLD, NEW_HUB_KEY)}\n${ping("told")}`);
  expect(await node.operator.must(["diff", "node1", "--output", "json"], HUB_COMMAND_TIMEOUT_MS)).toContain("in-sync");
});

test("an SSH key is added and revoked", async () => {
  await change(
    "access",
    "ssh",
    "add",
    "node1",
    "--file",
    node.file("ann.pub", `${TEST_SSH_PUBLIC_KEY} ann@example.net\r\n`),
  );
  await run(CHECK_SSH_BANNER_SCRIPT);
  expect(await node.operator.must(["access", "ssh", "list"], HUB_COMMAND_TIMEOUT_MS)).toContain("ann@example.net");
  await change("access", "ssh", "revoke", "--key", "ann@example.net");
  await run("! systemctl is-active corium-ssh");
});

test("a revoked colleague loses access, including an open event stream, and the node's CA is then rotated", async () => {
  const { operator } = node;
  const statusFor = (store: string): Promise<number> =>
    node.until("the API to respond", async () => {
      const { exitCode } = await operator.cctl(["status", "node1", "--dir", store], HUB_COMMAND_TIMEOUT_MS);
      return exitCode === UNREACHABLE ? undefined : exitCode;
    });
  await operator.must(["pki", "issue", "--role", "readonly", "--name", "bob", "--to", "bob"]);
  const following = operator.cctl(["events", "node1", "--follow", "--dir", "bob"], 2 * HUB_COMMAND_TIMEOUT_MS);
  expect(await statusFor("bob")).toBe(0);
  await change("pki", "revoke", "bob");
  expect(await following).toMatchObject({ stdout: expect.stringContaining("claimed"), exitCode: NOT_AUTHORISED });
  expect(await statusFor("bob")).toBe(NOT_AUTHORISED);

  await operator.must(["pki", "init", "--dir", "new"]);
  await change("pki", "rotate-ca", "--to", "new");
  await run("systemctl restart corium-apid");
  expect([await statusFor("new"), await statusFor("store")]).toEqual([0, NOT_AUTHORISED]);
});
