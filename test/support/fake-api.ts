/**
 * The real API with a real in-memory state on a fake host, so it responds as a node would. Every response is checked
 * against the OpenAPI document.
 */
import type { ApiCallerIdentity } from "../../supervisor/server/caller.ts";
import { localAdminIdentity } from "../../supervisor/server/caller.ts";
import { createCaChallengeService } from "../../supervisor/server/ca-challenge.ts";
import { rawHttpToFetchRequest } from "../../supervisor/server/request.ts";
import type { RequestContext } from "../../supervisor/server/http-server.ts";
import { createApi } from "../../supervisor/server/app.ts";
import type { ClaimCodeVerifier } from "../../supervisor/server/enrollment.ts";
import { loadOrCreateClaimCode } from "../../supervisor/server/enrollment.ts";
import type { ApiServices, NodeDocumentLookup } from "../../supervisor/server/services.ts";
import type { ApplyOutcome, ApplyRequest } from "../../apply/service/model.ts";
import { parseOwnDocument } from "../../supervisor/node/document/own-document.ts";
import { createEncryptedVolumeService } from "../../supervisor/node/storage/volumes.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import type { OperatorRole } from "../../lib/core/operator-role.ts";
import { err, ok } from "../../lib/core/result.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { createStateStore } from "../../state/open.ts";
import { findOpenApiViolations } from "../openapi/validate-response.ts";
import { copyDatabase } from "./copied-database.ts";
import type { FakeHost, FakeHostOptions } from "./fake-host.ts";
import { fakeHost } from "./fake-host.ts";

export interface FakeApi {
  readonly state: NodeStateStore;
  readonly fake: FakeHost;
  readonly enrollment: ClaimCodeVerifier;
  readonly services: ApiServices;
  readonly pokes: { count: number };
  /** The document that the node's own sources provide. */
  own: NodeDocumentLookup;
  bootstrap: "idle" | "waiting" | "running" | "failed" | "done";
  applied: ApplyRequest[];
  readonly resumed: (readonly [operation: string, word: string])[];
  outcome: ApplyOutcome;
  readonly call: (method: string, path: string, callOptions?: FakeApiCallOptions) => Promise<FakeApiResponse>;
}

export interface FakeApiCallOptions {
  readonly as?: ApiCallerIdentity;
  readonly json?: unknown;
  readonly text?: string;
  readonly bytes?: Uint8Array;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
}

export interface FakeApiResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
  readonly json: Readonly<Record<string, unknown>>;
}

export const operatorCaller = (role: OperatorRole, name = "alice"): ApiCallerIdentity => ({
  kind: "operator",
  role,
  requester: { kind: "operator", name, role, fingerprint: `SHA256:${name}`, address: "192.0.2.1" },
});

export const readFakeClaimCode = (fake: FakeHost): string =>
  (JSON.parse(fake.text("/run/corium/enrolment.json") ?? "{}") as { readonly code?: string }).code ?? "";

export async function fakeApi(options: FakeHostOptions & Partial<ApiServices> = {}): Promise<FakeApi> {
  const fake = fakeHost(options);
  const paths = nodePaths();
  const state = options.state ?? createStateStore(copyDatabase());
  const opened = await loadOrCreateClaimCode(fake, paths.enrollment, "SHA256:server");
  if (!opened.ok) throw new Error(opened.error.message);
  const pokes = { count: 0 };
  const services: ApiServices = {
    host: fake,
    paths,
    version: "1.2.3",
    state,
    emit: () => undefined,
    enrollment: opened.value,
    config: {
      parse: (text, nowMs = fake.clock.nowMs()) => parseOwnDocument(state, text, { nowMs }),
      findOwn: async () => api.own,
      redact: () => "(redacted)",
    },
    bootstrap: {
      state: async () => api.bootstrap,
      settled: async () => api.bootstrap,
      startUnlessRunning: async () => {
        pokes.count += 1;
        return ok(undefined);
      },
    },
    status: {
      health: async () => ({ status: "ok", version: "1.2.3" }),
      node: () => Promise.reject(new Error("not in this test")),
      recent: () => Promise.reject(new Error("not in this test")),
      invalidate: () => undefined,
      disks: async () => err({ code: "lsblk", message: "lsblk can't be run" }),
      config: async () => ({ state: "unconfigured", reasons: [] }),
    },
    apply: {
      apply: async (request) => {
        api.applied.push(request);
        return api.outcome;
      },
      greet: async () => undefined,
      resume: async (operation, { word }) => {
        api.resumed.push([operation, word]);
        return api.outcome;
      },
    },
    caChallenge: createCaChallengeService(fake),
    connections: { certified: () => [] },
    volumes: createEncryptedVolumeService(fake, state),
    arrayStarts: {
      stopped: async () => ok([]),
      start: async () => err({ code: "not-stopped", message: "this node has no arrays" }),
    },
    unfinishedJoins: { free: async () => ok([]) },
    disks: {
      plan: async () => err({ code: "no-baseline", message: "this node has no arrays" }),
      begin: () => ({ kind: "busy", operation: "none", message: "operation none (apply) is running; wait for it" }),
    },
    ...options,
  };
  const app = createApi(services);
  const api: FakeApi = {
    state,
    fake,
    enrollment: opened.value,
    services,
    pokes,
    own: { kind: "none" },
    bootstrap: "idle",
    applied: [],
    resumed: [],
    outcome: { kind: "refused", status: 409, body: { error: "no", reason: "immutable" } },
    async call(method, path, callOptions = {}) {
      const caller = callOptions.as ?? localAdminIdentity("local");
      const text = callOptions.text ?? (callOptions.json === undefined ? "" : JSON.stringify(callOptions.json));
      const bytes = callOptions.bytes ?? new TextEncoder().encode(text);
      const headers = {
        ...(callOptions.json === undefined ? {} : { "content-type": "application/json" }),
        ...callOptions.headers,
      };
      const request = rawHttpToFetchRequest(method, path, Object.entries(headers).flat());
      if (request === undefined) throw new Error(`invalid request: ${method} ${path}`);
      const response = await app.fetch(request, {
        caller,
        recheck: () => caller,
        address: "192.0.2.1",
        connection: 1,
        signal: () => callOptions.signal ?? new AbortController().signal,
        readBody: async (limit) => (text.length > limit ? err("too-large") : ok(text)),
        readBytes: async (limit, take) => {
          if (bytes.length > limit) return err("too-large");
          await take(bytes);
          return ok(undefined);
        },
      } satisfies RequestContext);
      const body = await response.text();
      const [violation] = findOpenApiViolations(method, path, {
        status: response.status,
        headers: response.headers,
        text: body,
      });
      if (violation !== undefined) throw new Error(violation);
      const isJson = response.headers.get("content-type") === "application/json";
      return {
        status: response.status,
        headers: response.headers,
        text: body,
        json: isJson ? (JSON.parse(body) as Record<string, unknown>) : {},
      };
    },
  };
  return api;
}
