/** Tests rotating the operator CA on three nodes. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { signCaRotationProof } from "../../lib/pki/proof.ts";
import { type StoryFleet, startStoryFleet } from "./fleet.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(60_000);

let fleet: StoryFleet;
beforeEach(async () => {
  fleet = await startStoryFleet();
  await fleet.type("pki init --dir new");
});
afterEach(() => fleet.close());

const newStoreFile = (file: string): string => fleet.operator.text(`new/${file}`) ?? "";
const hasNewCa = (): readonly boolean[] =>
  fleet.nodes.map(({ node }) => node.state.claim.get()?.operatorCA === newStoreFile("operator-ca.pem"));

test("rotates the named nodes, then all known ones, and a rerun catches up a node that was unreachable", async () => {
  expect((await fleet.type("pki rotate-ca n1 n1 --to new --yes")).status).toBe(0);
  expect(hasNewCa()).toEqual([true, false, false]);
  fleet.nodes[1].isAway = true;
  const result = await fleet.type("pki rotate-ca --to new", { answers: ["y"] });
  expect(result.all).toMatch(
    /n1 \(N1\) already trusts the CA in new\n.*skipping n2 \(N2\).*\nn3 \(N3\) will trust only the CA in new\nSwitch n3 \(N3\) to the CA/,
  );
  expect([result.status, hasNewCa()]).toEqual([3, [true, false, true]]);
  fleet.nodes[1].isAway = false;
  const again = await fleet.type("pki rotate-ca --to new --yes -o json");
  const rows = JSON.parse(again.out) as readonly { readonly answer: { readonly status: string } }[];
  expect(rows.map(({ answer }) => answer.status === "unchanged")).toEqual([true, false, true]);
  expect([again.status, hasNewCa()]).toEqual([0, [true, true, true]]);
  for (const { name } of fleet.nodes) expect((await fleet.type(`health ${name} --dir new`)).status).toBe(0);
});

test("changes no node if one would refuse", async () => {
  fleet.operator.put(
    "n3.yaml",
    "role: single\nnode: { name: n3 }\nupgrades: { automatic: download, source: { url: https://localhost/corium } }\n",
  );
  await fleet.type("apply n3 --file n3.yaml --confirm-within 2m --yes");
  const result = await fleet.type("pki rotate-ca --to new --yes");
  expect([result.status, hasNewCa()]).toEqual([1, [false, false, false]]);
  expect(result.err).toMatch(
    /nothing was changed on any node; the check failed on n3 \(N3\): .* is awaiting confirmation/,
  );
  expect(newStoreFile("config.yaml")).toBe("");
  await fleet.type("cancel n3 --yes");
});

test("reports where it stopped, and a rerun resumes there", async () => {
  const { apply } = fleet.nodes[1].node.services;
  const real = apply.apply.bind(apply);
  apply.apply = async (request) =>
    request.isDryRun ? real(request) : { kind: "refused", status: 409, body: { error: "not now" } };
  const result = await fleet.type("pki rotate-ca --to new --yes");
  expect([result.status, hasNewCa()]).toEqual([1, [true, false, false]]);
  expect(result.err).toMatch(
    /stopped because the change failed on n2 .*not now\n {2}n1 \(N1\): up to date\n {2}n2 \(N2\): failed\n {2}n3 \(N3\): unchanged/,
  );
  apply.apply = real;
  expect([(await fleet.type("pki rotate-ca --to new --yes")).status, hasNewCa()]).toEqual([0, [true, true, true]]);
});

test("a rerun completes a rotation that a killed cctl left pending", async () => {
  const { services } = fleet.nodes[0].node;
  const proof = signCaRotationProof(services.caChallenge.give(), {
    certificate: newStoreFile("client.crt"),
    privateKey: newStoreFile("client.key"),
  });
  expect(
    await fleet.post(fleet.nodes[0], "/v1/ca/rotate", { operatorCA: newStoreFile("operator-ca.pem"), proof }),
  ).toMatchObject({ status: 200 });
  expect(hasNewCa()).toEqual([false, false, false]);
  expect([(await fleet.type("pki rotate-ca --to new --yes")).status, hasNewCa()]).toEqual([0, [true, true, true]]);
  expect((await fleet.type("health n1 --dir new")).status).toBe(0);
});

test("prints the refusal of a single named node as JSON on standard output, like any command", async () => {
  await fleet.type("pki issue --to eve --name eve --role operator");
  Object.assign(fleet.nodes[0].node.services.config, { redact: (document: string) => document });
  const result = await fleet.type("pki rotate-ca n1 --to new --dir eve --yes -o json");
  expect([result.status, JSON.parse(result.out)]).toMatchObject([4, { reason: "role" }]);
});

test("the new store resolves the name of a moved node to its current address", async () => {
  const [n1] = fleet.nodes;
  // Pin old addresses that sort before and after the current one, so the result cannot depend on their order.
  for (const address of ["127.0.0.1:1", "127.0.0.1:9", n1.address]) {
    await fleet.type(`trust ${address} --fingerprint ${n1.node.fingerprint}`);
  }
  expect((await fleet.type("pki rotate-ca --to new --yes")).status).toBe(0);
  expect((await fleet.type("nodes --offline --dir new")).out).toBe((await fleet.type("nodes --offline")).out);
});
