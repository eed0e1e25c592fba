/** Runs in a VM in place of the kubelet. It starts the pods in the JSON on its standard input through CRI. */
import { CONTAINERD_SOCKET_PATH } from "../../../k0s/pods/cri.ts";
import { type ProtobufField, decodeMessage, encodeMessage } from "../../../k0s/pods/protobuf.ts";
import { createGrpcClient } from "../../../lib/host/grpc.ts";

/** A privileged pod on the host's network, with one container. Its name is also its UID. */
export interface TestPod {
  readonly name: string;
  readonly namespace: string;
  readonly image: string;
  readonly script: string;
  /** The host paths by their paths in the container. */
  readonly mounts: Readonly<Record<string, string>>;
}

const [OWN_NAMESPACE, NODE_NAMESPACE] = [1, 2];
const grpc = createGrpcClient(CONTAINERD_SOCKET_PATH);
const nested = (number: number, ...fields: readonly ProtobufField[]): ProtobufField => [
  number,
  encodeMessage(...fields),
];

async function call(method: string, ...fields: readonly ProtobufField[]): Promise<string> {
  const response = await grpc(`runtime.v1.RuntimeService/${method}`, encodeMessage(...fields), 300_000);
  if (!response.ok) throw new Error(response.error.message);
  return decodeMessage(response.value).text(1);
}

for (const { name, namespace, image, script, mounts } of (await Bun.stdin.json()) as readonly TestPod[]) {
  const namespaces = encodeMessage([1, NODE_NAMESPACE], [2, OWN_NAMESPACE]);
  const sandbox = encodeMessage(
    nested(1, [1, name], [2, name], [3, namespace]),
    [3, "/var/log/pods"],
    nested(8, [1, "/kubepods"], nested(2, [1, namespaces], [6, 1])),
  );
  const labels = { "pod.name": name, "pod.uid": name, "pod.namespace": namespace, "container.name": "main" };
  const container = encodeMessage(
    nested(1, [1, "main"]),
    nested(2, [1, image]),
    ...["/usr/bin/sh", "-c", script].map((word): ProtobufField => [3, word]),
    ...Object.entries(mounts).map(([inside, outside]) => nested(7, [1, inside], [2, outside])),
    ...Object.entries(labels).map(([key, value]) => nested(9, [1, `io.kubernetes.${key}`], [2, value])),
    [11, `${name}.log`],
    nested(15, nested(2, [2, 1], [3, namespaces])),
  );
  const sandboxId = await call("RunPodSandbox", [1, sandbox]);
  await call("StartContainer", [1, await call("CreateContainer", [1, sandboxId], [2, container], [3, sandbox])]);
}
