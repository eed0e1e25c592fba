/** Entry point of `corium site-address`, which runs before each start of k0s on a node without a recorded address. */
import { fail } from "../../lib/core/app-error.ts";
import type { CliCommandHandler } from "../../lib/core/command.ts";
import { ok } from "../../lib/core/result.ts";
import { runUntilStopped, withStoppableWaits } from "../../lib/wait/stoppable-host.ts";
import { prepareSiteAddress } from "../../provision/network/site-address.ts";
import { createCurrentDocumentReader } from "./current-document.ts";
import { defineUnitCommand } from "./unit-command.main.ts";

export const siteAddressCommand: CliCommandHandler = (argv, io) =>
  defineUnitCommand("site-address", async ({ host, state, signal }) => {
    const document = createCurrentDocumentReader(state)()?.document;
    if (document === undefined) return fail("document", "k0s starts without a wait: the node has no valid document");
    const report = (message: string): void => io.out(`${message}\n`);
    const prepare = () => prepareSiteAddress(withStoppableWaits(host, signal), document, report);
    return (await runUntilStopped(signal, prepare)) ?? ok(undefined);
  })(argv, io);
