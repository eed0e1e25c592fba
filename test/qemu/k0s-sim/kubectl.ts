/** Simulates the few `k0s kubectl` commands that tests and Corium use, with kubectl's messages and exit codes. */
import { parseAllDocuments } from "yaml";
import { callSimApi, type SimApiReply, type SimKubeConfig } from "./api-client.ts";
import { listAtPath, stringAtPath } from "./config-values.ts";
import { runSimCordon, runSimDrain } from "./drain.ts";
import type { SimKubectlResult } from "./kubectl-result.ts";
import { parsePflags, type PflagSpec, type ParsedPflags } from "./flags.ts";
import { getObjectsInManifest, readManifestArgument } from "./kubectl-files.ts";
import { formatKubectlTypeName, formatKubectlOutput } from "./kubectl-output.ts";
import {
  findResourceTypeByName,
  buildResourcePath,
  findResourceTypeOfObject,
  type SimKubeObject,
  type KubeResourceType,
} from "./resources.ts";
import { loadSimAdminKubeConfig, readSimRuntimeConfig } from "./runtime.ts";
import { readSimFault, SimError } from "./simulator.ts";

const FLAGS: readonly PflagSpec[] = [
  { name: "namespace", short: "n", type: "string", help: "namespace", fallback: "default" },
  { name: "all-namespaces", short: "A", type: "bool", help: "all namespaces", fallback: "false" },
  { name: "output", short: "o", type: "string", help: "json, yaml, name, wide, jsonpath=…" },
  { name: "selector", short: "l", type: "string", help: "label selector" },
  { name: "filename", short: "f", type: "string", help: "file, or - for stdin" },
  { name: "ignore-not-found", type: "bool", help: "exit 0 when it is not there", fallback: "false" },
  { name: "patch", short: "p", type: "string", help: "the patch" },
  { name: "type", type: "string", help: "merge only", fallback: "merge" },
  { name: "subresource", type: "string", help: "status, of patch" },
  { name: "wait", type: "bool", help: "wait until it is gone", fallback: "true" },
  { name: "timeout", type: "duration", help: "how long; 0s is without end", fallback: "0s" },
  { name: "ignore-daemonsets", type: "bool", help: "of drain", fallback: "false" },
  { name: "delete-emptydir-data", type: "bool", help: "of drain", fallback: "false" },
  { name: "force", type: "bool", help: "of drain", fallback: "false" },
  { name: "raw", type: "string", help: "a path of the API, its answer as it is" },
  { name: "request-timeout", type: "string", help: "of one request", fallback: "0" },
  { name: "server", short: "s", type: "string", help: "another address of the API" },
  { name: "kubeconfig", type: "string", help: "accepted, the admin's is used" },
];

const failed = (err: string): SimKubectlResult => ({ out: "", err: `${err}\n`, exitCode: 1 });

export async function runSimKubectlCommand(argv: readonly string[]): Promise<SimKubectlResult> {
  const [slowMs, word] = (readSimFault("slow-kubectl") ?? "").split(" ");
  if (slowMs !== "" && (word === undefined || argv.includes(word))) await Bun.sleep(Number(slowMs));
  const parsed = parsePflags(FLAGS, argv);
  const [verb = "", ...words] = parsed.positional;
  const admin = loadSimAdminKubeConfig(readSimRuntimeConfig().dataDir);
  const config = { ...admin, server: parsed.text("server") || admin.server };
  try {
    if (verb === "get" && parsed.text("raw") !== "") return await getRaw(config, parsed.text("raw"));
    if (verb === "logs" || verb === "exec") return await runLogsOrExec(config, parsed, verb, words);
    const reply = await callSimApi(config, "GET", "/k0s-sim/resources");
    const context: Context = { config, parsed, resources: reply.body as readonly KubeResourceType[] };
    switch (verb) {
      case "get": {
        const file = parsed.text("filename");
        if (file === "") return await get(context, words);
        const request = { text: await readManifestArgument(file), isMissingFine: parsed.isSet("ignore-not-found") };
        return await getObjectsInManifest(config, context.resources, request);
      }
      case "delete":
        return await remove(context, words);
      case "apply":
      case "create":
        return await apply(context, verb === "create");
      case "patch":
        return await patch(context, words);
      case "cordon":
      case "uncordon":
        return await runSimCordon(context, words[0] ?? "", verb === "cordon");
      case "drain":
        return await runSimDrain(context, words[0] ?? "");
      default:
        return failed(
          `error: unknown command "${verb}" for "kubectl" (k0s-sim knows get, delete, apply, patch, logs, exec, cordon, uncordon, drain)`,
        );
    }
  } catch (error) {
    if (error instanceof SimError) throw error;
    const address = config.server.replace("https://", "");
    // kubectl runs API discovery first, and logs each failed attempt.
    const discoveryError = `E1224 19:36:07.081023   24109 memcache.go:265] "Unhandled Error" err="couldn't get current server API group list: Get \\"${config.server}/api?timeout=32s\\": dial tcp ${address}: connect: connection refused"\n`;
    const log = parsed.text("raw") === "" ? discoveryError.repeat(5) : "";
    return failed(
      `${log}The connection to the server ${address} was refused - did you specify the right host or port?`,
    );
  }
}

interface Context {
  readonly config: SimKubeConfig;
  readonly parsed: ParsedPflags;
  readonly resources: readonly KubeResourceType[];
}

/** Simulates `get --raw PATH`: prints the response body unchanged, or wraps an error in kubectl's message. */
async function getRaw(config: SimKubeConfig, path: string): Promise<SimKubectlResult> {
  const { status, body } = await callSimApi(config, "GET", path);
  const text = typeof body === "string" ? body : JSON.stringify(body);
  if (status === 200) return { out: text, err: "", exitCode: 0 };
  const message = `an error on the server (${JSON.stringify(text.trim())}) has prevented the request from succeeding`;
  return failed(`Error from server (InternalError): ${message}`);
}

/** Simulates `logs` and `exec`, which go through the API server and a konnectivity agent to the kubelet. */
async function runLogsOrExec(
  config: SimKubeConfig,
  parsed: ParsedPflags,
  verb: "logs" | "exec",
  [pod = "", ...command]: readonly string[],
): Promise<SimKubectlResult> {
  const path = `/api/v1/namespaces/${parsed.text("namespace")}/pods/${pod.replace(/^pods?\//, "")}`;
  const query = new URLSearchParams(command.map((word): [string, string] => ["command", word]));
  const reply =
    verb === "logs"
      ? await callSimApi(config, "GET", `${path}/log`)
      : await callSimApi(config, "POST", `${path}/exec?${query.toString()}`);
  if (reply.status === 200) return { out: String(reply.body), err: "", exitCode: 0 };
  const [reason, message] = [stringAtPath(reply.body, "reason"), stringAtPath(reply.body, "message")];
  if (reason === "InternalError") return failed(`error: Internal error occurred: ${message}`);
  return failed(`Error from server${reason === "" ? "" : ` (${reason})`}: ${message}`);
}

interface ResourceSelection {
  readonly resource: KubeResourceType;
  readonly names: readonly string[];
}

/** Parses arguments such as `nodes`, `node/n1` or `charts.helm.k0sproject.io NAME NAME`. */
function parseSelection(context: Context, words: readonly string[]): ResourceSelection | SimKubectlResult {
  const [first = "", ...rest] = words;
  if (first === "") return failed("error: You must specify the type of resource");
  const [type = "", name] = first.split("/");
  const resource = findResourceTypeByName(context.resources, type);
  if (resource === undefined)
    return failed(`error: the server doesn't have a resource type "${type.split(".")[0] ?? ""}"`);
  return { resource, names: name === undefined ? rest : [name, ...rest.map((each) => each.split("/").at(-1) ?? "")] };
}

const isResult = (value: ResourceSelection | SimKubectlResult): value is SimKubectlResult => "exitCode" in value;

const namespaceOf = (context: Context, resource: KubeResourceType): string | undefined =>
  resource.isNamespaced && !context.parsed.isSet("all-namespaces") ? context.parsed.text("namespace") : undefined;

const serverError = (reply: SimApiReply): string =>
  `Error from server (${stringAtPath(reply.body, "reason") || "InternalError"}): ${stringAtPath(reply.body, "message")}`;

/** Lists the objects of a resource, filtered by the label selector if there is one. */
async function listBySelector(
  context: Context,
  resource: KubeResourceType,
): Promise<{ readonly items: readonly SimKubeObject[]; readonly refused?: string }> {
  const selector = context.parsed.text("selector");
  const query = selector === "" ? "" : `?labelSelector=${encodeURIComponent(selector)}`;
  const reply = await callSimApi(
    context.config,
    "GET",
    `${buildResourcePath(resource, namespaceOf(context, resource))}${query}`,
  );
  if (reply.status !== 200) return { items: [], refused: serverError(reply) };
  return { items: listAtPath(reply.body, "items") as readonly SimKubeObject[] };
}

async function get(context: Context, words: readonly string[]): Promise<SimKubectlResult> {
  const target = parseSelection(context, words);
  if (isResult(target)) return target;
  const { parsed, config } = context;
  const { resource, names } = target;
  const namespace = namespaceOf(context, resource);
  const items: SimKubeObject[] = [];
  const errors: string[] = [];
  if (names.length === 0) {
    const found = await listBySelector(context, resource);
    if (found.refused !== undefined) return failed(found.refused);
    items.push(...found.items);
  }
  for (const name of names) {
    const reply = await callSimApi(config, "GET", buildResourcePath(resource, namespace, name));
    if (reply.status === 200) items.push(reply.body as SimKubeObject);
    else if (reply.status !== 404 || !parsed.isSet("ignore-not-found")) errors.push(serverError(reply));
  }
  const err = errors.map((error) => `${error}\n`).join("");
  const out = formatKubectlOutput(parsed, resource, items, names.length === 1);
  if (items.length === 0 && errors.length === 0 && names.length === 0 && parsed.text("output") === "")
    return {
      out: "",
      err: namespace === undefined ? "No resources found\n" : `No resources found in ${namespace} namespace.\n`,
      exitCode: 0,
    };
  return { out, err, exitCode: errors.length === 0 ? 0 : 1 };
}

async function remove(context: Context, words: readonly string[]): Promise<SimKubectlResult> {
  const target = parseSelection(context, words);
  if (isResult(target)) return target;
  const { parsed, config } = context;
  const names = [...target.names];
  if (parsed.text("selector") !== "") {
    const { items, refused } = await listBySelector(context, target.resource);
    if (refused !== undefined) return failed(refused);
    names.push(...items.map(({ metadata }) => metadata.name));
    if (names.length === 0) return { out: "No resources found\n", err: "", exitCode: 0 };
  }
  let out = "";
  for (const name of names) {
    const path = buildResourcePath(target.resource, namespaceOf(context, target.resource), name);
    const reply = await callSimApi(config, "DELETE", path);
    if (reply.status === 404 && parsed.isSet("ignore-not-found")) continue;
    if (reply.status !== 200) return { ...failed(serverError(reply)), out };
    out += `${formatKubectlTypeName(target.resource)} "${name}" deleted\n`;
    // A finalizer can delay the deletion. kubectl waits indefinitely unless `--wait=false` is set.
    while (parsed.isSet("wait") && (await callSimApi(config, "GET", path)).status === 200) await Bun.sleep(250);
  }
  return { out, err: "", exitCode: 0 };
}

async function apply(context: Context, isCreating: boolean): Promise<SimKubectlResult> {
  const text = await readManifestArgument(context.parsed.text("filename"));
  let out = "";
  for (const document of parseAllDocuments(text)) {
    const object = document.toJS() as SimKubeObject | null;
    if (object === null) continue;
    // The resources are fetched again because a CRD earlier in the file may have added a kind.
    const resources = (await callSimApi(context.config, "GET", "/k0s-sim/resources"))
      .body as readonly KubeResourceType[];
    const resource = findResourceTypeOfObject(resources, object);
    if (resource === undefined)
      return {
        ...failed(
          `error: resource mapping not found for name: "${object.metadata.name}": no matches for kind "${object.kind}" in version "${object.apiVersion}"`,
        ),
        out,
      };
    const namespace = resource.isNamespaced
      ? (object.metadata.namespace ?? context.parsed.text("namespace"))
      : undefined;
    const path = buildResourcePath(resource, namespace, object.metadata.name);
    const exists = !isCreating && (await callSimApi(context.config, "GET", path)).status === 200;
    const reply = exists
      ? await callSimApi(context.config, "PATCH", path, object)
      : await callSimApi(context.config, "POST", buildResourcePath(resource, namespace), object);
    if (reply.status >= 300) return { ...failed(serverError(reply)), out };
    out += `${formatKubectlTypeName(resource)}/${object.metadata.name} ${exists ? "configured" : "created"}\n`;
  }
  return { out, err: "", exitCode: 0 };
}

async function patch(context: Context, words: readonly string[]): Promise<SimKubectlResult> {
  const target = parseSelection(context, words);
  if (isResult(target)) return target;
  const name = target.names[0] ?? "";
  const subresource = context.parsed.text("subresource");
  const path = `${buildResourcePath(target.resource, namespaceOf(context, target.resource), name)}${subresource === "" ? "" : `/${subresource}`}`;
  const reply = await callSimApi(context.config, "PATCH", path, JSON.parse(context.parsed.text("patch")));
  if (reply.status !== 200) return failed(serverError(reply));
  return { out: `${formatKubectlTypeName(target.resource)}/${name} patched\n`, err: "", exitCode: 0 };
}
