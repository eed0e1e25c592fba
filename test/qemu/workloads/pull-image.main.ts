/** Runs in a VM. It serves a directory of blobs as a registry, and pulls the image with the given digest through CRI. */
import { CONTAINERD_SOCKET_PATH } from "../../../k0s/pods/cri.ts";
import { encodeMessage } from "../../../k0s/pods/protobuf.ts";
import { createGrpcClient } from "../../../lib/host/grpc.ts";

const [directory, digest] = Bun.argv.slice(2);
const registry = Bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  fetch: ({ url }) =>
    new Response(Bun.file(`${directory}/${/[0-9a-f]{64}/.exec(url)?.[0]}`), {
      headers: url.includes("/manifests/") ? { "content-type": "application/vnd.oci.image.manifest.v1+json" } : {},
    }),
});
const request = encodeMessage([1, encodeMessage([1, `127.0.0.1:${registry.port}/shop@${digest}`])]);
const pulled = await createGrpcClient(CONTAINERD_SOCKET_PATH)("runtime.v1.ImageService/PullImage", request, 300_000);
await registry.stop(true);
if (!pulled.ok) throw new Error(pulled.error.message);
