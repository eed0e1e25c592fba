import { expect, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import type { CctlContext } from "../cli/context.ts";
import { planUpgradeOnEachNode } from "./check.ts";
import type { UpgradeCommandOptions, UpgradeNode } from "./model.ts";

const context = { io: { signal: new AbortController().signal } } as CctlContext;
const refusingNode = (label: string) =>
  ({
    client: { label, post: async () => fail("busy", "another operation is running") },
    releases: { running: { digest: "a" } },
  }) as unknown as UpgradeNode;

test.each([
  ["apply", "the release"],
  ["kernelArgs", "the change of kernel arguments"],
] as const)("names what several nodes refused (%s)", async (way, subject) => {
  const source = { options: { way } as UpgradeCommandOptions, selectBundle: undefined, initial: [] };
  expect(await planUpgradeOnEachNode(context, ["n1", "n2"].map(refusingNode), source)).toMatchObject({
    error: { message: `n1, n2 did not accept ${subject}; no node was changed` },
  });
});

test.each([
  ["arm64", "2.0.0", true],
  ["arm64", "3.0.0", false],
  ["amd64", "2.0.0", false],
])(
  "whether a finished node is skipped when an %s node has another image of %s staged",
  async (architecture, version, isSkipped) => {
    const finished = {
      ...refusingNode("n1"),
      releases: { architecture: "amd64", running: { version: "2.0.0", digest: "a" } },
    } as UpgradeNode;
    const initial = [{ architecture, target: { version, digest: "b" } } as UpgradeNode["releases"]];
    const source = { options: { way: "apply" } as UpgradeCommandOptions, selectBundle: undefined, initial };
    expect((await planUpgradeOnEachNode(context, [finished], source)).ok).toBe(isSkipped);
  },
);
