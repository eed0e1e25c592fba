/** Shutting a colleague out of three nodes, with all that can come in between. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { scriptedNode } from "../support/scripted-node.ts";
import { type Fleet, startFleet } from "./fleet.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(60_000);

const STORE = "/home/ann/.corium";
const LEDGER = `${STORE}/certificates.json`;

let fleet: Fleet;
beforeEach(async () => {
  fleet = await startFleet();
  await fleet.type("pki issue --to bob --name bob --role operator");
});
afterEach(() => fleet.close());

/** The exit status of a look at each node: 4 is a refusal. */
async function getsIn(store: string): Promise<readonly number[]> {
  const statuses: number[] = [];
  for (const { name } of fleet.nodes) statuses.push((await fleet.type(`operations ${name} --dir ${store}`)).status);
  return statuses;
}
const serialOf = (store: string): string =>
  new X509Certificate(fleet.operator.text(`${store}/client.crt`) ?? "").serialNumber.toLowerCase();
const lines = (text: string): readonly string[] =>
  text
    .split("\n")
    .filter((line) => /^n\d /.test(line))
    .toSorted();

test("every certificate of the name is out of every node, and nobody else", async () => {
  await fleet.type("pki issue --to laptop --name bob --role admin");
  await fleet.type("pki issue --to eve --name eve --role readonly");
  expect((await fleet.type("pki revoke bob", { answers: ["n"] })).status).toBe(1);
  expect((await fleet.type("pki show")).out).not.toContain("revoked");
  expect(await getsIn("bob")).toEqual([0, 0, 0]);
  const ran = await fleet.type("pki revoke BOB", { answers: ["y"] });
  expect([ran.status, lines(ran.out)]).toEqual([0, ["n1 (N1): told", "n2 (N2): told", "n3 (N3): told"]]);
  expect([await getsIn("bob"), await getsIn("laptop"), await getsIn("eve")]).toEqual([
    [4, 4, 4],
    [4, 4, 4],
    [0, 0, 0],
  ]);
  expect((await fleet.type("health n1 --dir bob")).err).toContain("the client certificate was revoked");
  expect((await fleet.type("audit n1")).out).toContain(`revoked ${serialOf("bob")}, ${serialOf("laptop")}`);
  expect((await fleet.type("pki show")).out).toContain("every node known here has heard");
  // The name is not burnt.
  await fleet.type("pki issue --to again --name bob --role readonly");
  expect(await getsIn("again")).toEqual([0, 0, 0]);
});

test.each(["operations n2 --output json", "pki revoke bob --output json", "pki revoke --output json"])(
  "a node that was away is named, and hears of it with: %s",
  async (later) => {
    fleet.nodes[1].isAway = true;
    const ran = await fleet.type("pki revoke bob --yes");
    expect([ran.status, lines(ran.out)]).toEqual([
      3,
      ["n1 (N1): told", expect.stringContaining("n2 (N2): NOT told"), "n3 (N3): told"],
    ]);
    expect(ran.err).toContain("bob may still get into n2 (N2)");
    expect((await fleet.type("operations n2")).status).toBe(3);
    fleet.nodes[1].isAway = false;
    expect(await getsIn("bob")).toEqual([4, 0, 4]);
    expect(lines((await fleet.type("pki show")).out)).toEqual(["n2 (N2) has not heard that these are revoked: bob"]);
    const caught = await fleet.type(later);
    expect([caught.status, typeof JSON.parse(caught.out)]).toEqual([0, "object"]);
    expect(await getsIn("bob")).toEqual([4, 4, 4]);
    expect(JSON.parse((await fleet.type("pki show -o json")).out)).toMatchObject({ unheard: [] });
    const audited = fleet.nodes[1].node.state.audit.last().length;
    await fleet.type("operations n2");
    expect(fleet.nodes[1].node.state.audit.last()).toHaveLength(audited);
  },
);

test("a node that was reset let the revoked in again", async () => {
  await fleet.type("pki revoke bob --yes");
  await fleet.type("pki issue --to carl --name carl --role admin");
  const [n1, n2] = fleet.nodes;
  expect((await fleet.renew(n1)).err).toContain("n1 has now heard that these are revoked: bob");
  await fleet.renew(n2, "--dir carl");
  for (const { node } of [n1, n2]) expect(node.state.claim.revoked()).toMatchObject([{ serial: serialOf("bob") }]);
  // This store still has the fingerprint of n2 from before.
  const again = await fleet.type("pki revoke");
  expect([again.status, lines(again.out)[1]]).toEqual([1, expect.stringMatching(/NOT told: .* another fingerprint/)]);
});

test("what an earlier cctl issued is revoked by its file or its serial number", async () => {
  await fleet.type("pki issue --to eve --name eve --role readonly");
  await fleet.operator.files.remove(LEDGER);
  const unknown = await fleet.type("pki revoke bob --yes");
  expect([unknown.status, unknown.err]).toEqual([
    1,
    expect.stringMatching(/earlier release[^]*--file FILE or --serial/),
  ]);
  fleet.operator.put("bob.pem", `\uFEFF${fleet.operator.text("bob/client.crt")?.replaceAll("\n", "\r\n")}`);
  expect((await fleet.type("pki revoke --file bob.pem --yes")).status).toBe(0);
  const printed = serialOf("eve")
    .toUpperCase()
    .replace(/..(?=.)/g, "$&:");
  expect((await fleet.type(`pki revoke --serial 00:${printed} --yes`)).status).toBe(0);
  expect([await getsIn("bob"), await getsIn("eve")]).toEqual([
    [4, 4, 4],
    [4, 4, 4],
  ]);
  expect((await fleet.type("pki revoke bob")).err).toContain("bob may have more");
});

test("nobody revokes the certificate that they come with, so the last admin stays", async () => {
  await fleet.operator.files.remove(LEDGER);
  const first = serialOf(STORE);
  for (const how of ["ann", `--serial ${first}`, `--file ${STORE}/client.crt`]) {
    const ran = await fleet.type(`pki revoke ${how} --yes`);
    expect([ran.status, ran.err]).toEqual([1, expect.stringContaining("cctl pki issue makes you another one")]);
  }
  await fleet.type("pki issue");
  expect((await fleet.type("pki revoke ann --yes")).status).toBe(0);
  expect(fleet.nodes[0].node.state.claim.revoked()).toMatchObject([{ serial: first }]);
  expect(await getsIn(STORE)).toEqual([0, 0, 0]);
});

test("bad input revokes nothing", async () => {
  await fleet.type("pki init --dir other");
  const before = fleet.operator.text(LEDGER);
  for (const [line, status, said] of [
    ["", 2, "nothing is revoked yet"],
    ["bobby", 1, "known: bob, ann"],
    ["bob --serial 0a", 2, "takes one of"],
    ["--serial xyz", 2, "no serial number"],
    ["--file other/client.crt", 1, "not issued by the CA of this store"],
    ["--file bob/client.key", 1, "holds no certificate"],
    ["--file bob/operator-ca.pem", 1, "no client certificate"],
    ["ann --dir bob", 4, "takes an admin's certificate"],
  ] as const) {
    const ran = await fleet.type(`pki revoke --yes ${line}`);
    expect([line, ran.status, ran.err]).toEqual([line, status, expect.stringContaining(said)]);
  }
  expect([fleet.operator.text(LEDGER), fleet.nodes[0].node.state.claim.revoked()]).toEqual([before, []]);
  fleet.operator.put(LEDGER, "{");
  const look = await fleet.type("operations n1");
  expect([look.status, look.err]).toEqual([0, expect.stringContaining("is no list of certificates")]);
  expect([(await fleet.type("pki revoke bob --yes")).status, fleet.operator.text(LEDGER)]).toEqual([1, "{"]);
});

test("a node of an earlier release is said to be open, is served as before, and hears once it is upgraded", async () => {
  let revoke: object = { status: 404, body: { error: "there is no such route" } };
  const old = await scriptedNode(({ path }) => (path === "/v1/ca/revoke" ? revoke : { body: { operations: [] } }));
  await fleet.type(`trust ${old.address} --fingerprint ${old.fingerprint} --name old`);
  const ran = await fleet.type("pki revoke bob --yes");
  expect([ran.status, ran.out]).toEqual([1, expect.stringContaining("NOT told: its release takes no revocations")]);
  const look = await fleet.type("operations old -o json");
  expect([look.status, JSON.parse(look.out), look.err]).toEqual([
    0,
    { operations: [] },
    expect.stringContaining("old has not heard"),
  ]);
  // A live system, which may install itself without it.
  revoke = { body: { added: 1, ended: 0, kept: false } };
  await fleet.type("operations old");
  expect((await fleet.type("pki show")).out).toContain("has not heard");
  revoke = { body: { added: 1, ended: 0, kept: true } };
  await fleet.type("operations old");
  expect((await fleet.type("pki show")).out).toContain("every node known here has heard");
  old.close();
});

test("a node that has moved counts once, wherever it answers", async () => {
  const [n1] = fleet.nodes;
  await fleet.type(`trust ${n1.node.address}`);
  n1.isAway = true;
  const ran = await fleet.type("pki revoke bob --yes");
  expect([ran.status, lines(ran.out).length]).toEqual([0, 3]);
});

test("the node takes it from admins only, all or nothing, and never for the caller's own certificate", async () => {
  const [n1] = fleet.nodes;
  const post = (serials: readonly string[], store?: string) =>
    fleet.post(n1, "/v1/ca/revoke", { certificates: serials.map((serial) => ({ serial })) }, store);
  expect((await post([serialOf(STORE)], "bob")).status).toBe(403);
  expect(await post([serialOf("bob"), serialOf(STORE)])).toMatchObject({
    status: 409,
    json: { reason: "own-certificate" },
  });
  for (const serials of [[], [serialOf("bob"), "bob"]]) expect((await post(serials)).status).toBe(400);
  expect(n1.node.state.claim.revoked()).toEqual([]);
  expect((await post([serialOf("bob").toUpperCase()])).json).toEqual({ added: 1, ended: 0, kept: true });
  expect((await post([serialOf("bob")])).json).toMatchObject({ added: 0 });
  expect(await getsIn("bob")).toEqual([4, 0, 0]);
});

test("a live system, which may install itself without the revocation, counted as told", async () => {
  const live = await scriptedNode(() => ({ body: { added: 1, ended: 0, kept: false } }));
  await fleet.type(`trust ${live.address} --fingerprint ${live.fingerprint} --name live`);
  const ran = await fleet.type("pki revoke bob --yes");
  live.close();
  expect([ran.status, ran.out]).toEqual([1, expect.stringContaining("told, but only until it is installed")]);
  expect(ran.err).toContain("bob may still get into live");
});
