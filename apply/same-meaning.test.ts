import { afterEach, expect, test } from "bun:test";
import { createApplyTestNode, cleanUpApplyTestNodes } from "../test/support/apply-test-node.ts";
import { handleApplyRequest } from "./service/serve.ts";

afterEach(cleanUpApplyTestNodes);

const NODE = "role: single\nnode: {name: n1}\n";
const RUNS = "v1.36.4+k0s.1";

function apply(running: string, proposed: string) {
  const { dependencies } = createApplyTestNode(NODE + running);
  const baseline = dependencies.state.baseline.get();
  if (baseline === undefined) throw new Error("no baseline");
  dependencies.state.baseline.set({ ...baseline, k0sVersion: RUNS });
  return handleApplyRequest(dependencies, {
    text: NODE + proposed,
    requester: { kind: "local" },
    acknowledgesPatch: false,
    isDryRun: true,
  });
}

const version = (name: string): string => `kubernetes: {version: ${name}}\n`;
const system = (disk: string, mirror: string): string =>
  `install: {disk: {serial: ${disk}}, mirror: {serial: ${mirror}}}\n`;

test.each([
  ["the version that runs, written out", "", version(RUNS)],
  ["the version that runs, left out", version(RUNS), ""],
  ["the system's mirror in the other order", system("A", "B"), system("B", "A")],
])("%s is not a change", async (_, running, proposed) => {
  expect(await apply(running, proposed)).toMatchObject({ answer: { status: "unchanged" } });
});

test.each([
  ["another version", "", version("v1.35.8+k0s.1")],
  ["another system disk", system("A", "B"), system("B", "C")],
])("%s is refused", async (_, running, proposed) => {
  expect(await apply(running, proposed)).toMatchObject({ kind: "refused", status: 409 });
});
