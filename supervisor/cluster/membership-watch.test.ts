import { asChecksWithFixes } from "../../test/support/health-checks.ts";
import { describe, expect, test } from "bun:test";
import { stringify } from "yaml";
import { queryClusterMembership, queryNodeReadiness } from "../../k0s/membership/query.ts";
import { appError } from "../../lib/core/app-error.ts";
import type { HttpRequest } from "../../lib/core/ports.ts";
import { err, ok } from "../../lib/core/result.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { type NodeRegistrationStage, readNodeRegistrationStage } from "../node/lifecycle/first-start.ts";
import { createNodeMembershipWatcher } from "./membership-watch.ts";

const PEM = "/var/lib/k0s/kubelet/pki/kubelet-client-current.pem";
const pemBlock = (label: string): string => `-----BEGIN ${label}-----\n${label}\n-----END ${label}-----`;
const base64 = (text: string): string => Buffer.from(text).toString("base64");

/** The kubeconfig as the kubelet writes it once it has its certificate. */
const KUBELET_CONF = stringify({
  clusters: [{ cluster: { server: "https://192.0.2.9:6443", "certificate-authority-data": base64("the CA") } }],
  users: [{ user: { "client-certificate": PEM, "client-key": PEM } }],
});

type FakeResponse = number | "tls" | "tls-expired" | "refused" | Readonly<Record<string, unknown>>;

function machine(files: Readonly<Record<string, string>> = {}) {
  const asked: HttpRequest[] = [];
  const cluster = { says: 200 as FakeResponse };
  const host = fakeHost({
    nowMs: Date.UTC(2026, 4, 1),
    files: {
      "/var/lib/k0s/kubelet.conf": KUBELET_CONF,
      [PEM]: `${pemBlock("CERTIFICATE")}\n${pemBlock("EC PRIVATE KEY")}\n`,
      ...files,
    },
    http: async (request) => {
      asked.push(request);
      const { says } = cluster;
      if (typeof says === "string") return err(appError(says, "no answer"));
      const body = typeof says === "number" ? "" : JSON.stringify(says);
      const status = typeof says === "number" ? says : 200;
      return ok({ status, body: new TextEncoder().encode(body), url: request.url });
    },
  });
  return { host, asked, cluster };
}

describe("querying membership with the kubelet's credentials", () => {
  test("requests its own Node with the kubelet's certificate, trusting only the cluster's CA", async () => {
    const { host, asked } = machine();
    expect(await queryClusterMembership(host, "w1")).toBe("known");
    expect(asked[0]).toMatchObject({
      url: "https://192.0.2.9:6443/api/v1/nodes/w1",
      trust: "the CA",
      isTrustExclusive: true,
      identity: { certificate: pemBlock("CERTIFICATE") },
    });
    expect(asked[0]?.identity?.privateKey.reveal()).toBe(pemBlock("EC PRIVATE KEY"));
    expect(asked[0]).not.toHaveProperty("bearer");
  });

  test("returns undefined for responses that prove nothing about membership", async () => {
    for (const says of [403, 500, 503, "refused", "tls-expired"] as const) {
      const { host, cluster } = machine();
      cluster.says = says;
      expect(await queryClusterMembership(host, "w1")).toBeUndefined();
    }
    const { host, asked } = machine({ "/var/lib/k0s/kubelet.conf": "half: [" });
    expect(await queryClusterMembership(host, "w1")).toBeUndefined();
    expect(asked).toEqual([]);
  });
});

const nodeWithReadyStatus = (status: string, message: string): FakeResponse => ({
  kind: "Node",
  status: {
    conditions: [
      { type: "MemoryPressure", status: "False", message: "enough" },
      { type: "Ready", status, message },
    ],
  },
});

describe("node readiness, which k0s itself does not know", () => {
  const NO_NETWORK = "container runtime network not ready: cni plugin not initialized";
  test.each([
    ["reports a ready Node", nodeWithReadyStatus("True", "kubelet is posting ready status"), { isReady: true }],
    ["reports why a Node is not ready", nodeWithReadyStatus("False", NO_NETWORK), { isReady: false, why: NO_NETWORK }],
    [
      "reports an Unknown condition as not ready",
      nodeWithReadyStatus("Unknown", ""),
      { isReady: false, why: "the kubelet reported no reason" },
    ],
    [
      "reports a Node without a condition as not ready",
      { kind: "Node" },
      { isReady: false, why: "the kubelet reported no reason" },
    ],
    [
      "reports a missing Node",
      404,
      { isReady: false, why: "the cluster has no Node with this name", isAbsent: true as const },
    ],
    ["reports unknown readiness for a 401", 401, { why: "the API server responded with status 401" }],
    ["reports unknown readiness without a response", "refused", { why: "no answer" }],
    [
      "reports unknown readiness for a response that is not a Node",
      { kind: "Status" },
      { why: "the API server's response is not a Node object" },
    ],
  ] satisfies readonly (readonly [string, FakeResponse, unknown])[])("%s", async (_name, says, expected) => {
    const { host, cluster } = machine();
    cluster.says = says;
    expect(await queryNodeReadiness(host, "w1", "boot")).toEqual(expected);
  });

  test("is undefined without a kubelet, and sends no request", async () => {
    const { host, asked } = machine({ "/var/lib/k0s/kubelet.conf": "half: [" });
    expect(await queryNodeReadiness(host, "w1", "boot")).toBeUndefined();
    expect(asked).toEqual([]);
  });
});

async function runWatch(
  plan: readonly FakeResponse[],
  unit: "k0sworker" | "k0scontroller" = "k0sworker",
  seen?: NodeRegistrationStage,
) {
  const { host, cluster } = machine();
  const state = createInMemoryState();
  if (seen !== undefined) state.meta.set("node-seen", seen);
  const ending = new AbortController();
  const told: (string | undefined)[] = [];
  let round = 0;
  cluster.says = plan[0] ?? 200;
  const sleep = async (ms: number): Promise<void> => {
    told.push(asChecksWithFixes(watcher.healthProblems())[0]?.message);
    await host.clock.sleep(ms);
    round += 1;
    cluster.says = plan[round] ?? 200;
    if (round === plan.length) ending.abort();
  };
  const watcher = createNodeMembershipWatcher({
    host: { ...host, clock: { ...host.clock, sleep } },
    state,
    node: () => ({ name: "w1", unit }),
    memoryPath: "/run/corium/membership.json",
    emit: (line) => {
      throw new Error(line);
    },
  });
  await watcher.watch(ending.signal);
  return {
    told,
    seen: readNodeRegistrationStage(state),
    events: state.events.last().map(({ severity, message }) => `${severity} ${message}`),
  };
}

describe("a node that has lost its cluster membership", () => {
  test("reports a deleted Node with the time and how to register again", async () => {
    const { told, events } = await runWatch([200, 200, 404, 404, 404, 200, 200]);
    expect(told.slice(0, 3)).toEqual([undefined, undefined, undefined]);
    expect(told[3]).toBe(
      "this node is no longer in the cluster: its Node object was deleted (since 2026-05-01T00:03:00.000Z); restart k0s so that the kubelet registers again: `cctl restart NODE k0sworker`",
    );
    expect(told[4]).toBe(told[3] ?? "");
    expect(told.at(-1)).toBeUndefined();
    expect(events.map((line) => line.split(":")[0])).toEqual([
      "error this node is no longer in the cluster",
      "info this node is a member of the cluster again",
    ]);
  });

  test("advises a renewal, or else a reset, when the cluster rejects the certificate", async () => {
    const { told } = await runWatch([401, 401]);
    expect(told.at(-1)).toContain("the cluster rejects this node");
    expect(told.at(-1)).toMatch(/cctl pki renew-kubelet NODE.*cctl reset/);
    expect(told.at(-1)).toContain("cctl join-token");
    expect((await runWatch(["tls", "tls"])).told.at(-1)).toContain("certificate does not belong to the cluster");
  });

  test("ignores a single bad response, a network outage and a controller restart", async () => {
    expect((await runWatch([200, 404, 200, "refused", 503, 200, 401])).events).toEqual([]);
  });

  test("does not report a Node as deleted before it has ever registered", async () => {
    const starting = await runWatch([404, 404, 404, 404], "k0sworker", "no");
    expect(starting).toMatchObject({ told: [undefined, undefined, undefined, undefined], seen: "no", events: [] });
    // Once the Node has existed, its absence counts as a deletion.
    const registered = await runWatch([404, 404, nodeWithReadyStatus("False", ""), 404, 404, 404], "k0sworker", "no");
    expect(registered.seen).toBe("registered");
    expect(registered.told.at(-1)).toContain("its Node object was deleted");
    expect((await runWatch([nodeWithReadyStatus("True", "")], "k0sworker", "no")).seen).toBe("ready");
  });

  test("advises restarting k0scontroller on a controller", async () => {
    expect((await runWatch([404, 404], "k0scontroller")).told.at(-1)).toContain("`cctl restart NODE k0scontroller`");
  });
});
