/** Another CA for three nodes. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { signProof } from "../../lib/pki/proof.ts";
import { type Fleet, startFleet } from "./fleet.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(60_000);

let fleet: Fleet;
beforeEach(async () => {
  fleet = await startFleet();
  await fleet.type("pki init --dir new");
});
afterEach(() => fleet.close());

const text = (file: string): string => fleet.operator.text(`new/${file}`) ?? "";
const haveNew = (): readonly boolean[] =>
  fleet.nodes.map(({ node }) => node.state.claim.get()?.operatorCA === text("operator-ca.pem"));

test("those that are named, then all that are known; one that was away follows with the same command", async () => {
  expect((await fleet.type("ca rotate n1 n1 --to new --yes")).status).toBe(0);
  expect(haveNew()).toEqual([true, false, false]);
  fleet.nodes[1].isAway = true;
  const ran = await fleet.type("ca rotate --to new", { answers: ["y"] });
  expect(ran.all).toMatch(/n1 \(N1\) obeys the CA of new already\n.*n2 \(N2\) is left out.*\nHave n3 \(N3\) obey/);
  expect([ran.status, haveNew()]).toEqual([3, [true, false, true]]);
  fleet.nodes[1].isAway = false;
  const again = await fleet.type("ca rotate --to new --yes -o json");
  const rows = JSON.parse(again.out) as readonly { readonly answer: { readonly status: string } }[];
  expect(rows.map(({ answer }) => answer.status === "unchanged")).toEqual([true, false, true]);
  expect([again.status, haveNew()]).toEqual([0, [true, true, true]]);
  for (const { name } of fleet.nodes) expect((await fleet.type(`health ${name} --dir new`)).status).toBe(0);
});

test("one that would refuse keeps all as they are", async () => {
  fleet.operator.put("n3.yaml", "role: single\nnode: { name: n3 }\nupgrades: { automatic: download }\n");
  await fleet.type("apply n3 --file n3.yaml --confirm-within 2m --yes");
  const ran = await fleet.type("ca rotate --to new --yes");
  expect([ran.status, haveNew()]).toEqual([1, [false, false, false]]);
  expect(ran.err).toMatch(/nothing was changed on any node; n3 \(N3\) is in the way: .* waits to be confirmed/);
  expect(text("config.yaml")).toBe("");
  await fleet.type("cancel n3 --yes");
});

test("it says where it stopped, and goes on from there", async () => {
  const { apply } = fleet.nodes[1].node.services;
  const real = apply.apply.bind(apply);
  apply.apply = async (request) =>
    request.isDryRun ? real(request) : { kind: "refused", status: 409, body: { error: "not now" } };
  const ran = await fleet.type("ca rotate --to new --yes");
  expect([ran.status, haveNew()]).toEqual([1, [true, false, false]]);
  expect(ran.err).toMatch(
    /stopped at n2 .*not now\n {2}n1 \(N1\): has it\n {2}n2 \(N2\): failed\n {2}n3 \(N3\): as before/,
  );
  apply.apply = real;
  expect([(await fleet.type("ca rotate --to new --yes")).status, haveNew()]).toEqual([0, [true, true, true]]);
});

test("a node that a killed cctl left waiting for the new CA is not in the way of the same command", async () => {
  const { services } = fleet.nodes[0].node;
  const proof = signProof(services.caChallenge.give(), {
    certificate: text("client.crt"),
    privateKey: text("client.key"),
  });
  expect(
    await fleet.post(fleet.nodes[0], "/v1/ca/rotate", { operatorCA: text("operator-ca.pem"), proof }),
  ).toMatchObject({ status: 200 });
  expect(haveNew()).toEqual([false, false, false]);
  expect([(await fleet.type("ca rotate --to new --yes")).status, haveNew()]).toEqual([0, [true, true, true]]);
  expect((await fleet.type("health n1 --dir new")).status).toBe(0);
});

test("the refusal of the one node that is named is the JSON on standard output, as of any command", async () => {
  await fleet.type("pki issue --to eve --name eve --role operator");
  Object.assign(fleet.nodes[0].node.services.config, { redact: (document: string) => document });
  const ran = await fleet.type("ca rotate n1 --to new --dir eve --yes -o json");
  expect([ran.status, JSON.parse(ran.out)]).toMatchObject([4, { reason: "role" }]);
});

test("in the new store the name of a node that had moved led to its old address", async () => {
  const [n1] = fleet.nodes;
  // Both ways round: the order of the addresses decided.
  for (const address of ["127.0.0.1:1", "127.0.0.1:9", n1.address]) {
    await fleet.type(`trust ${address} --fingerprint ${n1.node.fingerprint}`);
  }
  expect((await fleet.type("ca rotate --to new --yes")).status).toBe(0);
  expect((await fleet.type("nodes --offline --dir new")).out).toBe((await fleet.type("nodes --offline")).out);
});
