/** Simulates as much of the Kubernetes API as tests need: plain objects, without admission plugins or watches. */
import { findAdmissionError } from "./admission.ts";
import { findDiscoveryDocument } from "./discovery.ts";
import { findNodeRestrictionError } from "./node-restriction.ts";
import { isRecord } from "./schema.ts";
import {
  formatResourceApiVersion,
  formatQualifiedResourceName,
  type SimKubeObject,
  type KubeResourceType,
} from "./resources.ts";
import { matchesSimLabelSelector } from "./selector.ts";
import type { SimObjectStore } from "./store.ts";
import { readSimFault, SIM_VERSION } from "./simulator.ts";
import type { SimHttpResponse, SimHttpRequest } from "./tls-server.ts";

export interface SimCallerIdentity {
  readonly name: string;
  readonly groups: readonly string[];
}

const failure = (status: number, reason: string, message: string): SimHttpResponse => ({
  status,
  json: { kind: "Status", apiVersion: "v1", metadata: {}, status: "Failure", message, reason, code: status },
});

/** The 401 response. k0s disables anonymous access, even for the health and version endpoints. */
export const UNAUTHORIZED_RESPONSE = failure(401, "Unauthorized", "Unauthorized");

/**
 * Handles the health and version endpoints, which every authenticated caller may read. Returns undefined for other
 * paths.
 */
export function handleHealthOrVersion(path: string, isReady: () => boolean): SimHttpResponse | undefined {
  if (["/readyz", "/livez", "/healthz"].includes(path))
    return isReady() && readSimFault("not-ready") === undefined
      ? { status: 200, text: "ok" }
      : { status: 500, text: `[-]k0s-sim failed: reason withheld\n${path.slice(1)} check failed\n` };
  if (path !== "/version") return undefined;
  const [, major = "", minor = "", patch = ""] = /^v(\d+)\.(\d+)\.(\d+)/.exec(SIM_VERSION) ?? [];
  // k0s builds Kubernetes with `+k0s` as its version's metadata.
  return {
    status: 200,
    json: { major, minor, gitVersion: `v${major}.${minor}.${patch}+k0s-sim`, platform: "linux/amd64" },
  };
}

/** Identifies the caller by a client certificate from the cluster's CA or by a bootstrap token. */
export function authenticateSimCaller(store: SimObjectStore, call: SimHttpRequest): SimCallerIdentity | undefined {
  if (call.client !== undefined) return { name: call.client.commonName, groups: [call.client.organization] };
  if (call.bearer === undefined) return undefined;
  const usage = findBootstrapTokenRole(store, call.bearer);
  return usage === undefined
    ? undefined
    : { name: `system:bootstrap:${call.bearer.split(".")[0] ?? ""}`, groups: ["system:bootstrappers"] };
}

/** Returns `worker` or `controller` if the token is known and has not expired. */
export function findBootstrapTokenRole(store: SimObjectStore, token: string): "worker" | "controller" | undefined {
  const [id, secret] = token.split(".");
  const resource = store.resources().find((each) => each.plural === "secrets");
  const found = resource === undefined ? undefined : store.get(resource, "kube-system", `bootstrap-token-${id ?? ""}`);
  const data = isRecord(found?.["stringData"]) ? found["stringData"] : undefined;
  if (data === undefined || data["token-secret"] !== secret) return undefined;
  const expiration = data["expiration"];
  if (typeof expiration === "string" && Date.parse(expiration) < Date.now()) return undefined;
  return data["usage-controller-join"] === "true" ? "controller" : "worker";
}

interface Target {
  readonly resource: KubeResourceType;
  readonly namespace?: string;
  readonly name?: string;
  readonly isStatus: boolean;
}

function parsePath(resources: readonly KubeResourceType[], path: string): Target | undefined {
  const match = /^\/(?:api\/(v1)|apis\/([^/]+)\/([^/]+))\/(.+)$/.exec(path);
  if (match === null) return undefined;
  const group = match[2] ?? "";
  let rest = (match[4] ?? "").split("/");
  let namespace: string | undefined;
  if (rest[0] === "namespaces" && rest.length > 2 && rest[2] !== "status") {
    namespace = rest[1];
    rest = rest.slice(2);
  }
  const resource = resources.find((each) => each.group === group && each.plural === rest[0]);
  if (resource === undefined) return undefined;
  const name = rest[1];
  const isStatus = rest[2] === "status";
  return {
    resource,
    isStatus,
    ...(namespace === undefined ? {} : { namespace }),
    ...(name === undefined ? {} : { name }),
  };
}

function deepMergeK0sConfig(base: unknown, patch: unknown): unknown {
  if (!isRecord(patch)) return patch;
  const result: Record<string, unknown> = isRecord(base) ? { ...base } : {};
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) delete result[key];
    else result[key] = deepMergeK0sConfig(result[key], value);
  }
  return result;
}

/**
 * Returns a 403 response if the caller is not authorized. Admins may do everything. Kubelets may read, and may write
 * but not delete their own Node. A bootstrap token may only read certificate signing requests.
 */
export function findAuthorizationFailure(
  store: SimObjectStore,
  call: SimHttpRequest,
  identity: SimCallerIdentity,
): SimHttpResponse | undefined {
  const target = parsePath(store.resources(), call.path);
  if (target === undefined || identity.groups.includes("system:masters")) return undefined;
  const { resource, name } = target;
  const isOwnNode =
    resource.kind === "Node" &&
    (name === undefined || identity.name === `system:node:${name}`) &&
    call.method !== "DELETE";
  const isReading = call.method === "GET";
  const isBootstrapping = identity.groups.includes("system:bootstrappers");
  if (isOwnNode && name !== undefined && call.method === "PATCH" && call.body !== "") {
    const restriction = findNodeRestrictionError(name, JSON.parse(call.body));
    if (restriction !== undefined) return failure(403, "Forbidden", restriction);
  }
  if (isBootstrapping ? isReading && resource.kind === "CertificateSigningRequest" : isReading || isOwnNode) {
    return undefined;
  }
  const verb = call.method.toLowerCase();
  return failure(
    403,
    "Forbidden",
    `${formatQualifiedResourceName(resource)} is forbidden: User "${identity.name}" cannot ${verb} it`,
  );
}

export function handleResourceRequest(
  store: SimObjectStore,
  call: SimHttpRequest,
  identity: SimCallerIdentity | undefined,
): SimHttpResponse {
  if (identity === undefined) return UNAUTHORIZED_RESPONSE;
  const resources = store.resources();
  if (call.path === "/k0s-sim/resources") return { status: 200, json: resources };
  const discovery = findDiscoveryDocument(resources, call.path);
  if (discovery !== undefined) return { status: 200, json: discovery };
  const target = parsePath(resources, call.path);
  if (target === undefined) return { status: 404, text: "404 page not found\n" };
  const { resource, namespace, name, isStatus } = target;
  const refused = findAuthorizationFailure(store, call, identity);
  if (refused !== undefined) return refused;
  const validateAndStore = (object: SimKubeObject): SimHttpResponse => {
    const invalid = findAdmissionError(object);
    if (invalid !== undefined) return failure(422, "Invalid", invalid);
    return { status: call.method === "POST" ? 201 : 200, json: store.put(object) };
  };
  if (name === undefined) {
    if (call.method === "POST") {
      const object = JSON.parse(call.body) as SimKubeObject;
      if (store.get(resource, namespace, object.metadata.name) !== undefined)
        return failure(
          409,
          "AlreadyExists",
          `${formatQualifiedResourceName(resource)} "${object.metadata.name}" already exists`,
        );
      return validateAndStore(withNamespace(object, namespace));
    }
    if (call.method !== "GET")
      return failure(405, "MethodNotAllowed", "the server does not allow this method on the requested resource");
    const items = store
      .list(resource, namespace)
      .filter((each) => matchesSimLabelSelector(each.metadata.labels, call.query.get("labelSelector")));
    return {
      status: 200,
      json: { apiVersion: formatResourceApiVersion(resource), kind: `${resource.kind}List`, items },
    };
  }
  const found = store.get(resource, namespace, name);
  if (found === undefined && call.method !== "PUT")
    return failure(404, "NotFound", `${formatQualifiedResourceName(resource)} "${name}" not found`);
  switch (call.method) {
    case "GET":
      return { status: 200, json: found };
    case "PUT":
      return validateAndStore(withNamespace(JSON.parse(call.body) as SimKubeObject, namespace));
    case "PATCH": {
      const patched = deepMergeK0sConfig(found, JSON.parse(call.body)) as SimKubeObject;
      if (patched.metadata.resourceVersion !== found?.metadata.resourceVersion) {
        const why = "the object has been modified; please apply your changes to the latest version and try again";
        return failure(
          409,
          "Conflict",
          `Operation cannot be fulfilled on ${formatQualifiedResourceName(resource)} "${name}": ${why}`,
        );
      }
      if (found === undefined || (!isStatus && resource.kind !== "Chart")) return validateAndStore(patched);
      // The status subresource changes only the status, and the main resource leaves it alone.
      const [rest, { status }] = isStatus ? [found, patched] : [patched, found];
      return validateAndStore({ ...rest, ...(status === undefined ? {} : { status }) });
    }
    case "DELETE":
      if (found !== undefined) store.remove(found);
      return { status: 200, json: { kind: "Status", apiVersion: "v1", status: "Success" } };
    default:
      return failure(405, "MethodNotAllowed", "the server does not allow this method on the requested resource");
  }
}

const withNamespace = (object: SimKubeObject, namespace: string | undefined): SimKubeObject =>
  namespace === undefined ? object : { ...object, metadata: { ...object.metadata, namespace } };
