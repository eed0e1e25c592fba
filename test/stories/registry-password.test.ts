/** Two nodes get another password for their registry: one has it in a file, the other in its document. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { hostsFile, storedPassword } from "../../provision/outbound/passwords.ts";
import { openSharing, type Sharing } from "./sharing-controllers.ts";

setDefaultTimeout(60_000);

const FILE = "/etc/corium/secrets/registry";
const FROM_FILE = `user: me, passwordFrom: { file: ${FILE} }`;
/** Longer than a line, as those of the clouds are, and no password for keepalived. */
const NEW = `#${"new-word".repeat(300)}`;
const ROTATE = "cluster registry-password n1 n2 --registry r.net --file new.txt --yes";

let site: Sharing;

const passwordOf = (name: string, host = "r.net"): string | undefined =>
  storedPassword(hostsFile(host), site.node(name).machine.text(hostsFile(host)) ?? "");
const found = () => [passwordOf("n1"), site.node("n1").machine.text(FILE)?.trim(), passwordOf("n2")];

async function give(name: string, registries: string): Promise<void> {
  site.operator.put(`${name}.yaml`, `role: single\nnode: { name: ${name} }\nregistries: [${registries}]\n`);
  expect((await site.cctl(`apply ${name} --file ${name}.yaml --yes`)).status).toBe(0);
}

beforeEach(async () => {
  site = await openSharing([], "n1");
  for (const name of ["n1", "n2"]) (await site.claim(name)).bootstrap(`role: single\nnode: { name: ${name} }\n`);
  site.node("n1").machine.put(FILE, "old-word\n");
  await give("n1", `{ host: r.net, ${FROM_FILE} }, { host: open.net }`);
  await give("n2", "{ host: r.net, user: me, password: old-word }");
  site.operator.put("new.txt", `${NEW}\n`);
});
afterEach(() => site.close());

test("both get it where their document has it, nothing restarts, and nobody is shown it", async () => {
  const ran = await site.cctl(ROTATE);
  expect([ran.status, found()]).toEqual([0, [NEW, NEW, NEW]]);
  expect(ran.out.match(/restarts nothing/g)).toHaveLength(2);
  const { state } = site.node("n1");
  expect(state.events.last().at(-1)?.kind).toBe("cluster-changed");
  expect(JSON.stringify([ran, state.events.last(), state.operations.list(), state.audit.last()])).not.toContain(
    "-word",
  );
  expect((await site.cctl("diff n1 --file n1.yaml")).status).toBe(0);
  expect((await site.cctl(ROTATE)).out.match(/unchanged/g)).toHaveLength(2);
});

/** Stands in for the registry, as this node reaches it. */
function registryTakes(name: string, password: string): void {
  site.node(name).machine.setHttp(async ({ url, basic }) => {
    const status = basic?.reveal() === `me:${password}` ? 200 : 401;
    return ok({ url, status, body: new Uint8Array(), challenge: 'Basic realm="site"' });
  });
}

test("a wrong password was kept until the next pull failed: one refusal takes it back on all", async () => {
  registryTakes("n2", "old-word");
  const ran = await site.cctl(ROTATE);
  expect([ran.status, found()]).toEqual([1, ["old-word", "old-word", "old-word"]]);
  expect(ran.err).toMatch(/r\.net refuses the new password from n2 .*answers 401/);
  expect(JSON.stringify(ran)).not.toContain("-word");
});

test("a registry that one node can't reach is said, and takes nothing back", async () => {
  registryTakes("n1", NEW);
  const ran = await site.cctl(ROTATE);
  expect([ran.status, found()]).toEqual([0, [NEW, NEW, NEW]]);
  expect(ran.err).toMatch(/n1 .*r\.net takes the new password/);
  expect(ran.err).toMatch(/warning: n2 .*could not try the new password at r\.net: no address is known/);
});

test("the second is busy when its turn comes, and the first goes back, with its file", async () => {
  site.node("n2").state.operations.begin({ kind: "drain", requester: { kind: "local" }, version: "1", atMs: 1 });
  const ran = await site.cctl(ROTATE);
  expect([ran.status, found()]).toEqual([1, ["old-word", "old-word", "old-word"]]);
  expect(ran.err).toContain("as before again");
});

test("two registries with one file change together or not at all", async () => {
  await give("n1", `{ host: r.net, ${FROM_FILE} }, { host: s.net, ${FROM_FILE} }`);
  expect((await site.cctl(ROTATE)).err).toContain("also the source of registries[s.net].passwordFrom");
  const ran = await site.cctl(`${ROTATE.replace(" n2", "")} --registry s.net`);
  expect([ran.status, passwordOf("n1", "s.net"), found()]).toEqual([0, NEW, [NEW, NEW, "old-word"]]);
});

test.each(["open.net", "other.net"])("%s has no password, and nothing changes", async (host) => {
  expect((await site.cctl(ROTATE.replace("r.net", host))).err).toContain(`has no login for ${host}`);
  expect(found()).toEqual(["old-word", "old-word", "old-word"]);
});
