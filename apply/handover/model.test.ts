import { describe, expect, test } from "bun:test";
import { parseKubectlGet } from "../../k0s/objects/parse.ts";
import { evaluateArgoApplication } from "./model.ts";

const ref = { resource: "applications.argoproj.io", namespace: "argocd", name: "cni" };
const conditionFromKubectl = (more: {
  exitCode?: number | null;
  stdout?: string;
  stderr?: string;
  timedOut?: boolean;
}) =>
  evaluateArgoApplication(ref, parseKubectlGet(ref, { exitCode: 1, stdout: "", stderr: "", timedOut: false, ...more }));
const application = (
  sync: string,
  health: string,
  more: object = {},
  spec: object = { syncPolicy: { automated: {} } },
) =>
  conditionFromKubectl({
    exitCode: 0,
    stdout: JSON.stringify({
      metadata: { name: "cni" },
      spec,
      status: { sync: { status: sync }, health: { status: health } },
      ...more,
    }),
  });

describe("the condition for an Argo CD Application", () => {
  test.each([
    ["Synced and Healthy", application("Synced", "Healthy"), "True", "Synced"],
    ["synced by hand and Healthy", application("Synced", "Healthy", {}, {}), "True", "Synced"],
    ["out of sync with automated sync", application("OutOfSync", "Missing"), "False", "NotSynced"],
    [
      "without a status yet",
      conditionFromKubectl({
        exitCode: 0,
        stdout: '{"metadata":{"name":"cni"},"spec":{"syncPolicy":{"automated":{}}}}',
      }),
      "False",
      "NotSynced",
    ],
    ["Synced but still Progressing", application("Synced", "Progressing"), "False", "NotHealthy"],
    [
      "being deleted",
      application("Synced", "Healthy", { metadata: { name: "cni", deletionTimestamp: "x" } }),
      "False",
      "NotSynced",
    ],
    ["without automated sync", application("OutOfSync", "Missing", {}, {}), "False", "WillNeverSync"],
    [
      "with automated sync switched off",
      application("OutOfSync", "Missing", {}, { syncPolicy: { automated: { enabled: false } } }),
      "False",
      "WillNeverSync",
    ],
    [
      "being synced by hand",
      application("OutOfSync", "Missing", { operation: { sync: {} } }, {}),
      "False",
      "NotSynced",
    ],
  ] as const)("%s", (_, condition, status, reason) => {
    expect(condition).toMatchObject({ status, reason });
  });

  test("that will never sync explains why and how to fix it", () => {
    const { message } = application("OutOfSync", "Missing", {}, {});
    expect(message).toBe(
      "Application argocd/cni is OutOfSync and will not sync, because automated sync is off: set its spec.syncPolicy.automated, or sync it manually (argocd app sync cni)",
    );
  });
});

describe("a missing Application", () => {
  test.each([
    ["it is not found", 'Error from server (NotFound): applications.argoproj.io "cni" not found\n'],
    ["Argo CD is not installed", `error: the server doesn't have a resource type "applications"\n`],
    [
      "it is not found while another cluster API is down",
      `E1201 01:02:03 memcache.go:287] couldn't get resource list for metrics.k8s.io/v1beta1\nError from server (NotFound): applications.argoproj.io "cni" not found\n`,
    ],
  ])("is waited for and is not an error: %s", (_, stderr) => {
    expect(conditionFromKubectl({ stderr })).toMatchObject({ status: "False", reason: "WaitingForArgoCD" });
  });

  test.each([
    ["the connection is refused", { stderr: "The connection to the server localhost:6443 was refused\n" }],
    ["the query times out", { exitCode: null, timedOut: true }],
    ["the output is not JSON", { exitCode: 0, stdout: "?" }],
    ["another object is not found", { stderr: 'Error from server (NotFound): namespaces "argocd" not found\n' }],
  ])("is reported as NoAnswer when %s", (_, result) => {
    expect(conditionFromKubectl(result).reason).toBe("NoAnswer");
  });
});
