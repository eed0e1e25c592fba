/** Tests `trust`, `proxy` and `registries` over a node's lifecycle, on an in-memory machine. */
import { afterEach, expect, test } from "bun:test";
import { maskSecretsForHashing } from "../../diff/fingerprint.ts";
import { planApply } from "../../apply/plan.ts";
import { recoverInterruptedApplies } from "../../apply/recover.ts";
import { rerenderIfNeeded } from "../../apply/rerender/rerender.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import { confirmOrCancelApply } from "../../apply/waiting.ts";
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import type { HttpRequest } from "../../lib/core/ports.ts";
import { SITE_CA_PATH } from "../../lib/core/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { runBootstrap } from "../../supervisor/first-boot/bootstrap.ts";
import { TEST_CA_PEM, TEST_WORKER_JOIN_TOKEN } from "../../test/fuzz/secrets.ts";
import { type FakeHost, MachineDied } from "../../test/support/fake-host.ts";
import { k0sOf } from "../../test/support/fake-k0s.ts";
import { createFakeBootstrapServices, createFirstBootMachine } from "../../test/support/first-boot.ts";
import { createApplyTestNode, cleanUpApplyTestNodes } from "../../test/support/apply-test-node.ts";
import { SAMPLE_WIREGUARD_KEY } from "../../test/support/rule-cases.ts";
import { registryHostsFilePath, PROXY_ENV_FILE } from "../../render/outbound/passwords.ts";
import { readOutboundSettings, readOutboundPassword } from "./read.ts";
import {
  parseProxyEnvFile,
  renderProxyAndTrustFiles,
  TRUSTED_CERTIFICATES_FILE,
} from "../../render/outbound/render.ts";
import { renderRegistryFiles } from "../../render/outbound/render-registries.ts";

afterEach(cleanUpApplyTestNodes);

const textOf = (blocks: object): string => JSON.stringify({ role: "single", node: { name: "n1" }, ...blocks });

function documentOf(blocks: object): Document {
  const { document, findings } = parseDocument(textOf(blocks), { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return document;
}

const planOf = (running: object, proposal: object) =>
  planApply({
    running: documentOf(running),
    proposal: documentOf(proposal),
    node: { hostname: "n1", machineId: "m", addresses: {} },
    fingerprintKey: "k",
  });

const SOURCE = "/etc/corium/secrets/password";
const FROM_FILE = { user: "me", passwordFrom: { file: SOURCE } };
const proxy = { https: "http://proxy:3128" };
const trust = { certificates: [TEST_CA_PEM] };
const withRegistry = (more: object) => ({ registries: [{ host: "r.net", ...more }] });

/** Returns the credentials that containerd would send to a registry. */
const loginOf = (fake: FakeHost, host = "r.net"): string =>
  Buffer.from(/Basic (.*)"/.exec(fake.text(registryHostsFilePath(host)) ?? "")?.[1] ?? "", "base64").toString();

function createRunningNode() {
  const service = createApplyTestNode(textOf({}), undefined, { isInMemory: true });
  const dependencies = { ...service.dependencies, holdFor: () => new Promise<void>(() => {}) };
  const apply = async (blocks: object, more: object = {}) => {
    const request = { requester: { kind: "local" }, acknowledgesPatch: false, isDryRun: false, ...more } as const;
    const response = await handleApplyRequest(dependencies, { ...request, text: textOf(blocks) });
    return response.kind === "answer" ? response.answer : response.body;
  };
  return {
    ...service,
    state: () => service.state(),
    reopen: (bootId: string) => service.reopen(bootId),
    apply,
    dependencies,
  };
}

test.each([
  [{}, { trust: { certificates: [] }, registries: [] }],
  [{ trust }, { trust: { certificates: [`the site's\r\n${TEST_CA_PEM.replaceAll("\n", "\r\n")}`, TEST_CA_PEM] } }],
  [
    { proxy: { https: "http://proxy", exceptions: ["a.net", "10.1.0.0/16", "10.2.0.1", "2001:db8::1"] } },
    {
      proxy: {
        https: "HTTP://Proxy:80/",
        exceptions: ["10.1.2.3/16", "A.net", "a.net", "10.2.0.1/32", "2001:db8::1/128"],
      },
    },
  ],
  [
    { registries: [{ host: "a.net", mirrors: ["https://m.net"] }, { host: "b.net" }] },
    {
      registries: [
        { host: "B.net", mirrors: [] },
        { host: "a.net", mirrors: ["https://M.net:443/v2/"] },
      ],
    },
  ],
])("treats equivalent spellings as unchanged: %#", (one, other) => {
  expect(planOf(one, other).diff.result).toBe("unchanged");
});

test("fingerprints passwords in schema fields but not those among a chart's values", () => {
  const value = { password: "sesame" };
  expect(maskSecretsForHashing({ values: value }, "addons", "k")).toEqual({ values: value });
  expect(JSON.stringify(maskSecretsForHashing(value, "registries", "k"))).not.toContain("sesame");
  expect(maskSecretsForHashing("sesame", "password", "k")).not.toContain("sesame");
});

test("exempts the cluster's own ranges from the proxy, but not an overlay's default route", () => {
  const peers = [
    { publicKey: SAMPLE_WIREGUARD_KEY, endpoint: "203.0.113.1:51820", allowedIPs: ["10.8.0.0/24", "::/0"] },
  ];
  const [file] = renderProxyAndTrustFiles(
    documentOf({
      proxy: { ...proxy, exceptions: ["site.net"] },
      role: "controller",
      cluster: { endpoint: "api.site.org" },
      ha: { enabled: true, virtualIP: "192.0.2.100/24", authPass: "12345678" },
      wireguard: [{ name: "wg0", address: "10.9.0.1/24", generateKey: true, peers }],
    }),
  );
  expect(parseProxyEnvFile(file?.content ?? "").exceptions.join(" ")).toBe(
    ".svc 10.244.0.0/16 10.8.0.0/24 10.9.0.0/24 10.96.0.0/12 127.0.0.0/8 192.0.2.0/24 ::1 api.site.org cluster.local localhost site.net",
  );
});

test("a registry's password is not sent to its mirrors", () => {
  const files = renderRegistryFiles(documentOf(withRegistry({ ...FROM_FILE, mirrors: ["https://m.net"] })));
  const [registrySection, mirrors] =
    files.find(({ path }) => path === registryHostsFilePath("r.net"))?.content.split("[host]") ?? [];
  expect([registrySection?.includes("Authorization"), mirrors?.includes("Authorization")]).toEqual([true, false]);
});

test("restarts the node's k0s unit for proxy and trust changes, but not for registries", () => {
  const worker = { role: "worker", join: { token: TEST_WORKER_JOIN_TOKEN } };
  const plans = [planOf({}, { trust }), planOf(worker, { ...worker, proxy }), planOf({}, withRegistry({}))];
  expect(plans.map(({ restarts }) => restarts)).toEqual([["k0scontroller"], ["k0sworker"], []]);
  for (const { diff, restarts } of plans) expect(diff.restarts).toEqual(restarts);
});

test("uses the proxy and the CAs for the very first fetch of a first boot", async () => {
  const passwordFrom = { url: "https://seed.net/registry" };
  const blocks = { trust, proxy: { ...proxy, ...FROM_FILE }, ...withRegistry({ user: "you", passwordFrom }) };
  const node = createFirstBootMachine(textOf(blocks), { [SOURCE]: "a@b\n", [SITE_CA_PATH]: "of the medium" });
  const requests: HttpRequest[] = [];
  node.host.setHttp(async (request) => {
    requests.push(request);
    return ok({ status: 200, body: Buffer.from("sesame\n"), url: request.url });
  });
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  expect(loginOf(node.host)).toBe("you:sesame");
  for (const outbound of [requests[0], await readOutboundSettings(node.host)]) {
    expect(outbound?.proxy?.https?.reveal()).toBe("http://me:a%40b@proxy:3128");
    expect(outbound?.trust).toBe(`of the medium\n${node.host.text(TRUSTED_CERTIFICATES_FILE)}`);
  }
});

test("rotates an inline password on apply without showing either value in the response", async () => {
  const { fake, apply } = createRunningNode();
  await apply(withRegistry({ user: "me", password: "the old one" }));
  const answer = await apply(withRegistry({ user: "me", password: "the new one" }));
  expect(answer).toMatchObject({ restarted: [], fields: [{ path: "registries[r.net].password" }] });
  expect(JSON.stringify(answer)).not.toMatch(/the (old|new) one/);
  expect(loginOf(fake)).toBe("me:the new one");
});

test("applies a changed password file, also where the registry is a mirror, and keeps the password if the file is gone", async () => {
  const { fake, apply } = createRunningNode();
  const registries = [
    { host: "r.net", ...FROM_FILE },
    { host: "docker.io", mirrors: ["https://r.net"] },
  ];
  fake.put(SOURCE, "old\n");
  await apply({ registries });
  expect(await apply({ registries })).toMatchObject({ status: "unchanged" });
  fake.put(SOURCE, 'n:e"w$&\n');
  const fields = [{ path: "registries[r.net].passwordFrom" }];
  expect(await apply({ registries }, { isDryRun: true })).toMatchObject({ status: "planned", fields });
  expect(loginOf(fake)).toBe("me:old");
  expect(await apply({ registries })).toMatchObject({ status: "reconciled", fields, restarted: [] });
  expect(await apply({ registries })).toMatchObject({ status: "unchanged" });
  await fake.files.remove(SOURCE);
  expect(await apply({ registries: registries.with(0, { host: "r.net", ...FROM_FILE, user: "you" }) })).toMatchObject({
    status: "reconciled",
  });
  expect([loginOf(fake), loginOf(fake, "docker.io")]).toEqual(['you:n:e"w$&', 'you:n:e"w$&']);
});

test("restarts k0s when the proxy's password file changes", async () => {
  const { fake, apply } = createRunningNode();
  fake.put(SOURCE, "old");
  await apply({ proxy: { ...proxy, ...FROM_FILE } });
  fake.put(SOURCE, 'a+b "@ö%');
  expect(await apply({ proxy: { ...proxy, ...FROM_FILE } })).toMatchObject({ restarted: ["k0scontroller"] });
  expect((await readOutboundPassword(fake, "proxy.passwordFrom"))?.reveal()).toBe('a+b "@ö%');
});

test("changes nothing if a password is missing", async () => {
  const { fake, apply } = createRunningNode();
  expect(await apply({ trust, ...withRegistry(FROM_FILE) })).toMatchObject({
    error: expect.stringMatching(/^nothing was changed.*registries\[r\.net\]\.passwordFrom/s),
  });
  expect(fake.text(TRUSTED_CERTIFICATES_FILE)).toBeUndefined();
});

test("refuses registries on k0s 1.35, which would ignore them", async () => {
  const { fake, apply } = createRunningNode();
  k0sOf(fake).version = "v1.35.8+k0s.1";
  const refusal = { error: expect.stringContaining("1.36 or later") };
  expect(await apply(withRegistry({}), { isDryRun: true })).toMatchObject(refusal);
  expect(await apply(withRegistry({}))).toMatchObject(refusal);
  expect(fake.text(registryHostsFilePath("r.net"))).toBeUndefined();
});

test("restores the files on undo, keeps them across a reboot and a re-render without the source, and removes them when dropped", async () => {
  const { fake, apply, dependencies, state } = createRunningNode();
  const blocks = { trust, proxy: { ...proxy, ...FROM_FILE }, ...withRegistry({ ...FROM_FILE, ca: TEST_CA_PEM }) };
  const outboundFiles = () => fake.paths().filter((path) => /(outbound|registries).*\.(pem|env|conf|toml)$/.test(path));
  fake.put(SOURCE, "old");
  await apply(blocks);
  const contents = () => Object.fromEntries(outboundFiles().map((path) => [path, fake.text(path)]));
  const before = contents();
  fake.put(SOURCE, "new");
  const { operation = "" } = await apply({ ...blocks, trust: {} }, { confirmWithinMs: 60_000 });
  expect([loginOf(fake), fake.text(TRUSTED_CERTIFICATES_FILE)]).toEqual(["me:new", undefined]);
  await confirmOrCancelApply(dependencies, operation, {
    word: "take-back",
    decidedBy: { connection: 1, isFromNewCa: false },
  });
  await fake.files.remove(SOURCE);
  fake.boot();
  const baseline = state().baseline.get();
  if (baseline === undefined) throw new Error("no baseline");
  state().baseline.set({ ...baseline, renderVersion: 0 });
  await fake.systemd.stop("k0scontroller.service");
  expect(await rerenderIfNeeded(dependencies)).toBe("succeeded");
  expect(contents()).toEqual(before);
  expect([loginOf(fake), fake.text(PROXY_ENV_FILE)]).toEqual(["me:old", expect.stringContaining("me:old@")]);
  await apply({});
  expect(outboundFiles()).toEqual([]);
});

test("after a power loss at any call of a rotation, proxy and registry use the recorded password", async () => {
  const blocks = { proxy: { ...proxy, ...FROM_FILE }, ...withRegistry(FROM_FILE) };
  const seen = new Set<string>();
  for (let call = 1, isOver = false; !isOver; call += 1) {
    const { fake, apply, reopen, state } = createRunningNode();
    fake.put(SOURCE, "first");
    await apply(blocks);
    const before = state().baseline.get()?.inputHash;
    fake.put(SOURCE, "second");
    fake.dieAt(call, "after");
    try {
      await apply(blocks);
      isOver = true;
    } catch (error) {
      if (!(error instanceof MachineDied)) throw error;
    }
    fake.boot();
    expect((await recoverInterruptedApplies(reopen("another boot"))).ok).toBe(true);
    const recorded = state().baseline.get()?.inputHash === before ? "first" : "second";
    const proxyPassword = await readOutboundPassword(fake, "proxy.passwordFrom");
    expect([call, loginOf(fake), proxyPassword?.reveal()]).toEqual([call, `me:${recorded}`, recorded]);
    seen.add(recorded);
  }
  expect(seen.size).toBe(2);
}, 120_000);
