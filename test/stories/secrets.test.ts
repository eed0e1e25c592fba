/**
 * Tests sending secrets from the operator's files to the paths that a document references on the node, with the real
 * client, transport, API and database.
 */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { readExampleDocuments } from "../support/examples.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type CctlResult, runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

let node: StoryNode;
let operator: FakeHost;
beforeEach(async () => {
  node = await startStoryNode();
  operator = fakeHost({ nowMs: Date.now() });
  await runCctl(operator, ["pki", "init"]);
});
afterEach(() => node.close());

const secretOnNode = (name: string): string | undefined => node.machine.text(`/etc/corium/secrets/${name}`);

test("the second controller of the examples is claimed with its password, and gets its token later", async () => {
  const { text = "" } = readExampleDocuments().find(({ name }) => name === "05-joining-controller.yaml") ?? {};
  operator.put("/site/05.yaml", text);
  operator.put("/site/secrets/vrrp", "harbour1\n");
  operator.put("/token", "the-token\n");
  const results: CctlResult[] = [];
  const type = async (...argv: string[]): Promise<void> => {
    results.push(await runCctl(operator, argv, { answers: ["y", "y"] }));
  };
  const claim = ["--code", node.code(), "--fingerprint", node.fingerprint, "--config", "/site/05.yaml"];
  await type("enroll", node.address, ...claim);
  expect([secretOnNode("vrrp"), secretOnNode("join-token")]).toEqual(["harbour1\n", undefined]);
  expect(node.machine.text("/etc/corium/config.yaml")).toBe(text);
  expect(results[0]?.err).toContain("pass --secret join-token=FILE");

  await type("apply", "harbour-2", "--secret", "join-token=/token");
  expect([secretOnNode("vrrp"), secretOnNode("join-token")]).toEqual(["harbour1\n", "the-token\n"]);
  await type("audit", "harbour-2");
  expect(results.map(({ status }) => status)).toEqual([0, 0, 0]);
  expect(results.at(-1)?.out).toContain("secrets: join-token");
  expect(JSON.stringify([results, node.state.events.last(), node.state.documents.list()])).not.toMatch(
    /harbour1|the-token/,
  );
});
