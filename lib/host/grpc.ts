/** Makes gRPC calls on containerd's Unix socket. The caller encodes and decodes the messages. */
import { connect, type IncomingHttpHeaders } from "node:http2";
import { createConnection } from "node:net";
import { type AppError, fail } from "../core/app-error.ts";
import type { GrpcClient } from "../core/ports.ts";
import { type Result, ok } from "../core/result.ts";

/** Each message is preceded by a compression flag and its length. */
const PREFIX_BYTES = 5;

/** Joins the messages of a streamed response. Decoded as one message, they have all elements of a repeated field. */
function joinMessages(body: Buffer): Uint8Array {
  const messages: Uint8Array[] = [];
  for (let at = 0; at + PREFIX_BYTES <= body.length;) {
    const end = at + PREFIX_BYTES + body.readUInt32BE(at + 1);
    messages.push(body.subarray(at + PREFIX_BYTES, end));
    at = end;
  }
  return Buffer.concat(messages);
}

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
        // containerd's own API needs the namespace that CRI implies.
        "containerd-namespace": "k8s.io",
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
            ? ok(joinMessages(Buffer.concat(chunks)))
            : fail("grpc", `${method} failed: ${String(headers["grpc-message"] ?? "the connection was closed")}`),
        ),
      );
      const prefix = Buffer.alloc(PREFIX_BYTES);
      prefix.writeUInt32BE(message.length, 1);
      stream.end(Buffer.concat([prefix, message]));
    });
