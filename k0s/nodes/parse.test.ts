import { describe, expect, test } from "bun:test";
import { parseBlockingBudgets, parseDrainResult, parseClusterNodes, parsePods, matchesLabelSelector } from "./parse.ts";

const failed = (...lines: readonly string[]): ReturnType<typeof parseDrainResult> =>
  parseDrainResult({ exitCode: 1, stderr: `${lines.join("\n")}\n` });

/** This is the message as kubectl 1.3x prints it, including the repeated "cannot delete". */
const UNMANAGED_POD_ERROR =
  "cannot delete cannot delete Pods that declare no controller (use --force to override): default/hr-app";

describe("kubectl drain", () => {
  test("is drained when it exits with 0", () => {
    expect(
      parseDrainResult({ exitCode: 0, stderr: "Warning: ignoring DaemonSet-managed Pods: kube-system/x\n" }),
    ).toEqual({
      kind: "drained",
    });
  });

  test("lists a pod blocked by a budget once, whichever message names it", () => {
    const run = failed(
      "Warning: ignoring DaemonSet-managed Pods: kube-system/kube-proxy-8l9k4",
      `error when evicting pods/"web-1" -n "shop" (will retry after 5s): Cannot evict pod as it would violate the pod's disruption budget.`,
      `error when evicting pods/"web-1" -n "shop" (will retry after 5s): Cannot evict pod as it would violate the pod's disruption budget.`,
      "There are pending nodes to be drained:",
      " n1",
      `error: error when evicting pods/"web-1" -n "shop": global timeout reached: 20s`,
    );
    expect(run).toEqual({
      kind: "blocked",
      pods: [{ namespace: "shop", name: "web-1" }],
      message: `error when evicting pods/"web-1" -n "shop": global timeout reached: 20s`,
    });
  });

  test("is blocked by a pod that is slow to terminate", () => {
    expect(
      failed(`error: error when waiting for pod "db-0" in namespace "shop" to terminate: global timeout reached: 20s`),
    ).toMatchObject({ kind: "blocked", pods: [{ namespace: "shop", name: "db-0" }] });
  });

  test("is refused for pods that need --force, naming them without suggesting it", () => {
    expect(
      failed(
        `error: unable to drain node "n1" due to error: ${UNMANAGED_POD_ERROR}, continuing command...`,
        "There are pending nodes to be drained:",
        " n1",
        UNMANAGED_POD_ERROR,
      ),
    ).toEqual({
      kind: "refused",
      message: "Pods that declare no controller: default/hr-app",
      hint: expect.stringContaining("move or delete them"),
    });
  });

  test("is refused for a pod that two budgets select", () => {
    const why = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.";
    expect(
      failed(
        `There are pending pods in node "n1" when an error occurred: error when evicting pods/"web-1" -n "shop": ${why}`,
        "pod/web-1",
        `error when evicting pods/"web-1" -n "shop": ${why}`,
      ),
    ).toEqual({
      kind: "refused",
      message: expect.stringContaining("shop/web-1"),
      hint: expect.stringContaining("PodDisruptionBudget"),
    });
  });

  test("reports the admission policy that blocks an eviction", () => {
    const why = `pods "db-0" is forbidden: ValidatingAdmissionPolicy 'db' denied request: it moves by itself`;
    const message = `error when evicting pods/"db-0" -n "shop": ${why}`;
    expect(
      failed(`error: unable to drain node "n1" due to error: ${message}, continuing command...`, " n1", message),
    ).toEqual({ kind: "blocked", pods: [{ namespace: "shop", name: "db-0", why }], message });
  });

  test("reports a node that no longer exists as gone", () => {
    expect(failed(`Error from server (NotFound): nodes "n1" not found`)).toEqual({ kind: "gone" });
  });

  test("is blocked without any pods when the API is unreachable", () => {
    expect(failed("The connection to the server was refused")).toEqual({
      kind: "blocked",
      pods: [],
      message: "The connection to the server was refused",
    });
  });
});

test("parses whether a node is ready and cordoned, and whether Corium cordoned it", () => {
  const node = (name: string, spec: object, annotations?: object): object => ({
    kind: "Node",
    metadata: { name, ...(annotations === undefined ? {} : { annotations }) },
    spec,
    status: { conditions: [{ type: "Ready", status: "True" }] },
  });
  const stdout = JSON.stringify({
    items: [
      node("n1", {}),
      node("n2", { unschedulable: true }),
      node("n3", { unschedulable: true }, { "corium/cordoned-by": "operator ann" }),
    ],
  });
  expect(parseClusterNodes(stdout)).toEqual([
    { name: "n1", isReady: true, isCordoned: false, isOurs: false },
    { name: "n2", isReady: true, isCordoned: true, isOurs: false },
    { name: "n3", isReady: true, isCordoned: true, isOurs: true },
  ]);
  expect(parseClusterNodes("nonsense")).toBeUndefined();
});

test("returns only the budgets that allow no disruptions", () => {
  const budget = (name: string, disruptionsAllowed: number): object => ({
    metadata: { namespace: "shop", name },
    spec: { selector: { matchLabels: { app: name } } },
    status: { disruptionsAllowed, currentHealthy: 2, desiredHealthy: 2, expectedPods: 3 },
  });
  expect(parseBlockingBudgets(JSON.stringify({ items: [budget("web", 0), budget("db", 1)] }))).toEqual([
    {
      namespace: "shop",
      name: "web",
      selector: { matchLabels: { app: "web" } },
      state: "2 of 3 healthy, 2 required",
    },
  ]);
});

test("parses both a single pod object and a list of pods", () => {
  const pod = { kind: "Pod", metadata: { namespace: "shop", name: "web-1", labels: { app: "web" } } };
  const parsed = [{ namespace: "shop", name: "web-1", labels: { app: "web" } }];
  expect(parsePods(JSON.stringify(pod))).toEqual(parsed);
  expect(parsePods(JSON.stringify({ kind: "List", items: [pod] }))).toEqual(parsed);
  expect(parsePods("")).toEqual([]);
});

describe("a budget's selector", () => {
  const labels = { app: "web", tier: "front" };
  const expression = (key: string, operator: string, ...values: string[]): unknown => ({
    matchExpressions: [{ key, operator, ...(values.length === 0 ? {} : { values }) }],
  });
  test.each([
    [{}, true],
    [undefined, false],
    [null, false],
    [{ matchLabels: { app: "web" } }, true],
    [{ matchLabels: { app: "web", tier: "back" } }, false],
    [expression("tier", "In", "front", "back"), true],
    [expression("tier", "In", "back"), false],
    [expression("tier", "NotIn", "back"), true],
    [expression("zone", "NotIn", "a"), true],
    [expression("tier", "Exists"), true],
    [expression("zone", "Exists"), false],
    [expression("zone", "DoesNotExist"), true],
    [expression("tier", "Like", "f"), false],
  ])("%j: %p", (selector, expected) => {
    expect(matchesLabelSelector(selector, labels)).toBe(expected);
  });
});
