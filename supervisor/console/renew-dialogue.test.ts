import { expect, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import type { InstallationWithRenewalPlan } from "../first-boot/renew-system.ts";
import { playInputs, responseInput } from "../../test/support/play-dialogue.ts";
import type { DialogueInput } from "./dialogue.ts";
import { startOsRenewalDialogue } from "./renew-dialogue.ts";

const offer = (node: string): InstallationWithRenewalPlan => ({
  disks: `the disk of ${node}`,
  plan: ok({ installation: `id-${node}`, node, summary: [`node: ${node}`, "from: 1", "to: 2"] }),
});
const refused: InstallationWithRenewalPlan = {
  disks: "/dev/sdc",
  plan: fail("older", "it is older", { hint: "take a later one" }),
};

function playDialogue(offers: readonly InstallationWithRenewalPlan[], ...inputs: readonly (string | DialogueInput)[]) {
  const { last, requests } = playInputs(startOsRenewalDialogue(), [responseInput(offers), ...inputs]);
  return { lines: last.lines, isFinal: last.isFinal, requests: requests.slice(1) };
}

test("renews the displayed node only after the confirmation phrase is typed", () => {
  const agreed = ["node: a", "from: 1", "to: 2"];
  expect(playDialogue([offer("a")]).lines.slice(1, -1)).toEqual([...agreed, "type: renew a"]);
  expect(playDialogue([offer("a")], "renew a").requests).toEqual([{ do: "renew", installation: "id-a", agreed }]);
  for (const wrong of ["", "a", "yes", "renew b", "q", { kind: "timeout" } as const]) {
    const { lines, requests, isFinal } = playDialogue([offer("a")], wrong);
    expect(isFinal).toBe(true);
    expect([wrong, requests, lines.at(-1)]).toEqual([wrong, [], "nothing was changed"]);
  }
});

test("requires a choice among several installations, and shows a refusal with its hint", () => {
  const all = [offer("a"), offer("b"), refused];
  expect(playDialogue(all, "renew a", "4").requests).toEqual([]);
  expect(playDialogue(all, "2", "renew b").requests).toMatchObject([{ installation: "id-b" }]);
  expect(playDialogue(all, "3").lines.join("\n")).toMatch(
    /^cannot renew the installation on \/dev\/sdc:\nit is older\n +hint: take a later/,
  );
  expect(playDialogue([]).lines).toEqual(["no Corium installation found", "nothing was changed"]);
});

test("reports at the end whether anything was written", () => {
  const closingLine = (isChanged: boolean) =>
    playDialogue([offer("a")], "renew a", responseInput({ node: "a", isChanged })).lines[0];
  expect(closingLine(true)).toStartWith("a was renewed");
  expect(closingLine(false)).toBe("a already has this release");
});

test("reports a change of the UEFI boot order, and a failure to change it", () => {
  const closingLines = (result: object) =>
    playDialogue([offer("a")], "renew a", responseInput({ node: "a", ...result })).lines;
  expect(closingLines({ isChanged: false, isBootOrderChanged: true })[1]).toContain("first in the UEFI boot order");
  expect(closingLines({ isChanged: true, warning: "no boot entry" })[1]).toBe("warning: no boot entry");
});
