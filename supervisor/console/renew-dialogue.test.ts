import { expect, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import type { Offer } from "../first-boot/renew-system.ts";
import type { Input } from "./dialogue.ts";
import { beginRenew, type RenewRequest, stepRenew } from "./renew-dialogue.ts";
import { readTyped } from "./typed.ts";

const offer = (node: string): Offer => ({
  disks: `the disk of ${node}`,
  plan: ok({ installation: `id-${node}`, node, summary: [`node: ${node}`, "from: 1", "to: 2"] }),
});
const refused: Offer = { disks: "/dev/sdc", plan: fail("older", "it is older", { hint: "take a later one" }) };
const answer = (json: unknown): Input => ({ kind: "answer", answer: { ok: true, json } });

function script(offers: readonly Offer[], ...inputs: readonly (string | Input)[]) {
  const requests: RenewRequest[] = [];
  let turn = beginRenew();
  for (const each of [answer(offers), ...inputs]) {
    if (turn.state === undefined) break;
    turn = stepRenew(turn.state, typeof each === "string" ? readTyped(each) : each);
    if (turn.request !== undefined) requests.push(turn.request);
  }
  return { lines: turn.lines, requests };
}

test("what was shown is renewed after its words were typed, and only then", () => {
  const agreed = ["node: a", "from: 1", "to: 2"];
  expect(script([offer("a")]).lines.slice(1, -1)).toEqual([...agreed, "type: renew a"]);
  expect(script([offer("a")], "renew a").requests).toEqual([{ do: "renew", installation: "id-a", agreed }]);
  for (const wrong of ["", "a", "yes", "renew b", "q", { kind: "timeout" } as const]) {
    const { lines, requests } = script([offer("a")], wrong, "renew a");
    expect([wrong, requests, lines.at(-1)]).toEqual([wrong, [], "nothing was changed"]);
  }
});

test("of several none is taken for granted, and a refusal is told with its cure", () => {
  const all = [offer("a"), offer("b"), refused];
  expect(script(all, "renew a", "4").requests).toEqual([]);
  expect(script(all, "2", "renew b").requests).toMatchObject([{ installation: "id-b" }]);
  expect(script(all, "3").lines.join("\n")).toMatch(/^\/dev\/sdc can't be renewed:\nit is older\n +hint: take a later/);
  expect(script([]).lines).toEqual(["no installed Corium is found", "nothing was changed"]);
});

test("its end says whether anything was written", () => {
  const ended = (isChanged: boolean) => script([offer("a")], "renew a", answer({ node: "a", isChanged })).lines[0];
  expect(ended(true)).toStartWith("a is renewed");
  expect(ended(false)).toBe("a has this release already");
});
