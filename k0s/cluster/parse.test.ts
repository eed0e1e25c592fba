import { describe, expect, test } from "bun:test";
import { parseK0sLeader } from "./parse.ts";

const lease = (name: string, holderIdentity?: string): object => ({ metadata: { name }, spec: { holderIdentity } });
const leases = (...items: readonly object[]): string => JSON.stringify({ kind: "List", items });

describe("k0s's leader", () => {
  const controllers = [lease("k0s-ctrl-n1", "run1"), lease("k0s-ctrl-n2", "run2"), lease("n1", "n1")];

  test("is the controller whose Lease has the same holder as the leader Lease", () => {
    expect(parseK0sLeader(leases(...controllers, lease("k0s-endpoint-reconciler", "run2")))).toBe("n2");
  });

  test.each([
    ["nobody holds the leader Lease", leases(...controllers, lease("k0s-endpoint-reconciler", ""))],
    ["there is no leader Lease", leases(...controllers)],
    ["its holder is no longer running", leases(...controllers, lease("k0s-endpoint-reconciler", "run9"))],
    ["only a kubelet's Lease has the same holder", leases(lease("n1", "n1"), lease("k0s-endpoint-reconciler", "n1"))],
    ["the output is not a list", "null"],
    ["the output is not JSON", "The connection was refused"],
  ])("is unknown when %s", (_, stdout) => {
    expect(parseK0sLeader(stdout)).toBeUndefined();
  });
});
