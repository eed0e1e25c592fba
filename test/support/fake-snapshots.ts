/** A containerd with images and snapshots, behind its gRPC methods. Its files are on a fake host. */
import { CONTAINERD_SOCKET_PATH } from "../../k0s/pods/cri.ts";
import { type ProtobufField, type ProtobufMessage, decodeMessage, encodeMessage } from "../../k0s/pods/protobuf.ts";
import { createSnapshotStore } from "../../k0s/pods/snapshots.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { GrpcClient } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { computeChainIds, contentStorePath } from "../../provision/images/layer-files.ts";
import type { FakeHost } from "./fake-host.ts";
import { packArchive } from "./fake-images.ts";

const [ACTIVE, COMMITTED] = [2, 3];
const CONTAINER_STATES = { created: 0, running: 1, exited: 2, unknown: 3 } as const;
const SANDBOX_STATES = { ready: 0, "not ready": 1 } as const;
export type FakeContainerState = keyof typeof CONTAINER_STATES | keyof typeof SANDBOX_STATES | "unlisted";

export function createFakeSnapshots(host: FakeHost) {
  const snapshots = new Map<string, { parent: string; kind: number; createdSeconds: number }>();
  const images = new Map<string, string>();
  const containers = new Map<string, FakeContainerState>();
  const failing = new Set<string>();
  /** The top layer to which each image's configuration refers. */
  const references = new Map<string, string>();
  let clock = 0;
  host.put(CONTAINERD_SOCKET_PATH, "");

  const directoryOf = (layer: string): string => `/var/snapshots/${layer.slice(-8)}/fs`;
  const nested = (number: number, ...fields: ProtobufField[]): ProtobufField => [number, encodeMessage(...fields)];
  const listStates = (field: number, states: Partial<Record<FakeContainerState, number>>): ProtobufField[] =>
    [...containers].flatMap(([id, state]) =>
      state in states ? [nested(1, [1, id], [field, states[state] ?? 0])] : [],
    );

  const hasChild = (name: string): boolean => [...snapshots.values()].some(({ parent }) => parent === name);

  function collectGarbage(): void {
    for (const [name, { kind }] of [...snapshots].toReversed())
      if (kind === COMMITTED && !hasChild(name) && ![...references.values()].includes(name)) snapshots.delete(name);
  }

  function respond(method: string, request: ProtobufMessage): ProtobufField[] | undefined {
    const [key, parent] = [request.text(2), request.text(3)];
    if (method === "Content/Update") references.delete(request.message(1).text(1));
    if (method === "Leases/Delete") collectGarbage();
    if (/^(Content|Leases)/.test(method)) return [];
    if (method === "Images/List")
      return [...images].map(([name, digest]) => nested(1, [1, name], nested(3, [2, digest])));
    if (method === "RuntimeService/ListContainers") return listStates(6, CONTAINER_STATES);
    if (method === "RuntimeService/ListPodSandbox") return listStates(3, SANDBOX_STATES);
    if (method === "Snapshots/List")
      return [...snapshots].map(([name, each]) =>
        nested(1, [1, name], [2, each.parent], [3, each.kind], nested(4, [1, each.createdSeconds])),
      );
    if (method === "Snapshots/Remove") return !hasChild(key) && snapshots.delete(key) ? [] : undefined;
    const below = snapshots.get(parent)?.parent;
    if (method !== "Snapshots/View" || below === undefined) return undefined;
    snapshots.set(key, { parent, kind: 1, createdSeconds: ++clock });
    const options = `lowerdir=${directoryOf(parent)}:${directoryOf(below)}`;
    if (below === "") return [nested(1, [1, "bind"], [2, directoryOf(parent)], [4, "ro"])];
    return [nested(1, [1, "overlay"], [2, "overlay"], [4, options], [4, "index=off"])];
  }

  const grpc: GrpcClient = async (path, message) => {
    const [method, request] = [path.split(".").at(-1) ?? "", decodeMessage(message)];
    const fields = failing.has(method) ? undefined : respond(method, request);
    return fields === undefined ? fail("grpc", `${method} failed`) : ok(encodeMessage(...fields));
  };

  function addBlob(content: string | Uint8Array): { readonly digest: string } {
    const digest = `sha256:${sha256Of(content)}`;
    host.put(contentStorePath(digest), content);
    return { digest };
  }

  return {
    store: createSnapshotStore(grpc, host.random),
    snapshots,
    images,
    containers,
    /** The methods that fail, such as `Snapshots/List`. */
    failing,
    /** Stores an image and unpacks those of its layers that have no snapshot. */
    addImage(name: string, ...layerFiles: readonly Record<string, string>[]) {
      const tars = layerFiles.map(packArchive);
      const diffIds = tars.map((tar) => `sha256:${sha256Of(tar)}`);
      const layers = tars.map((tar) => addBlob(Bun.gzipSync(new Uint8Array(tar))));
      const config = addBlob(JSON.stringify({ rootfs: { diff_ids: diffIds } }));
      const otherPlatform = { digest: `sha256:${"0".repeat(64)}` };
      const manifests = [otherPlatform, addBlob(JSON.stringify({ config, layers }))];
      images.set(name, addBlob(JSON.stringify({ manifests })).digest);
      references.set(config.digest, computeChainIds(diffIds).at(-1) ?? "");
      return computeChainIds(diffIds).map((snapshot, at, all) => {
        if (!snapshots.has(snapshot)) {
          snapshots.set(snapshot, { parent: all[at - 1] ?? "", kind: COMMITTED, createdSeconds: ++clock });
          for (const [path, text] of Object.entries(layerFiles[at] ?? {}))
            host.put(`${directoryOf(snapshot)}/${path}`, text);
        }
        return { snapshot, directory: directoryOf(snapshot), archive: contentStorePath(layers[at]?.digest ?? "") };
      });
    },
    addContainer(id: string, parent: string, state: FakeContainerState): void {
      snapshots.set(id, { parent, kind: ACTIVE, createdSeconds: ++clock });
      containers.set(id, state);
    },
  };
}
