/**
 * Lists and removes containerd's snapshots: the unpacked layers of images, and the containers' own files on top of them.
 * CRI has no calls for that, so the field numbers are those of containerd's own API.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { GrpcClient, RandomSource } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type ProtobufField, type ProtobufMessage, decodeMessage, encodeMessage } from "./protobuf.ts";

const CALL_TIMEOUT_MS = 60_000;
const SNAPSHOTS = "containerd.services.snapshots.v1.Snapshots";
const SNAPSHOTTER: ProtobufField = [1, "overlayfs"];
const LEASES = "containerd.services.leases.v1.Leases";
/** This label of an image's configuration keeps the garbage collector from removing the image's layers. */
const LAYERS_LABEL = "containerd.io/gc.ref.snapshot.overlayfs";
const KIND_COMMITTED = 3;

/** Kubernetes never starts a container again that has ended. One in an unknown state counts as running. */
export type ContainerPhase = "created" | "running" | "ended";
const CONTAINER_PHASES: readonly ContainerPhase[] = ["created", "running", "ended"];
const SANDBOX_PHASES: readonly ContainerPhase[] = ["running", "ended"];

export interface Snapshot {
  /** A layer has its chain ID as its name, and a container's files have the container's ID. */
  readonly name: string;
  readonly parent: string;
  readonly isLayer: boolean;
  /** Unlike the name, this changes when a layer is unpacked again. */
  readonly id: string;
}

export interface SnapshotStore {
  readonly list: () => Promise<Result<readonly Snapshot[], AppError>>;
  /** Lists each name of each image, with the digest of its index or manifest. */
  readonly listImages: () => Promise<Result<readonly { readonly name: string; readonly digest: string }[], AppError>>;
  /** Returns the phase of each container and pod sandbox by its ID. */
  readonly listContainers: () => Promise<Result<ReadonlyMap<string, ContainerPhase>, AppError>>;
  /** Returns the directory with the files of one layer. */
  readonly findDirectory: (layer: string) => Promise<Result<string, AppError>>;
  /** Fails if another snapshot has this one as its parent, or had until the garbage collector removed it. */
  readonly remove: (name: string) => Promise<Result<unknown, AppError>>;
  /** Has the garbage collector remove those layers of the images with these configurations that nothing else needs. */
  readonly releaseLayers: (configDigests: readonly string[]) => Promise<Result<unknown, AppError>>;
}

export function createSnapshotStore(grpc: GrpcClient, random: RandomSource): SnapshotStore {
  async function call<T>(
    method: string,
    fields: readonly ProtobufField[],
    parse: (items: readonly ProtobufMessage[]) => T,
  ): Promise<Result<T, AppError>> {
    const response = await send(method, ...fields);
    return response.ok ? ok(parse(decodeMessage(response.value).messages(1))) : response;
  }
  const listPhases = (method: string, field: number, phases: readonly ContainerPhase[]) =>
    call(`runtime.v1.RuntimeService/${method}`, [], (items) =>
      items.map((item) => [item.text(1), phases[item.number(field)] ?? "running"] as const),
    );
  const send = (method: string, ...fields: readonly ProtobufField[]): ReturnType<GrpcClient> =>
    grpc(method, encodeMessage(...fields), CALL_TIMEOUT_MS);
  const remove: SnapshotStore["remove"] = (name) => send(`${SNAPSHOTS}/Remove`, SNAPSHOTTER, [2, name]);
  return {
    remove,
    list: () => call(`${SNAPSHOTS}/List`, [SNAPSHOTTER], (items) => items.map(parseSnapshot)),
    listImages: () =>
      call("containerd.services.images.v1.Images/List", [], (images) =>
        images.map((image) => ({ name: image.text(1), digest: image.message(3).text(2) })),
      ),
    async listContainers() {
      const containers = await listPhases("ListContainers", 6, CONTAINER_PHASES);
      if (!containers.ok) return containers;
      const sandboxes = await listPhases("ListPodSandbox", 3, SANDBOX_PHASES);
      return sandboxes.ok ? ok(new Map([...containers.value, ...sandboxes.value])) : sandboxes;
    },
    async releaseLayers(configDigests) {
      const mask = encodeMessage([1, `labels.${LAYERS_LABEL}`]);
      for (const digest of configDigests) {
        const updated = await send(
          "containerd.services.content.v1.Content/Update",
          [1, encodeMessage([1, digest])],
          [2, mask],
        );
        if (!updated.ok) return updated;
      }
      // Deleting a lease with `sync` runs the garbage collector and waits for it.
      const lease: ProtobufField = [1, `corium-${random.uuid()}`];
      const created = await send(`${LEASES}/Create`, lease);
      return created.ok ? send(`${LEASES}/Delete`, lease, [2, 1]) : created;
    },
    async findDirectory(layer) {
      const viewName = `corium-${random.uuid()}`;
      const found = await call(`${SNAPSHOTS}/View`, [SNAPSHOTTER, [2, viewName], [3, layer]], parseTopDirectory);
      if (!found.ok) return found;
      // Nothing refers to the view, so containerd's garbage collector removes it if this call does not.
      await remove(viewName);
      return found.value === undefined ? fail("containerd", `layer ${layer} has no directory`) : ok(found.value);
    },
  };
}

function parseSnapshot(info: ProtobufMessage): Snapshot {
  const [name, created] = [info.text(1), info.message(4)];
  const id = `${name}@${created.number(1)}.${created.number(2)}`;
  return { name, parent: info.text(2), isLayer: info.number(3) === KIND_COMMITTED, id };
}

/** The view of an image's first layer is a bind mount. That of any other is an overlay, which lists the top first. */
const parseTopDirectory = ([mount]: readonly ProtobufMessage[]): string | undefined =>
  mount?.text(1) === "bind" ? mount.text(2) : /(?:^|,)lowerdir=([^:,]+)/.exec(mount?.texts(4).join() ?? "")?.[1];
