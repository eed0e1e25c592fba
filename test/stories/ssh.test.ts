/** Tests adding and revoking SSH keys, which cctl does by changing the nodes' documents. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import {
  sshKeyMatches,
  sshKeysInDocument,
  parseSshPublicKeys,
  withSshKeysAdded,
  withSshKeysRemoved,
} from "../../config/edit/ssh-keys.ts";
import { SSH_KEYS_FILE } from "../../render/host-files.ts";
import { SSH_UNIT } from "../../provision/parts/set-services.ts";
import { fleetDocumentOf, type StoryFleet, startStoryFleet } from "./fleet.ts";
import { activeFakeUnit } from "./story-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(60_000);

const [ANN = "", BOB = ""] = ["A", "B"].map((letter) => `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${letter.repeat(43)}`);
/** The fingerprint that `ssh-keygen -l` prints for Ann's key. */
const ANN_FINGERPRINT = "SHA256:kmYcvdi2GkPeWxB6XLjrZB8JHsy2Hm8luHMFp9GMvqk";

let fleet: StoryFleet;
beforeEach(async () => {
  fleet = await startStoryFleet();
  for (const { node } of fleet.nodes)
    node.machine.unitTable.set(SSH_UNIT, { ...activeFakeUnit, activeState: "inactive" });
  fleet.operator.put("ann.pub", `\uFEFF${ANN} ann@example.net\r\n\r\n`);
  fleet.operator.put("bob.pub", `${BOB} bob\n`);
});
afterEach(() => fleet.close());

const isAuthorized = (key: string): readonly boolean[] =>
  fleet.nodes.map(({ node }) => node.machine.text(SSH_KEYS_FILE)?.includes(key) === true);
const recorded = (): string | undefined => fleet.nodes[0].node.state.baseline.get()?.document.text;

test("adds, lists and revokes keys by comment or file, leaving the document as it was", async () => {
  expect((await fleet.type("access ssh add n1 n2 --file ann.pub --dry-run")).out).toContain(
    `plan for n2 (N2)\n  + ${ANN_FINGERPRINT} ann@example.net\n`,
  );
  expect(isAuthorized(ANN)).toEqual([false, false, false]);
  const added = await fleet.type("access ssh add n1 n2 --file ann.pub", { answers: ["y"] });
  expect([added.status, added.out]).toEqual([0, expect.stringContaining("or the next apply removes it again")]);
  await fleet.type("access ssh add n1 --file bob.pub --yes");
  expect([isAuthorized(ANN), isAuthorized(BOB)]).toEqual([
    [true, true, false],
    [true, false, false],
  ]);
  expect((await fleet.type("access ssh add n1 --file ann.pub")).out).toBe("n1 (N1) already has the SSH key\n");
  const listed = JSON.parse((await fleet.type("access ssh list -o json")).out) as unknown;
  expect(listed).toMatchObject([
    { keys: [{ fingerprint: ANN_FINGERPRINT }, { comment: "bob" }] },
    { keys: [{}] },
    { keys: [] },
  ]);
  expect((await fleet.type("access ssh revoke --key Ann@example.net --yes")).status).toBe(0);
  expect([isAuthorized(ANN), isAuthorized(BOB)]).toEqual([
    [false, false, false],
    [true, false, false],
  ]);
  await fleet.type("access ssh revoke n1 --file bob.pub --yes");
  expect([recorded(), fleet.nodes[0].node.machine.unitTable.get(SSH_UNIT)?.activeState]).toEqual([
    fleetDocumentOf("n1"),
    "inactive",
  ]);
});

test("an unreachable node does not block revocation on the others, and a rerun catches it up", async () => {
  await fleet.type("access ssh add n1 n2 n3 --file ann.pub --yes");
  fleet.nodes[0].isAway = true;
  const revoke = `access ssh revoke --key ${ANN_FINGERPRINT} --yes`;
  expect([(await fleet.type(revoke)).status, isAuthorized(ANN)]).toEqual([3, [true, false, false]]);
  const listed = await fleet.type("access ssh list");
  expect([listed.status, listed.out]).toEqual([3, expect.stringMatching(/n1 \(N1\) +unknown[^]*n3 \(N3\) +none/)]);
  fleet.nodes[0].isAway = false;
  expect([(await fleet.type(revoke)).status, isAuthorized(ANN)]).toEqual([0, [false, false, false]]);
});

test("a later apply of the operator's own file shows that it removes the key", async () => {
  await fleet.type("access ssh add n1 --file ann.pub --yes");
  fleet.operator.put("n1.yaml", fleetDocumentOf("n1"));
  expect((await fleet.type("apply n1 --file n1.yaml --yes")).out).toContain("the SSH daemon stops");
  expect(isAuthorized(ANN)).toEqual([false, false, false]);
});

test("adds keys from a UTF-16 file and from a PuTTY export", async () => {
  fleet.operator.put("ann.pub", Buffer.from(`\uFEFF${ANN} work: laptop\r\n`, "utf16le"));
  const blob = BOB.split(" ")[1] ?? "";
  const lines = [
    "---- BEGIN SSH2 PUBLIC KEY ----",
    'Comment: "bob"',
    blob.slice(0, 64),
    blob.slice(64),
    "---- END SSH2 PUBLIC KEY ----",
  ];
  fleet.operator.put("bob.pub", lines.join("\r\n"));
  for (const file of ["ann.pub", "bob.pub"]) await fleet.type(`access ssh add n1 --file ${file} --yes`);
  expect([isAuthorized(`${ANN} work: laptop\n`)[0], isAuthorized(`${BOB} bob\n`)[0]]).toEqual([true, true]);
});

test("bad input changes nothing, and a private key is never printed", async () => {
  await fleet.type("access ssh add n1 --file ann.pub --yes");
  await fleet.type("pki issue --to eve --name eve --role operator");
  // The document has no secrets, so it needs no redaction.
  Object.assign(fleet.nodes[0].node.services.config, { redact: (text: string) => text });
  const before = recorded();
  fleet.operator.put("private", "-----BEGIN OPENSSH PRIVATE KEY-----\nc2VjcmV0\n");
  fleet.operator.put("options", `${BOB}\ncommand=x ${BOB}\n`);
  for (const [line, status, message] of [
    ["add n1", 2, "exactly one of --file FILE and --key"],
    ["add n1 --file private", 1, "contains a private key"],
    ["add n1 --file options", 1, "line 2 of options"],
    ["add n1 n9 --file bob.pub", 1, "n9"],
    ["revoke --key ann", 1, `existing key: ${ANN_FINGERPRINT} ann@example.net`],
    ["revoke --key=", 1, "none of the nodes has that SSH key"],
    ["add n1 --file bob.pub --dir eve", 4, "role admin"],
    ["revoke n1 --file ann.pub --dir eve", 4, "role admin"],
  ] as const) {
    const result = await fleet.type(`access ssh ${line} --yes`);
    expect([line, result.status, result.err]).toEqual([line, status, expect.stringContaining(message)]);
    expect(result.all).not.toContain("c2VjcmV0");
  }
  expect(recorded()).toBe(before);
});

test("edits the keys in any YAML style of document", () => {
  const bob = parseSshPublicKeys(`${BOB} #1: "bob"`, "a file");
  if (!bob.ok) throw new Error(bob.error.message);
  for (const [text, others] of [
    ["role: single\naccess:\n", 0],
    ["role: single\naccess: { ssh: [] }\n", 0],
    [`role: single\naccess:\n  ssh:\n    - ${ANN} # hers\n`, 1],
    [`#cloud-config\ncorium:\n  role: single\n  access: { ssh: ["${ANN}"] }\n`, 1],
  ] as const) {
    const extended = withSshKeysAdded(text, bob.value);
    const keys = sshKeysInDocument(extended.ok ? extended.value : "");
    expect(keys.map((key) => sshKeyMatches(key, '#1: "bob"'))).toEqual([...(others === 0 ? [] : [false]), true]);
    const reduced = withSshKeysRemoved(extended.ok ? extended.value : "", bob.value);
    expect(reduced.ok && [sshKeysInDocument(reduced.value).length, reduced.value.includes("# hers")]).toEqual([
      others,
      text.includes("# hers"),
    ]);
  }
});
