/** Calls containerd through the Container Runtime Interface. The field numbers are those of runtime.v1 in k8s.io/cri-api. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { GrpcClient } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { PodContainer } from "./model.ts";
import { parseContainerList } from "./parse.ts";
import { type ProtobufField, decodeMessage, encodeMessage } from "./protobuf.ts";

export const CONTAINERD_SOCKET_PATH = "/run/k0s/containerd.sock";

const CONTAINER_RUNNING = 1;
const PROPAGATION_PRIVATE = 0;
/** The time that containerd may take for a call, in addition to any time that the call asks it to wait. */
const CALL_TIMEOUT_MS = 15_000;

export interface ContainerRuntime {
  readonly listRunningContainers: () => Promise<Result<readonly PodContainer[], AppError>>;
  /** Returns the pod's IP address, or "" if the pod uses the host's network. */
  readonly readPodAddress: (sandboxId: string) => Promise<Result<string, AppError>>;
  /** Lists the host paths that a container mounts without receiving the host's later mounts on them. */
  readonly listPrivateHostPaths: (id: string) => Promise<Result<readonly string[], AppError>>;
  /** Runs a command in a container, and fails unless it exits with status 0. */
  readonly exec: (id: string, command: readonly string[], timeoutSeconds: number) => Promise<Result<void, AppError>>;
  /** Sends the image's stop signal to the container's main process, and kills the container after the timeout. */
  readonly stop: (id: string, timeoutSeconds: number) => Promise<Result<unknown, AppError>>;
}

export function createContainerRuntime(grpc: GrpcClient): ContainerRuntime {
  const call = (method: string, fields: readonly ProtobufField[], waitSeconds = 0): ReturnType<GrpcClient> =>
    grpc(`runtime.v1.RuntimeService/${method}`, encodeMessage(...fields), waitSeconds * 1000 + CALL_TIMEOUT_MS);
  return {
    async listRunningContainers() {
      const filter = encodeMessage([2, encodeMessage([1, CONTAINER_RUNNING])]);
      const response = await call("ListContainers", [[1, filter]]);
      return response.ok ? ok(parseContainerList(response.value)) : response;
    },
    async readPodAddress(sandboxId) {
      const response = await call("PodSandboxStatus", [[1, sandboxId]]);
      return response.ok ? ok(decodeMessage(response.value).message(1).message(5).text(1)) : response;
    },
    async listPrivateHostPaths(id) {
      const response = await call("ContainerStatus", [[1, id]]);
      if (!response.ok) return response;
      const mounts = decodeMessage(response.value).message(1).messages(14);
      const paths = mounts.filter((mount) => mount.number(5) === PROPAGATION_PRIVATE).map((mount) => mount.text(2));
      // An image volume has no host path.
      return ok(paths.filter((path) => path !== ""));
    },
    async exec(id, command, timeoutSeconds) {
      const words = command.map((word): ProtobufField => [2, word]);
      const response = await call("ExecSync", [[1, id], ...words, [3, timeoutSeconds]], timeoutSeconds);
      if (!response.ok) return response;
      const status = decodeMessage(response.value).number(3);
      return status === 0 ? ok(undefined) : fail("exec", `the command exited with status ${status}`);
    },
    stop: (id, timeoutSeconds) =>
      call(
        "StopContainer",
        [
          [1, id],
          [2, timeoutSeconds],
        ],
        timeoutSeconds,
      ),
  };
}
