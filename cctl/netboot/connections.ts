/** Limits the connections of the HTTP server, so that machines that hang or vanish cannot use up its file descriptors. */
import type { Server, ServerResponse } from "node:http";
import { pipeline } from "node:stream/promises";
import { MAX_CLUSTER_MACHINES } from "../../config/cluster/model.ts";

export interface ConnectionLimits {
  readonly maxConnections: number;
  readonly idleTimeoutMs: number;
}

/** A machine downloads one file at a time, but each reset can leave a dead connection behind until it times out. */
export const NETBOOT_CONNECTION_LIMITS: ConnectionLimits = {
  maxConnections: 8 * MAX_CLUSTER_MACHINES,
  idleTimeoutMs: 120_000,
};

export function limitConnections(server: Server, { maxConnections, idleTimeoutMs }: ConnectionLimits): void {
  server.maxConnections = maxConnections;
  server.setTimeout(idleTimeoutMs);
}

/** Sends a body and restarts the idle timeout with each chunk, because Bun does not count sending as activity. */
export function sendChunks(
  response: ServerResponse,
  chunks: AsyncIterable<Uint8Array>,
  idleTimeoutMs: number,
): Promise<void> {
  return pipeline(async function* () {
    for await (const chunk of chunks) {
      response.socket?.setTimeout(idleTimeoutMs);
      yield chunk;
    }
  }, response);
}
