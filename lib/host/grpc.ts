/** Makes unary gRPC calls on a Unix socket. The caller encodes and decodes the messages. */
import { connect, type IncomingHttpHeaders } from "node:http2";
import { createConnection } from "node:net";
import { type AppError, fail } from "../core/app-error.ts";
import type { GrpcClient } from "../core/ports.ts";
import { type Result, ok } from "../core/result.ts";

/** Each message is preceded by a compression flag and its length. */
const PREFIX_BYTES = 5;

export const createGrpcClient =
  (socketPath: string): GrpcClient =>
  (method, message, timeoutMs) =>
    new Promise((resolve) => {
      const session = connect("http://localhost", { createConnection: () => createConnection(socketPath) });
      const finish = (result: Result<Uint8Array, AppError>): void => {
        clearTimeout(timer);
        resolve(result);
        session.destroy();
      };
      const timer = setTimeout(() => finish(fail("timeout", `${method} timed out`)), timeoutMs);
      const onError = (error: Error): void => finish(fail("refused", `${method} failed: ${error.message}`));
      session.on("error", onError);

      const stream = session.request({
        ":method": "POST",
        ":path": `/${method}`,
        "content-type": "application/grpc",
        te: "trailers",
      });
      const chunks: Uint8Array[] = [];
      // A server that fails before it sends a message puts the status into the headers instead of the trailers.
      let headers: IncomingHttpHeaders = {};
      for (const event of ["response", "trailers"])
        stream.on(event, (more: IncomingHttpHeaders) => (headers = { ...headers, ...more }));
      stream.on("data", (chunk: Uint8Array) => chunks.push(chunk));
      stream.on("error", onError);
      stream.on("close", () =>
        finish(
          headers["grpc-status"] === "0"
            ? ok(Buffer.concat(chunks).subarray(PREFIX_BYTES))
            : fail("grpc", `${method} failed: ${String(headers["grpc-message"] ?? "the connection was closed")}`),
        ),
      );
      const prefix = Buffer.alloc(PREFIX_BYTES);
      prefix.writeUInt32BE(message.length, 1);
      stream.end(Buffer.concat([prefix, message]));
    });
