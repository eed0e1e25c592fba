/** Entry point of `corium route-services`, which k0s's unit runs before each start. */
import { buildServiceRouteArgv } from "../../k0s/service-route.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { CliCommandHandler } from "../../lib/core/command.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { openState } from "../../state/open.ts";
import { createCurrentDocumentReader } from "./current-document.ts";

const IP_TIMEOUT_MS = 20_000;

export const routeServicesCommand: CliCommandHandler = async (args, io) => {
  if (args.length > 0) {
    io.err("usage: corium route-services\n");
    return 2;
  }
  const reportFailure = (reason: string): number => {
    io.err(`failed to add the route for Services, so pods need a default gateway: ${reason}\n`);
    return 1;
  };
  const state = openState(nodePaths());
  if (!state.ok) return reportFailure(formatError(state.error));
  const document = createCurrentDocumentReader(state.value)()?.document;
  state.value.close();
  if (document === undefined) return reportFailure("the node has no valid document");
  const argv = buildServiceRouteArgv(document);
  if (argv === undefined) return 0;
  const result = await createRealHost().exec({ argv, timeoutMs: IP_TIMEOUT_MS });
  return result.exitCode === 0 ? 0 : reportFailure(result.failure ?? result.stderr.trim());
};
