/** Tests revoking a colleague's certificates on three nodes, including what can go wrong along the way. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { startScriptedNode } from "../support/scripted-node.ts";
import { type StoryFleet, startStoryFleet } from "./fleet.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(60_000);

const STORE = "/home/ann/.corium";
const LEDGER = `${STORE}/certificates.json`;

let fleet: StoryFleet;
beforeEach(async () => {
  fleet = await startStoryFleet();
  await fleet.type("pki issue --to bob --name bob --role operator");
});
afterEach(() => fleet.close());

/** Returns the exit status of a read request to each node with the given store. 4 means not authorized. */
async function accessStatuses(store: string): Promise<readonly number[]> {
  const statuses: number[] = [];
  for (const { name } of fleet.nodes) statuses.push((await fleet.type(`operations ${name} --dir ${store}`)).status);
  return statuses;
}
const serialOf = (store: string): string =>
  new X509Certificate(fleet.operator.text(`${store}/client.crt`) ?? "").serialNumber.toLowerCase();
const nodeLines = (text: string): readonly string[] =>
  text
    .split("\n")
    .filter((line) => /^n\d /.test(line))
    .toSorted();

test("revokes every certificate with the name on every node, and no others", async () => {
  await fleet.type("pki issue --to laptop --name bob --role admin");
  await fleet.type("pki issue --to eve --name eve --role readonly");
  expect((await fleet.type("pki revoke bob", { answers: ["n"] })).status).toBe(1);
  expect((await fleet.type("pki show")).out).not.toContain("revoked");
  expect(await accessStatuses("bob")).toEqual([0, 0, 0]);
  const result = await fleet.type("pki revoke BOB", { answers: ["y"] });
  expect([result.status, nodeLines(result.out)]).toEqual([
    0,
    ["n1 (N1): notified", "n2 (N2): notified", "n3 (N3): notified"],
  ]);
  expect([await accessStatuses("bob"), await accessStatuses("laptop"), await accessStatuses("eve")]).toEqual([
    [4, 4, 4],
    [4, 4, 4],
    [0, 0, 0],
  ]);
  expect((await fleet.type("health n1 --dir bob")).err).toContain("the client certificate was revoked");
  expect((await fleet.type("audit n1")).out).toContain(`revoked ${serialOf("bob")}, ${serialOf("laptop")}`);
  expect((await fleet.type("pki show")).out).toContain("all known nodes have received the revocations");
  // The name can still be used for a new certificate.
  await fleet.type("pki issue --to again --name bob --role readonly");
  expect(await accessStatuses("again")).toEqual([0, 0, 0]);
});

test.each(["operations n2 --output json", "pki revoke bob --output json", "pki revoke --output json"])(
  "names an unreachable node, and delivers the revocation later with: %s",
  async (later) => {
    fleet.nodes[1].isAway = true;
    const result = await fleet.type("pki revoke bob --yes");
    expect([result.status, nodeLines(result.out)]).toEqual([
      3,
      ["n1 (N1): notified", expect.stringContaining("n2 (N2): NOT notified"), "n3 (N3): notified"],
    ]);
    expect(result.err).toContain("bob may still be accepted by n2 (N2)");
    expect((await fleet.type("operations n2")).status).toBe(3);
    fleet.nodes[1].isAway = false;
    expect(await accessStatuses("bob")).toEqual([4, 0, 4]);
    expect(nodeLines((await fleet.type("pki show")).out)).toEqual([
      "n2 (N2) has not been notified that these certificates are revoked: bob",
    ]);
    const laterRun = await fleet.type(later);
    expect([laterRun.status, typeof JSON.parse(laterRun.out)]).toEqual([0, "object"]);
    expect(await accessStatuses("bob")).toEqual([4, 4, 4]);
    expect(JSON.parse((await fleet.type("pki show -o json")).out)).toMatchObject({ unheard: [] });
    const audited = fleet.nodes[1].node.state.audit.last().length;
    await fleet.type("operations n2");
    expect(fleet.nodes[1].node.state.audit.last()).toHaveLength(audited);
  },
);

test("a node that was reset receives the revocations when it is enrolled again", async () => {
  await fleet.type("pki revoke bob --yes");
  await fleet.type("pki issue --to carl --name carl --role admin");
  const [n1, n2] = fleet.nodes;
  expect((await fleet.renew(n1)).err).toContain("notified n1 that these certificates are revoked: bob");
  await fleet.renew(n2, "--dir carl");
  for (const { node } of [n1, n2]) expect(node.state.claim.revoked()).toMatchObject([{ serial: serialOf("bob") }]);
  // This store still has the old fingerprint of n2.
  const again = await fleet.type("pki revoke");
  expect([again.status, nodeLines(again.out)[1]]).toEqual([
    1,
    expect.stringMatching(/NOT notified: .* a different certificate fingerprint/),
  ]);
});

test("a certificate issued by an older cctl can be revoked by file or serial number", async () => {
  await fleet.type("pki issue --to eve --name eve --role readonly");
  await fleet.operator.files.remove(LEDGER);
  const unknown = await fleet.type("pki revoke bob --yes");
  expect([unknown.status, unknown.err]).toEqual([1, expect.stringMatching(/older release[^]*--file FILE or --serial/)]);
  fleet.operator.put("bob.pem", `\uFEFF${fleet.operator.text("bob/client.crt")?.replaceAll("\n", "\r\n")}`);
  expect((await fleet.type("pki revoke --file bob.pem --yes")).status).toBe(0);
  const printed = serialOf("eve")
    .toUpperCase()
    .replace(/..(?=.)/g, "$&:");
  expect((await fleet.type(`pki revoke --serial 00:${printed} --yes`)).status).toBe(0);
  expect([await accessStatuses("bob"), await accessStatuses("eve")]).toEqual([
    [4, 4, 4],
    [4, 4, 4],
  ]);
  expect((await fleet.type("pki revoke bob")).err).toContain("bob may have more");
});

test("refuses to revoke the caller's own certificate, so the last admin keeps access", async () => {
  await fleet.operator.files.remove(LEDGER);
  const first = serialOf(STORE);
  for (const selector of ["ann", `--serial ${first}`, `--file ${STORE}/client.crt`]) {
    const result = await fleet.type(`pki revoke ${selector} --yes`);
    expect([result.status, result.err]).toEqual([
      1,
      expect.stringContaining("run `cctl pki issue` to get a new certificate"),
    ]);
  }
  await fleet.type("pki issue");
  expect((await fleet.type("pki revoke ann --yes")).status).toBe(0);
  expect(fleet.nodes[0].node.state.claim.revoked()).toMatchObject([{ serial: first }]);
  expect(await accessStatuses(STORE)).toEqual([0, 0, 0]);
});

test("bad input revokes nothing", async () => {
  await fleet.type("pki init --dir other");
  const before = fleet.operator.text(LEDGER);
  for (const [line, status, message] of [
    ["", 2, "there are no revocations to resend"],
    ["bobby", 1, "known names: bob, ann"],
    ["bob --serial 0a", 2, "takes only one of"],
    ["--serial xyz", 2, "invalid serial number"],
    ["--file other/client.crt", 1, "not issued by your operator CA"],
    ["--file bob/client.key", 1, "contains no PEM certificate"],
    ["--file bob/operator-ca.pem", 1, "cannot be used as a client certificate"],
    ["ann --dir bob", 4, "requires an admin certificate"],
  ] as const) {
    const result = await fleet.type(`pki revoke --yes ${line}`);
    expect([line, result.status, result.err]).toEqual([line, status, expect.stringContaining(message)]);
  }
  expect([fleet.operator.text(LEDGER), fleet.nodes[0].node.state.claim.revoked()]).toEqual([before, []]);
  fleet.operator.put(LEDGER, "{");
  const listing = await fleet.type("operations n1");
  expect([listing.status, listing.err]).toEqual([0, expect.stringContaining("is not a valid certificate list")]);
  expect([(await fleet.type("pki revoke bob --yes")).status, fleet.operator.text(LEDGER)]).toEqual([1, "{"]);
});

test("a node that has moved counts once, at whichever address it responds", async () => {
  const [n1] = fleet.nodes;
  await fleet.type(`trust ${n1.node.address}`);
  n1.isAway = true;
  const result = await fleet.type("pki revoke bob --yes");
  expect([result.status, nodeLines(result.out).length]).toEqual([0, 3]);
});

test("the node accepts revocations only from admins, all or nothing, and never for the caller's own certificate", async () => {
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
  expect(await accessStatuses("bob")).toEqual([4, 0, 0]);
});

test("a live system does not count as notified, because it may install itself without the revocation", async () => {
  const live = await startScriptedNode(() => ({ body: { added: 1, ended: 0, kept: false } }));
  await fleet.type(`trust ${live.address} --fingerprint ${live.fingerprint} --name live`);
  const result = await fleet.type("pki revoke bob --yes");
  live.close();
  expect([result.status, result.out]).toEqual([
    1,
    expect.stringContaining(
      "notified, but the node runs the live system and loses the revocations when it is installed",
    ),
  ]);
  expect(result.err).toContain("bob may still be accepted by live");
});
