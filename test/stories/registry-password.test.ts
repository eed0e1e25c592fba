/** Tests rotating a registry password on two nodes: one keeps it in a file, the other in its document. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { registryHostsFilePath, parseOutboundPassword } from "../../render/outbound/passwords.ts";
import { startVipTestCluster, type VipTestCluster } from "./vip-controllers.ts";

setDefaultTimeout(60_000);

const FILE = "/etc/corium/secrets/registry";
const FROM_FILE = `user: me, passwordFrom: { file: ${FILE} }`;
/** The password is longer than a line, like those of cloud registries, and would not be valid for keepalived. */
const NEW = `#${"new-word".repeat(300)}`;
const ROTATE = "cluster registry-password n1 n2 --registry r.net --file new.txt --yes";

let site: VipTestCluster;

const passwordOf = (name: string, host = "r.net"): string | undefined =>
  parseOutboundPassword(registryHostsFilePath(host), site.node(name).machine.text(registryHostsFilePath(host)) ?? "");
const storedPasswords = () => [passwordOf("n1"), site.node("n1").machine.text(FILE)?.trim(), passwordOf("n2")];

async function applyRegistries(name: string, registries: string): Promise<void> {
  site.operator.put(`${name}.yaml`, `role: single\nnode: { name: ${name} }\nregistries: [${registries}]\n`);
  expect((await site.cctl(`apply ${name} --file ${name}.yaml --yes`)).status).toBe(0);
}

beforeEach(async () => {
  site = await startVipTestCluster([], "n1");
  for (const name of ["n1", "n2"]) (await site.claim(name)).bootstrap(`role: single\nnode: { name: ${name} }\n`);
  site.node("n1").machine.put(FILE, "old-word\n");
  await applyRegistries("n1", `{ host: r.net, ${FROM_FILE} }, { host: open.net }`);
  await applyRegistries("n2", "{ host: r.net, user: me, password: old-word }");
  site.operator.put("new.txt", `${NEW}\n`);
});
afterEach(() => site.close());

test("updates the password wherever each document keeps it, restarts nothing and never shows it", async () => {
  const result = await site.cctl(ROTATE);
  expect([result.status, storedPasswords()]).toEqual([0, [NEW, NEW, NEW]]);
  expect(result.out.match(/restarts nothing/g)).toHaveLength(2);
  const { state } = site.node("n1");
  expect(state.events.last().at(-1)?.kind).toBe("cluster-changed");
  expect(JSON.stringify([result, state.events.last(), state.operations.list(), state.audit.last()])).not.toContain(
    "-word",
  );
  expect((await site.cctl("diff n1 --file n1.yaml")).status).toBe(0);
  expect((await site.cctl(ROTATE)).out.match(/unchanged/g)).toHaveLength(2);
});

/** Fakes the registry as this node sees it, accepting only the given password. */
function fakeRegistryAccepting(name: string, password: string): void {
  site.node(name).machine.setHttp(async ({ url, basic }) => {
    const status = basic?.reveal() === `me:${password}` ? 200 : 401;
    return ok({ url, status, body: new Uint8Array(), challenge: 'Basic realm="site"' });
  });
}

test("rolls back on all nodes if the registry rejects the password from one", async () => {
  fakeRegistryAccepting("n2", "old-word");
  const result = await site.cctl(ROTATE);
  expect([result.status, storedPasswords()]).toEqual([1, ["old-word", "old-word", "old-word"]]);
  expect(result.err).toMatch(/r\.net rejected the new password from n2 .*responded with HTTP status 401/);
  expect(JSON.stringify(result)).not.toContain("-word");
});

test("warns but does not roll back if one node cannot reach the registry", async () => {
  fakeRegistryAccepting("n1", NEW);
  const result = await site.cctl(ROTATE);
  expect([result.status, storedPasswords()]).toEqual([0, [NEW, NEW, NEW]]);
  expect(result.err).toMatch(/n1 .*r\.net accepts the new password/);
  expect(result.err).toMatch(/warning: n2 .*could not test the new password with registry r\.net: failed to resolve/);
});

test("rolls back the first node and its file if the second node is busy", async () => {
  site.node("n2").state.operations.begin({ kind: "drain", requester: { kind: "local" }, version: "1", atMs: 1 });
  const result = await site.cctl(ROTATE);
  expect([result.status, storedPasswords()]).toEqual([1, ["old-word", "old-word", "old-word"]]);
  expect(result.err).toContain("rolled back");
});

test("two registries that share a password file change together or not at all", async () => {
  await applyRegistries("n1", `{ host: r.net, ${FROM_FILE} }, { host: s.net, ${FROM_FILE} }`);
  expect((await site.cctl(ROTATE)).err).toContain("also the source of registries[s.net].passwordFrom");
  const result = await site.cctl(`${ROTATE.replace(" n2", "")} --registry s.net`);
  expect([result.status, passwordOf("n1", "s.net"), storedPasswords()]).toEqual([0, NEW, [NEW, NEW, "old-word"]]);
});

test.each(["open.net", "other.net"])("changes nothing for %s, which has no password", async (host) => {
  expect((await site.cctl(ROTATE.replace("r.net", host))).err).toContain(`has no credentials for registry ${host}`);
  expect(storedPasswords()).toEqual(["old-word", "old-word", "old-word"]);
});
