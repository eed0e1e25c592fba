import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http2";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ok } from "../core/result.ts";
import { createGrpcClient } from "./grpc.ts";

test("names containerd's namespace, and joins the messages of a streamed response", async () => {
  const frame = (text: string): Buffer => Buffer.concat([Buffer.from([0, 0, 0, 0, text.length]), Buffer.from(text)]);
  const server = createServer((request, response) => {
    response.addTrailers({ "grpc-status": "0" });
    response.end(Buffer.concat(["in ", "", String(request.headers["containerd-namespace"])].map(frame)));
  });
  const directory = mkdtempSync(join(tmpdir(), "corium-grpc-"));
  const socket = join(directory, "containerd.sock");
  await new Promise<void>((resolve) => server.listen(socket, resolve));
  try {
    expect(await createGrpcClient(socket)("Snapshots/List", new Uint8Array(), 60_000)).toEqual(
      ok(Buffer.from("in k8s.io")),
    );
  } finally {
    server.close();
    rmSync(directory, { recursive: true });
  }
});
