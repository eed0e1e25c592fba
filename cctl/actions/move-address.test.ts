import { expect, test } from "bun:test";
import type { ApplyAnswer } from "../../api/config.ts";
import { addressAfterMove } from "./move-address.ts";

test("a node that is reached at the console's lease is looked for at its new address only if the lease ends", () => {
  const plan = { move: { from: "198.51.100.10", to: "192.0.2.10" } } as ApplyAnswer;
  const lease = { host: "192.0.2.50", port: 7443 };
  expect(addressAfterMove(lease, plan)).toEqual(lease);
  expect(addressAfterMove(lease, { ...plan, endingLease: lease.host })).toEqual({ ...lease, host: "192.0.2.10" });
});
