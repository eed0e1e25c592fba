/** Entry point of `corium stop-containers`, which /usr/lib/corium/stop-pods runs at shutdown after k0s has stopped. */
import { CONTAINERD_SOCKET_PATH, createContainerRuntime } from "../../k0s/pods/cri.ts";
import { stopContainers } from "../../k0s/pods/stop.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { CliCommandHandler } from "../../lib/core/command.ts";
import { createGrpcClient } from "../../lib/host/grpc.ts";
import { createRealHost } from "../../lib/host/real.ts";

export const stopContainersCommand: CliCommandHandler = async (argv, io) => {
  if (argv.length > 0) {
    io.err("usage: corium stop-containers\n");
    return 2;
  }
  const { http, clock } = createRealHost();
  const runtime = createContainerRuntime(createGrpcClient(CONTAINERD_SOCKET_PATH));
  const stopped = await stopContainers({ runtime, http, clock, report: (line) => io.out(`${line}\n`) });
  if (!stopped.ok) io.err(`corium stop-containers: ${formatError(stopped.error)}\n`);
  return stopped.ok ? 0 : 1;
};
