import { expect, test } from "bun:test";
import { createFakeBootstrapServices, createFirstBootMachine } from "../../test/support/first-boot.ts";
import { acceptsClaimInService } from "../node/identity/late-claim.ts";
import { runBootstrap } from "./bootstrap.ts";

test.each([
  ["", true],
  ["api: { enabled: false }", false],
])(
  "a first boot without an owner starts at once, and stays open to a claim only without api (%s)",
  async (api, isOpen) => {
    const node = createFirstBootMachine(`role: single\n${api}\n`);
    expect([await runBootstrap(createFakeBootstrapServices(node)), acceptsClaimInService(node.state)]).toEqual([
      0,
      isOpen,
    ]);
  },
);
