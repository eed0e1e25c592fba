/** Runs the whole cctl as a process that can be killed, on a network to the model's machines that can fail. */
import { openCctlStore } from "../../cctl/store/store.ts";
import { streamFromChunks } from "../../lib/archive/stream.ts";
import type { NodeHttpRequest, NodeHttpResponse, OpenNodeConnection } from "../../lib/client/connection.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Clock } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { version } from "../../lib/core/version.ts";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import { API_PORT } from "../../api/wire.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { runCctl } from "../support/run-cctl.ts";
import { type Cluster, type Machine, type ModelEvent, addMachine, createCluster } from "./cluster.ts";
import type { Target } from "./operations.ts";
import { type Reply, refuse } from "./reply.ts";
import { ROUTES } from "./routes.ts";
import { hang } from "./time.ts";
import { parseK0sConsent } from "../../lib/bundle/k0s-change.ts";

const LATENCY_MS = 10;
export const STORE_DIRECTORY = "/home/ann/.corium";
const HEADERS = new Map([["corium-version", version]]);

/**
 * - `lost-request` and `lost-response`: the connection breaks before or after the machine has the request.
 * - `error`: the machine responds with status 503 and does nothing.
 * - `kill-before` and `kill-after`: cctl is killed before or after the machine has the request.
 * - `ctrl-c`: the operator interrupts cctl after the machine has the request.
 */
export type Fault = "lost-request" | "lost-response" | "error" | "kill-before" | "kill-after" | "ctrl-c";

export interface SentRequest {
  readonly machine: Machine;
  /** The method and the path, such as `POST /v1/operations/ID/cancel`. */
  readonly route: string;
  /** True unless the request is a query or a dry run. */
  readonly isWrite: boolean;
}

export type ChooseFault = (request: SentRequest) => Fault | undefined;

export interface ProcessResult {
  readonly status: number | "killed";
  readonly output: string;
  /** The standard output alone. It is empty after a kill. */
  readonly out: string;
  /** What happened in the model during the run, with the length that the output had at that moment. */
  readonly events: readonly (ModelEvent & { readonly outputLength: number })[];
  readonly requests: readonly SentRequest[];
  readonly elapsedMs: number;
}

export type Destination = Pick<Target, "cluster" | "machine">;

export interface Site {
  readonly cluster: Cluster;
  readonly operator: FakeHost;
  readonly requester: Target["requester"];
  /** Returns what responds at a host. By default, the operator is on the LAN of `cluster`. */
  readonly route?: (host: string) => Destination | undefined;
  /** Receives every response of a route. */
  readonly onReply?: (route: string, reply: Reply) => void;
  /** The operator's replies to prompts. Without them, there is no terminal. */
  readonly answers?: readonly string[];
}

/** All sites share one CA, because creating it takes longer than a run. */
let credentials: Promise<FakeHost> | undefined;

async function createCredentials(): Promise<FakeHost> {
  const host = fakeHost({ nowMs: Date.now() });
  await runCctl(host, ["pki", "init"]);
  await runCctl(host, ["backup", "key"]);
  return host;
}

export async function createSite(): Promise<Site> {
  const template = await (credentials ??= createCredentials());
  const operator = fakeHost({ nowMs: template.clock.nowMs() });
  for (const path of template.paths()) {
    const text = template.text(path);
    if (path.startsWith(`${STORE_DIRECTORY}/`) && text !== undefined) operator.put(path, text, { mode: 0o600 });
  }
  const fingerprint = fingerprintOfPem(template.text(`${STORE_DIRECTORY}/client.crt`) ?? "") ?? "";
  const requester = { kind: "operator", name: "ann", role: "admin", fingerprint, address: "" } as const;
  return { cluster: createCluster(), operator, requester };
}

/** Adds blank machines whose fingerprints the operator has checked. */
export async function enrollMachines({ cluster, operator }: Site, names: readonly string[]): Promise<Machine[]> {
  const machines = names.map((name) => addMachine(cluster, name));
  const pins = machines.map(({ host, fingerprint }) => ({ address: `${host}:${API_PORT}`, fingerprint }));
  await openCctlStore(operator.files, STORE_DIRECTORY).pinAll(pins, operator.clock);
  return machines;
}

async function serve(target: Target, call: NodeHttpRequest, route: string, isOpen: () => boolean): Promise<Reply> {
  const handle = ROUTES[route];
  if (handle === undefined) throw new Error(`the model has no route ${route}`);
  if (!target.machine.isClaimed) return refuse("claim-first", "the node is not claimed");
  const { path, body, headers, onLine } = call;
  return handle({
    ...target,
    body: (typeof body === "string" ? JSON.parse(body) : body) as never,
    query: new URLSearchParams(path.split("?")[1]),
    isDryRun: path.includes("dryRun=true"),
    id: /(?:operations|stored)\/([^/?]+)/.exec(path)?.[1] ?? "",
    etag: headers?.["If-Match"],
    k0sConsent: parseK0sConsent(headers?.["Corium-Kubernetes"]),
    sendLine:
      onLine &&
      ((line) => {
        if (isOpen()) onLine(JSON.stringify(line));
        return isOpen();
      }),
  });
}

/** Runs one command line. After a kill, cctl's requests, timers and file operations never end. */
export async function runProcess(site: Site, line: string, chooseFault?: ChooseFault): Promise<ProcessResult> {
  const { cluster, operator, requester } = site;
  const { time } = cluster;
  cluster.runCount += 1;
  const [startedAtMs, firstEvent] = [time.nowMs(), cluster.events.length];
  const [ctrlC, killed] = [new AbortController(), Promise.withResolvers<"killed">()];
  const [requests, outputLengths]: [SentRequest[], number[]] = [[], []];
  const machines = new Map(
    cluster.machines.map((machine) => [machine.host, machine.isCutOff === true ? undefined : { cluster, machine }]),
  );
  let [output, isGone, waitingCount] = ["", false, 0];
  const kill = (): void => {
    isGone = true;
    killed.resolve("killed");
  };
  const dateEvents = (): void => {
    while (firstEvent + outputLengths.length < cluster.events.length) outputLengths.push(output.length);
  };
  async function waitFor<T>(work: Promise<T>): Promise<T> {
    waitingCount += 1;
    const result = await work.finally(() => (waitingCount -= 1));
    return isGone ? hang() : result;
  }

  type Response = Result<NodeHttpResponse, AppError>;
  function send(destination: Destination, call: NodeHttpRequest, signal: AbortSignal | undefined): Promise<Response> {
    const { machine } = destination;
    const route = `${call.method} ${call.path.replace(/\?.*/, "").replace(/(?<=operations\/|stored\/|v1\/backup\/(?!stored))[^/]+/, "ID")}`;
    const isWrite = call.method !== "GET" && !/dryRun=true|\/(spare|announce)$|\/stored/.test(call.path);
    const request = { machine, route, isWrite };
    const fault = isGone ? "kill-before" : chooseFault?.(request);
    const { promise, resolve, reject } = Promise.withResolvers<Response>();
    const end = (response: Response): void => {
      machine.connections.delete(disconnect);
      signal?.removeEventListener("abort", interrupt);
      resolve(response);
    };
    const disconnect = (): void => end(fail("unreachable", `${machine.name} disconnected`));
    const interrupt = (): void => end(fail("interrupted", "interrupted"));
    const respond = ({ status, json, bytes }: Reply): void => {
      if (bytes !== undefined && fault === undefined) call.onStream?.(streamFromChunks(bytes));
      end(ok({ status, headers: HEADERS, body: JSON.stringify(json) }));
    };
    machine.connections.add(disconnect);
    signal?.addEventListener("abort", interrupt);
    if (fault === "error") respond(refuse("state", "failed to read the state database", 503));
    else if (fault !== "lost-request" && fault !== "kill-before" && machine.isOn) {
      requests.push(request);
      const isOpen = (): boolean => machine.connections.has(disconnect) && !isGone && fault === undefined;
      serve({ ...destination, requester }, call, route, isOpen).then((reply) => {
        site.onReply?.(route, reply);
        return respond(reply);
      }, reject);
    }
    if (fault === "kill-before" || fault === "kill-after") kill();
    if (fault === "ctrl-c") ctrlC.abort();
    if (fault === "lost-request" || fault === "lost-response" || !machine.isOn) disconnect();
    return promise;
  }

  const openConnection: OpenNodeConnection = async ({ address, label, fingerprint, timeoutMs, signal }) => {
    const destination = site.route === undefined ? machines.get(address.host) : site.route(address.host);
    await waitFor(time.sleep(destination?.machine.isOn === true ? LATENCY_MS : timeoutMs, signal));
    if (signal?.aborted === true) return fail("interrupted", "interrupted");
    if (destination?.machine.isOn !== true) return fail("unreachable", `${label ?? address.host} did not respond`);
    const { machine } = destination;
    if (fingerprint !== undefined && fingerprint !== machine.fingerprint)
      return fail("wrong-peer", `${label ?? address.host} presented a different certificate fingerprint`);
    return ok({
      fingerprint: machine.fingerprint,
      certificate: new Uint8Array(),
      isLocked: false,
      call: (call) => waitFor(send(destination, call, signal)),
      close: () => undefined,
    });
  };
  const clock: Clock = {
    nowMs: () => operator.clock.nowMs() + time.nowMs(),
    monotonicMs: time.nowMs,
    sleep: (ms, signal) => waitFor(time.sleep(ms, signal)),
  };
  const files: FakeHost["files"] = {
    ...operator.files,
    write: (...args) => (isGone ? hang() : operator.files.write(...args)),
    remove: (...args) => (isGone ? hang() : operator.files.remove(...args)),
  };
  const onPrint = (text: string): void => {
    dateEvents();
    if (!isGone) output += text;
  };
  const exited = runCctl({ files, clock }, line.split(" "), {
    openConnection,
    onPrint,
    signal: ctrlC.signal,
    ...(site.answers && { answers: site.answers }),
  });
  const ended = Promise.race([exited.then(({ status }) => status), killed.promise]);
  const status = await time.runUntil(ended, () => waitingCount > 0);
  isGone = true;
  dateEvents();
  const events = cluster.events
    .slice(firstEvent)
    .map((event, at) => ({ ...event, outputLength: outputLengths[at] ?? 0 }));
  const out = status === "killed" ? "" : (await exited).out;
  return { status, output, out, events, requests, elapsedMs: time.nowMs() - startedAtMs };
}
