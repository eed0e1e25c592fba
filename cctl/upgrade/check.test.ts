import { expect, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import type { CctlContext } from "../cli/context.ts";
import { planUpgradeOnEachNode } from "./check.ts";
import type { UpgradeCommandOptions, UpgradeNode } from "./model.ts";

const context = { io: { signal: new AbortController().signal } } as CctlContext;
const refusingNode = (label: string) =>
  ({
    client: { label, post: async () => fail("busy", "another operation is running") },
    status: { running: { digest: "a" } },
  }) as unknown as UpgradeNode;

test.each([
  ["apply", "the release"],
  ["kernelArgs", "the change of kernel arguments"],
] as const)("names what several nodes refused (%s)", async (way, subject) => {
  const source = { options: { way } as UpgradeCommandOptions, selectBundle: undefined, targets: [] };
  expect(await planUpgradeOnEachNode(context, ["n1", "n2"].map(refusingNode), source)).toMatchObject({
    error: { message: `n1, n2 did not accept ${subject}; no node was changed` },
  });
});
