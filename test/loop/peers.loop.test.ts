// needs: wireguard-go, wg, ping
/**
 * Tests changing peers through an apply on a real network: three network namespaces, wireguard-go, and the real `wg`
 * and `ip`. The node's files, systemd, networkd, resolver and k0s are fakes. Each test continues from the state that
 * the previous one left.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { recoverInterruptedApplies } from "../../apply/recover.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import { confirmOrCancelApply } from "../../apply/waiting.ts";
import { createRealHost } from "../../lib/host/real.ts";
import type { Exec } from "../../lib/core/ports.ts";
import { wireguardPrivateKeyFromBytes, deriveWireguardPublicKey } from "../../wireguard/key.ts";
import { WIREGUARD_KEY_DIRECTORY, overlayNetdevPath, overlayPrivateKeyPath } from "../../wireguard/render.ts";
import { isPrerequisiteMet, testNeeding } from "../runner/needs.ts";
import { createApplyTestNode, cleanUpApplyTestNodes } from "../support/apply-test-node.ts";
import { seededBytes } from "../support/seed.ts";

setDefaultTimeout(300_000);

const needs = ["network namespaces", "wireguard-go", "wg", "ping"];
const isPossible = needs.every((need) => isPrerequisiteMet(need));
const directory = mkdtempSync(join(tmpdir(), "peers-"));
const env = { PATH: `${process.env["PATH"] ?? ""}:/usr/sbin:/sbin` };
const newKey = (): string => wireguardPrivateKeyFromBytes(seededBytes(32));

/** Creates a site. Its `name` is used for both its namespace and its interface. */
function site(number: number) {
  const key = newKey();
  return { name: `wgp${process.pid % 10_000}n${number}`, number, key, publicKey: deriveWireguardPublicKey(key) ?? "" };
}
type Site = ReturnType<typeof site>;
const [node, steady, guest] = [site(1), site(2), site(3)];
const sharedKey = newKey();

function ip(line: string): string {
  const result = spawnSync("ip", line.split(" "), { encoding: "utf8", env });
  if (result.status !== 0) throw new Error(`ip ${line}: ${result.stderr}`);
  return result.stdout.trim();
}
const inside = ({ name }: Site, line: string): string => ip(`netns exec ${name} ${line}`);
const wgShow = (what: string): string => inside(node, `wg show ${node.name} ${what}`);
const routes = (): string => [4, 6].map((family) => inside(node, `ip -${family} route show proto static`)).join("");
const reachGuest = (): string => inside(node, "ping -c1 -w60 10.8.0.1");
function writeKeyFile(secret: string): string {
  writeFileSync(join(directory, "key"), secret, { mode: 0o600 });
  return join(directory, "key");
}

/** The steady peer has roamed, so it is not at the port that the document names. */
const STEADY = { publicKey: steady.publicKey, endpoint: "10.0.2.2:9", allowedIPs: ["10.9.0.2/32"] };
const GUEST = {
  publicKey: guest.publicKey,
  endpoint: "10.0.3.2:51820",
  allowedIPs: ["10.9.0.3/32", "10.8.0.0/24", "fd08::/64"],
  presharedKeyFrom: { file: "/run/guest.psk" },
};
const MOVED = { ...GUEST, endpoint: "guest.example.net:51821" };
const documentWith = (...peers: readonly object[]): string =>
  JSON.stringify({
    role: "single",
    node: { name: "n1" },
    wireguard: [{ name: node.name, address: "10.9.0.1/24", listenPort: 51820, generateKey: true, peers }],
  });

const service = createApplyTestNode(documentWith(STEADY));
const { fake } = service;
fake.programs.set("journalctl", () => "");
const commands: string[] = [];
const exec: Exec = (request) => {
  commands.push(request.argv.join(" "));
  if (request.argv[0] !== "wg" && request.argv[0] !== "ip") return fake.exec(request);
  const argv = request.argv.map((word) =>
    word.startsWith(WIREGUARD_KEY_DIRECTORY.path) ? writeKeyFile(fake.text(word) ?? "") : word,
  );
  return createRealHost().exec({ ...request, argv: ["ip", "netns", "exec", node.name, ...argv] });
};
let window = Promise.withResolvers<void>();
const own = { host: { ...fake, exec }, holdFor: () => window.promise, lastConnection: () => 1 };
let dependencies = { ...service.dependencies, ...own };
const request = { requester: { kind: "local" }, acknowledgesPatch: false, isDryRun: false } as const;

function post(...peers: readonly object[]) {
  window = Promise.withResolvers();
  return handleApplyRequest(dependencies, { ...request, text: documentWith(...peers), confirmWithinMs: 60_000 });
}
async function apply(...peers: readonly object[]): Promise<void> {
  expect(await post(...peers)).toMatchObject({ answer: { status: "awaiting-confirmation", restarted: [] } });
}
async function confirm(): Promise<void> {
  const confirmation = { word: "confirm", decidedBy: { connection: 2, isFromNewCa: false } } as const;
  const outcome = await confirmOrCancelApply(
    dependencies,
    service.state().operations.running()?.id ?? "",
    confirmation,
  );
  expect(outcome).toMatchObject({ answer: { status: "reconciled" } });
}
async function expireWindow(): Promise<void> {
  window.resolve();
  while (service.state().operations.running() !== undefined) await Bun.sleep(5);
  expect(service.state().operations.list()[0]?.phase).toBe("rolled-back");
}

let ping: Bun.Subprocess | undefined;
beforeAll(async () => {
  if (!isPossible) return;
  for (const each of [node, steady, guest]) {
    const { name, number } = each;
    ip(`netns add ${name}`);
    inside(each, `wireguard-go ${name}`);
    inside(each, `wg set ${name} private-key ${writeKeyFile(each.key)} listen-port 51820`);
    ip(`-n ${name} addr add 10.9.0.${number}/24 dev ${name}`);
    ip(`-n ${name} link set ${name} up`);
    if (each === node) continue;
    ip(`-n ${node.name} link add eth${number} type veth peer name eth${number} netns ${name}`);
    for (const [index, end] of [node, each].entries()) {
      ip(`-n ${end.name} addr add 10.0.${number}.${index + 1}/24 dev eth${number}`);
      ip(`-n ${end.name} link set eth${number} up`);
    }
    inside(each, `wg set ${name} peer ${node.publicKey} allowed-ips 10.9.0.1/32`);
  }
  ip(`-n ${guest.name} addr add 10.8.0.1/24 dev ${guest.name}`);
  inside(guest, `wg set ${guest.name} peer ${node.publicKey} preshared-key ${writeKeyFile(sharedKey)}`);
  inside(node, `wg set ${node.name} peer ${steady.publicKey} allowed-ips 10.9.0.2/32 endpoint 10.0.2.2:51820`);
  inside(node, `ip route add 10.9.0.2/32 dev ${node.name} proto static`);
  inside(node, "ping -c1 -w60 10.9.0.2");
  fake.programs.set("getent", ({ argv }) => (argv[2] === "guest.example.net" ? "10.0.3.2 STREAM\n" : { exitCode: 2 }));
  for (const program of ["systemctl", "touch"]) fake.programs.set(program, () => "");
  fake.put("/usr/lib/systemd/system/systemd-networkd.service", "");
  await fake.systemd.start("systemd-networkd.service");
  ping = Bun.spawn(["ip", "netns", "exec", node.name, "ping", "-i0.01", "10.9.0.2"], {
    env,
    stdout: Bun.file(join(directory, "ping")),
  });
});
afterAll(() => {
  ping?.kill();
  for (const { name } of isPossible ? [node, steady, guest] : []) {
    spawnSync("ip", ["-n", name, "link", "del", name], { env });
    spawnSync("ip", ["netns", "del", name], { env });
  }
  rmSync(directory, { recursive: true, force: true });
  cleanUpApplyTestNodes();
});

testNeeding(
  needs,
  "leaves the overlay unchanged for a missing confirmation window, a bad key, a range containing an endpoint, or an unknown name",
  async () => {
    const unguarded = await handleApplyRequest(dependencies, { ...request, text: documentWith(STEADY, GUEST) });
    expect(unguarded).toMatchObject({ body: { reason: "needs-confirmation" } });
    fake.put("/run/guest.psk", "no key");
    expect(await post(STEADY, GUEST)).toMatchObject({ body: { reason: "secret-form" } });
    fake.put("/run/guest.psk", sharedKey);
    expect(await post(STEADY, { ...MOVED, allowedIPs: ["10.0.3.0/24"] })).toMatchObject({
      body: { problems: [{ code: "overlay-swallows" }] },
    });
    expect(await post(STEADY, { ...GUEST, endpoint: "nobody.example.net:1" })).toMatchObject({
      body: { reason: "rolled-back", error: expect.stringContaining("cannot resolve the endpoint") },
    });
    expect(commands.filter((line) => line.startsWith("wg set"))).toEqual([]);
  },
);

testNeeding(needs, "a new peer is reachable, and is rolled back with its routes and key if unconfirmed", async () => {
  const before = routes();
  await apply(STEADY, GUEST);
  reachGuest();
  expect(routes()).toContain("fd08::/64");
  await expireWindow();
  expect([wgShow("peers"), routes(), fake.paths(WIREGUARD_KEY_DIRECTORY.path)]).toEqual([steady.publicKey, before, []]);
  expect(fake.node(overlayNetdevPath(node.name))).toMatchObject({ mode: 0o640, owner: "root:systemd-network" });
});

testNeeding(
  needs,
  "a peer can change its endpoint and list position even after its key's source file is gone",
  async () => {
    await apply(STEADY, GUEST);
    await confirm();
    fake.drop("/run/guest.psk");
    const fingerprints = () => service.state().baseline.get()?.secretFingerprints;
    const [fingerprint = ""] = Object.values(fingerprints() ?? {});
    inside(guest, `wg set ${guest.name} listen-port 51821`);
    await apply(MOVED, STEADY);
    expect(wgShow("endpoints")).toContain("10.0.3.2:51821");
    reachGuest();
    await confirm();
    expect(fingerprints()).toEqual({ [`wireguard[${node.name}].peers[0].presharedKeyFrom`]: fingerprint });
  },
);

testNeeding(
  needs,
  "a new preshared key ends the session immediately, and never appears in responses or commands",
  async () => {
    const inline = { ...MOVED, presharedKeyFrom: undefined, presharedKey: sharedKey };
    await apply(inline, STEADY);
    await confirm();
    const wrong = newKey();
    const answer = await post({ ...inline, presharedKey: wrong }, STEADY);
    expect(wgShow("preshared-keys")).toContain(wrong);
    expect(wgShow("latest-handshakes")).toContain(`${guest.publicKey}\t0`);
    await expireWindow();
    reachGuest();
    for (const key of [wrong, sharedKey]) expect(JSON.stringify([answer, commands])).not.toContain(key);
  },
);

testNeeding(
  needs,
  "recovery restores a peer whose removal was unconfirmed, and a confirmed removal is final",
  async () => {
    await apply(STEADY);
    expect(wgShow("peers")).toBe(steady.publicKey);
    dependencies = { ...service.reopen("another boot"), ...own };
    expect(await recoverInterruptedApplies(dependencies)).toMatchObject({ ok: true });
    reachGuest();
    expect(fake.paths(WIREGUARD_KEY_DIRECTORY.path).map((path) => fake.node(path)?.owner)).toEqual([
      "root:systemd-network",
    ]);
    dependencies = {
      ...dependencies,
      state: { ...dependencies.state, operations: { ...dependencies.state.operations, abandoned: () => [] } },
    };
    await apply(STEADY);
    await confirm();
    expect([wgShow("peers"), routes().includes("10.8.0.0")]).toEqual([steady.publicKey, false]);
  },
);

testNeeding(needs, "the other peer was never touched during these changes, and lost no packets", async () => {
  inside(node, "ping -c2 -w60 10.9.0.2");
  ping?.kill("SIGINT");
  await ping?.exited;
  const replies = ((await Bun.file(join(directory, "ping")).text()).match(/(?<=icmp_seq=)\d+(?= ttl)/g) ?? []).map(
    Number,
  );
  expect(replies.length).toBeGreaterThan(0);
  expect(replies.toSorted((a, b) => a - b)).toEqual(replies.map((_, index) => index + 1));
  expect(commands.filter((line) => line.includes(steady.publicKey) || line.includes("reload"))).toEqual([]);
});

testNeeding(needs, "a rollback to a name that no longer resolves leaves that name to networkd", async () => {
  await apply(STEADY, { ...MOVED, presharedKeyFrom: undefined });
  await confirm();
  await apply(STEADY);
  fake.programs.set("getent", () => ({ exitCode: 2 }));
  await expireWindow();
  expect(wgShow("peers")).toContain(guest.publicKey);
  expect(commands).toContain("systemctl reload systemd-networkd.service");
});

testNeeding(
  needs,
  "a regenerated private key takes effect immediately, and the old one returns if unconfirmed",
  async () => {
    await apply(STEADY);
    await confirm();
    fake.put(overlayPrivateKeyPath(node.name), `${node.key}\n`);
    window = Promise.withResolvers();
    const rotate = { [`wireguard[${node.name}].privateKey`]: null };
    await handleApplyRequest(dependencies, { ...request, text: documentWith(STEADY), confirmWithinMs: 60_000, rotate });
    const newPublicKey = wgShow("public-key");
    expect([
      newPublicKey === node.publicKey,
      deriveWireguardPublicKey(fake.text(overlayPrivateKeyPath(node.name)) ?? ""),
    ]).toEqual([false, newPublicKey]);
    inside(steady, `wg set ${steady.name} peer ${node.publicKey} remove peer ${newPublicKey} allowed-ips 10.9.0.1/32`);
    inside(node, "ping -c1 -w60 10.9.0.2");
    await expireWindow();
    expect(wgShow("public-key")).toBe(node.publicKey);
  },
);
