/**
 * Reads a container's grace period and preStop hook from its CRI annotations. The kubelet stores them there so that it
 * can stop a pod whose object is gone, which means that they are available without an API server.
 */
import { DEFAULT_GRACE_SECONDS, type PodContainer, type PreStopHook } from "./model.ts";
import { decodeMessage } from "./protobuf.ts";

/** The JSON of a Kubernetes LifecycleHandler, which the API server has validated. */
interface LifecycleHandler {
  readonly exec?: { readonly command?: readonly string[] };
  readonly sleep?: { readonly seconds: number };
  readonly httpGet?: {
    readonly scheme?: string;
    readonly host?: string;
    readonly port: number | string;
    readonly path?: string;
    readonly httpHeaders?: readonly { readonly name: string; readonly value: string }[];
  };
}

type ContainerPorts = readonly { readonly name?: string; readonly containerPort: number }[];

/** Parses a ListContainersResponse. */
export const parseContainerList = (response: Uint8Array): readonly PodContainer[] =>
  decodeMessage(response)
    .messages(1)
    .map((container) => {
      const [labels, annotations] = [container.textMap(8), container.textMap(9)];
      const label = (name: string): string => labels.get(`io.kubernetes.${name}`) ?? "";
      const grace = annotations.get("io.kubernetes.pod.terminationGracePeriod") ?? "";
      return {
        id: container.text(1),
        sandboxId: container.text(2),
        podUid: label("pod.uid"),
        namespace: label("pod.namespace"),
        name: ["pod.namespace", "pod.name", "container.name"].map(label).join("/"),
        graceSeconds: /^\d+$/.test(grace) ? Number(grace) : DEFAULT_GRACE_SECONDS,
        preStop: parsePreStopHook(annotations),
      };
    });

function parsePreStopHook(annotations: ReadonlyMap<string, string>): PreStopHook | undefined {
  const read = (name: string): unknown => parseJson(annotations.get(`io.kubernetes.container.${name}`));
  const { exec, sleep, httpGet } = (read("preStopHandler") ?? {}) as LifecycleHandler;
  if (exec?.command !== undefined) return { kind: "exec", command: exec.command };
  if (sleep !== undefined) return { kind: "sleep", seconds: sleep.seconds };
  if (httpGet === undefined) return undefined;
  const { scheme = "HTTP", host, port, path = "/", httpHeaders = [] } = httpGet;
  const namedPort = ((read("ports") ?? []) as ContainerPorts).find(({ name }) => name === port);
  return {
    kind: "http",
    scheme: scheme.toLowerCase(),
    host,
    port: namedPort?.containerPort ?? Number(port),
    path: path.startsWith("/") ? path : `/${path}`,
    headers: Object.fromEntries(httpHeaders.map(({ name, value }) => [name, value])),
  };
}

function parseJson(text: string | undefined): unknown {
  try {
    return JSON.parse(text ?? "null");
  } catch {
    return undefined;
  }
}
