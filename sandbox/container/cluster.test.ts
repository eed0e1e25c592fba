import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { renderTestNodeDocument, type Role } from "./cluster.ts";

function parseNodeBlock(role: Role) {
  const member = { name: "n1", number: 11, role };
  const text = renderTestNodeDocument(member, [member]);
  const join = role === "worker" ? "join: { tokenFrom: { file: /etc/corium/secrets/join-token } }\n" : "";
  return parseDocument(`${text}${join}`, { nowMs: 0 }).document?.node;
}

test.each(["single", "controller+worker", "worker"] as const)(
  "a %s node evicts no pods until the host's disk is almost full",
  (role) => {
    expect(parseNodeBlock(role)?.kubelet?.eviction).toEqual({ disk: "1%" });
  },
);

test("a controller without a kubelet gets a valid document", () => {
  expect(parseNodeBlock("controller")?.name).toBe("n1");
});
