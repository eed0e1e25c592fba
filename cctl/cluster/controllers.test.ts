import { describe, expect, test } from "bun:test";
import type { NodeAnswer } from "../../api/wire.ts";
import { orderLeaderLast } from "../engine/order.ts";
import {
  type ControllerWithStatus,
  checkAllControllersListed,
  checkControllersOfOneCluster,
  findLeaderName,
} from "./controllers.ts";

const MEMBERS = ["n1", "n2", "n3"];
const controller = (
  hostname: string,
  more: Partial<ControllerWithStatus["controlPlane"] & object> = {},
): ControllerWithStatus => ({
  label: hostname,
  hostname,
  controlPlane: { members: MEMBERS, self: hostname, leader: "n2", ...more },
});
const controllerWithoutK0s = (hostname: string): ControllerWithStatus => ({ label: hostname, hostname });
const memberErrorCode = (nodes: readonly ControllerWithStatus[]): string | undefined => {
  const checked = checkAllControllersListed(nodes);
  return checked.ok ? undefined : checked.error.code;
};

describe("checkMembers", () => {
  test("accepts all controllers of one etcd cluster", () => {
    expect(memberErrorCode(MEMBERS.map((name) => controller(name)))).toBeUndefined();
  });

  test("accepts controllers whose k0s is down, as long as one responds", () => {
    expect(memberErrorCode([controller("n1"), controllerWithoutK0s("n2"), controllerWithoutK0s("n3")])).toBeUndefined();
    expect(memberErrorCode(MEMBERS.map(controllerWithoutK0s))).toBe("no-answer");
  });

  test("matches nodes by etcd member name when a patch overrides it", () => {
    const members = ["a", "b"];
    const own = [controller("n1", { members, self: "a" }), controller("n2", { members, self: "b" })];
    expect(memberErrorCode(own)).toBeUndefined();
    expect(memberErrorCode([controller("n1", { members, self: "a" }), controllerWithoutK0s("n2")])).toBe(
      "other-cluster",
    );
  });

  test("refuses an incomplete list and names the missing controller", () => {
    const checked = checkAllControllersListed([controller("n1"), controller("n3")]);
    expect(checked).toMatchObject({
      error: { code: "not-all", message: expect.stringContaining("must be listed, but n2 is missing") },
    });
  });

  test("refuses a controller that is listed twice under different names", () => {
    const twice = [...MEMBERS.map((name) => controller(name)), { ...controller("n2"), label: "192.0.2.2" }];
    const checked = checkAllControllersListed(twice);
    expect(checked).toMatchObject({
      error: { code: "usage", message: "n2 and 192.0.2.2 are the same controller, n2" },
    });
  });

  test("refuses nodes from two clusters, or a node that is not a member", () => {
    expect(memberErrorCode([controller("n1"), controller("m1", { members: ["m1"], self: "m1" })])).toBe(
      "other-cluster",
    );
    expect(memberErrorCode([...MEMBERS.map((name) => controller(name)), controllerWithoutK0s("n4")])).toBe(
      "other-cluster",
    );
  });
});

describe("checkRoles", () => {
  const node = (
    role: NodeAnswer["role"],
    cluster = "shop",
  ): Parameters<typeof checkControllersOfOneCluster>[0][number] => ({
    label: "x",
    status: { hostname: "x", cluster, ...(role === undefined ? {} : { role }) },
  });
  test.each([
    ["refuses a worker", [node("controller"), node("worker")], undefined, "not-a-controller"],
    ["refuses a single node", [node("single"), node("controller")], undefined, "not-a-controller"],
    ["refuses a node without a role", [node("controller"), node(undefined)], undefined, "not-a-controller"],
    [
      "refuses nodes of different clusters",
      [node("controller"), node("controller", "ship")],
      undefined,
      "other-cluster",
    ],
    ["refuses a file for another cluster", [node("controller"), node("controller")], "ship", "other-cluster"],
    ["accepts controllers of the file's cluster", [node("controller"), node("controller+worker")], "shop", undefined],
    ["accepts a file with only add-ons", [node("controller"), node("controller")], undefined, undefined],
  ] as const)("%s", (_, nodes, cluster, code) => {
    const checked = checkControllersOfOneCluster(nodes, cluster);
    expect(checked.ok ? undefined : checked.error.code).toBe(code);
  });
});

describe("restart order", () => {
  const withStatus = (node: ControllerWithStatus) => ({ ...node, status: { hostname: node.hostname } });

  test("keeps the given order with the leader last, matching its lower-case Kubernetes name", () => {
    const nodes = ["n1", "N2", "n3"].map((name) => withStatus(controller(name)));
    expect(orderLeaderLast(nodes, findLeaderName(nodes)).map(({ hostname }) => hostname)).toEqual(["n1", "n3", "N2"]);
  });

  test("keeps the given order when there is no leader", () => {
    const nodes = MEMBERS.map(controllerWithoutK0s).map(withStatus);
    expect(findLeaderName(nodes)).toBeUndefined();
    expect(orderLeaderLast(nodes, undefined)).toEqual(nodes);
  });
});
