/**
 * An image that no node has seen, served both by a registry and as a bundle. It prints its name from one of its files,
 * with the `cat` of the node's /usr.
 */
import { sha256Of } from "../../../lib/core/sha256.ts";
import { createOciLayout, packArchive } from "../../support/fake-images.ts";
import { startTestHttpServer } from "../harness/http.ts";
import type { PodContents } from "./pods.ts";

const REGISTRY = "registry.example.net";

export interface FreshImage extends PodContents {
  /** The fields with which a document makes a node pull the image, or import it. */
  readonly registries: readonly object[];
  readonly bundle: object;
  readonly stop: () => void;
}

export function serveFreshImage(name: string): FreshImage {
  const layout = createOciLayout();
  const files = { name, lib: { symlink: "usr/lib" }, lib64: { symlink: "usr/lib64" } };
  const layer = layout.addBlob("layer.v1.tar", packArchive(files));
  const config = layout.addJson("config", {
    os: "linux",
    architecture: "amd64",
    config: { Cmd: ["/usr/bin/cat", "/name"] },
    rootfs: { type: "layers", diff_ids: [layer.digest] },
  });
  const manifest = layout.addJson("manifest", { schemaVersion: 2, config, layers: [layer] });
  const reference = `${REGISTRY}/${name}:1`;
  const bundle = layout.pack({ ...manifest, annotations: { "io.containerd.image.name": reference } });
  const server = startTestHttpServer({
    respond: ({ url }) => {
      if (url.endsWith("/bundle.tar")) return new Response(bundle);
      const blob = [layer, config].find(({ digest }) => url.includes(digest)) ?? manifest;
      const headers = { "content-type": blob.mediaType, "docker-content-digest": blob.digest };
      return new Response(layout.files[layout.pathOf(blob)] as string | Uint8Array, { headers });
    },
  });
  return {
    container: { image: reference, volumeMounts: [{ name: "usr", mountPath: "/usr", readOnly: true }] },
    volumes: [{ name: "usr", hostPath: { path: "/usr" } }],
    registries: [{ host: REGISTRY, mirrors: [server.url] }],
    bundle: { name, url: `${server.url}/bundle.tar`, sha256: sha256Of(bundle) },
    stop: () => server.stop(),
  };
}
