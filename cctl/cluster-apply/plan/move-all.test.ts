import { expect, test } from "bun:test";
import type { PlannedMachine } from "../model.ts";
import { planInterruptedMove } from "./move-all.ts";

const withOperators = (subnet: string) => ({ firewall: { operators: [subnet] } });
const withAddresses = (...addresses: string[]) => ({ links: [{ match: "eno1", addresses, dhcp4: false }] });

test.each([
  ["the firewall's new operators", withOperators("10.0.0.0/24"), withOperators("10.0.1.0/24"), [], "unconfirmed"],
  ["a second address", withAddresses("10.0.0.5/24"), withAddresses("10.0.1.5/24"), [], "unconfirmed"],
  [
    "a switch",
    withOperators("10.0.0.0/24"),
    withOperators("10.0.1.0/24"),
    [{ id: "apply:restart:k0sworker" }],
    undefined,
  ],
  ["another change", withOperators("10.0.1.0/24"), withOperators("10.0.1.0/24"), [], undefined],
])("an interrupted change is confirmed only if cctl depends on it: %s", (_, running, document, steps, kind) => {
  const at = { machine: { address: "10.0.1.5" }, pin: { address: "10.0.1.5:7443" } };
  const one = { ...at, current: { document: running }, document, pending: { steps } } as unknown as PlannedMachine;
  expect<string | undefined>(planInterruptedMove(one).move?.kind).toBe(kind);
});
