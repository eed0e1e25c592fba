import { describe, expect, test } from "bun:test";
import type { ApplyAnswer, PreviousAnswer } from "../../api/wire.ts";
import { playInputs, responseInput } from "../../test/support/play-dialogue.ts";
import type { DialogueInput } from "./dialogue.ts";
import { startPreviousDocumentDialogue } from "./previous-dialogue.ts";

const previous: PreviousAnswer = {
  document: "role: single\n",
  sha256: "ab",
  at: "2026-01-02T03:04:05.000Z",
  by: "operator ann",
};
const plan: ApplyAnswer = {
  status: "planned",
  fields: [
    { path: "addons[metallb]", class: "safe", old: { name: "metallb" } },
    { path: "upgrades", class: "host", old: 1, new: 2 },
    { path: "manifests[site]", class: "safe", new: {} },
  ],
  restarted: ["k0scontroller"],
  files: [],
  consequences: ["pods keep running while k0s restarts"],
  warnings: [],
  etag: '"7-ab"',
};

function playDialogue(inputs: readonly (string | DialogueInput)[]) {
  const { last: turn, requests } = playInputs(startPreviousDocumentDialogue("n1"), inputs);
  return { turn, applied: requests.filter(({ path }) => path === "/v1/config") };
}

describe("reapplying the previous document", () => {
  test("shows the plan before prompting for the node's name", () => {
    expect(playDialogue([responseInput(previous), responseInput(plan)]).turn.lines).toEqual([
      "previous document: applied 2026-01-02T03:04:05.000Z by operator ann",
      "  - addons[metallb] (safe)",
      "  ~ upgrades (host)",
      "  + manifests[site] (safe)",
      "  restarts k0scontroller",
      "  pods keep running while k0s restarts",
      "type: n1",
      "(or q to go back)",
    ]);
  });

  test("sends a regular apply with the plan's ETag, and only after the name is typed", () => {
    expect(playDialogue([responseInput(previous), responseInput(plan), "n1"]).applied).toEqual([
      { method: "POST", path: "/v1/config", body: { document: previous.document }, isLong: true, ifMatch: '"7-ab"' },
    ]);
    for (const typed of ["N1", "q", "\u001b", "", { kind: "timeout" } as const]) {
      expect([typed, playDialogue([responseInput(previous), responseInput(plan), typed]).applied]).toEqual([typed, []]);
    }
  });

  test("ends with a message when the API refuses or the document changes nothing", () => {
    const refusal: DialogueInput = { kind: "answer", answer: { ok: false, lines: ["refused: immutable"] } };
    for (const before of [[], [responseInput(previous)], [responseInput(previous), responseInput(plan), "n1"]]) {
      const { turn } = playDialogue([...before, refusal]);
      expect([turn.isFinal, turn.lines]).toEqual([true, ["refused: immutable", "nothing was changed"]]);
    }
    const same = playDialogue([responseInput(previous), responseInput({ ...plan, status: "unchanged" })]).turn;
    expect([same.isFinal, same.lines[1]]).toEqual([true, "the node already runs the same configuration"]);
  });

  test("does not claim that nothing changed when a failed apply may have started", () => {
    const lost: DialogueInput = {
      kind: "answer",
      answer: { ok: false, lines: ["the API does not answer"], isOperationStarted: true },
    };
    const sent = playDialogue([responseInput(previous), responseInput(plan), "n1", lost]).turn;
    expect([sent.isFinal, sent.lines]).toEqual([
      true,
      [
        "the API does not answer",
        "the result is unknown: the request may have run",
        "press c on the status screen to check whether the node matches its document",
      ],
    ]);
    // Nothing can have changed before the apply is sent.
    expect(playDialogue([responseInput(previous), lost]).turn.lines.at(-1)).toBe("nothing was changed");
  });

  test("truncates a long plan to one screen and counts the omitted lines", () => {
    const fields = Array.from({ length: 40 }, (_, at) => ({ path: `addons[a${at}]`, class: "safe" as const, new: 1 }));
    const { lines } = playDialogue([responseInput(previous), responseInput({ ...plan, fields })]).turn;
    expect(lines.length).toBeLessThan(23);
    expect(lines.slice(-3)).toEqual(["  and 26 more lines", "type: n1", "(or q to go back)"]);
  });

  test("does not wait for a slow apply to finish", () => {
    expect(playDialogue([responseInput(previous), responseInput(plan), "n1", responseInput({})]).turn.lines).toEqual([
      "still applying; progress is shown on this console",
    ]);
    const done = playDialogue([
      responseInput(previous),
      responseInput(plan),
      "n1",
      responseInput({ ...plan, status: "reconciled" }),
    ]).turn;
    expect(done.lines).toEqual(["done: reconciled"]);
  });
});
