/** The Apply tab: edit a document, view its plan and apply that plan. */
import { useRef } from "preact/hooks";
import { err, ok } from "../../../lib/core/result.ts";
import type { OverviewNodeRow } from "../model.ts";
import { TypeNameToConfirmForm } from "./consent.tsx";
import { type ApplyTabDraft, useDocumentDraft } from "./draft.ts";
import { PlanPanel } from "./plan.tsx";
import { callUiServer } from "./server.ts";
import { ActionOutcome } from "./text.tsx";

const CONFIRM_WITHIN_CHOICES = ["30s", "2m", "10m", "1h"];
const MAX_DOCUMENT_BYTES = 1024 * 1024;

export function ApplyTab({ node: { address: node, name, canChange } }: { node: OverviewNodeRow }) {
  const [draft, change] = useDocumentDraft(node);
  const { document, confirmWithin, ownsPatch, busyWith, plan, outcome } = draft;
  const editor = useRef<HTMLTextAreaElement>(null);
  const isBusy = busyWith !== undefined;
  /** Editing discards the plan, because it is valid only for the input that it was made from. */
  const edit = (changed: Partial<ApplyTabDraft>): void => change({ ...changed, plan: undefined, outcome: undefined });
  const runBusy = async (activity: string, action: () => Promise<Partial<ApplyTabDraft>>): Promise<void> => {
    if (isBusy) return;
    edit({ busyWith: activity });
    change({ ...(await action()), busyWith: undefined });
  };
  const mayReplace = (): boolean =>
    draft.isTyped !== true || document === "" || confirm("Replace what you have typed?");
  const load = (which: "running" | "previous") =>
    runBusy("asking…", async () => {
      if (!mayReplace()) return {};
      const response = await callUiServer("document", { node, which });
      return response.ok ? { document: response.value, isTyped: false } : { outcome: response };
    });
  const open = async (input: HTMLInputElement): Promise<void> => {
    const file = input.files?.[0];
    input.value = "";
    if (file === undefined || !mayReplace()) return;
    await runBusy("reading…", async () => {
      if (file.size > MAX_DOCUMENT_BYTES)
        return { outcome: err(`${file.name} is larger than a document may be, 1 MiB`) };
      return file.text().then(
        (text) => ({ document: text, isTyped: false }),
        () => ({ outcome: err(`${file.name} can't be read`) }),
      );
    });
  };
  const makePlan = () =>
    runBusy("planning…", async () => {
      const response = await callUiServer("plan", { node, document, confirmWithin, ownsPatch });
      return response.ok ? { plan: response.value } : { outcome: response };
    });
  const apply = (id: string) => (typed: string) =>
    runBusy("applying… the node goes on if this page is closed", async () => {
      const response = await callUiServer("apply", { node, plan: id, typed });
      return response.ok
        ? { outcome: ok(response.value.said), waits: response.value.waits, isTyped: false }
        : { outcome: response };
    });
  if (!canChange && document === "") return <p class="quiet">{name} can't be changed from here now.</p>;
  return (
    <div class="apply">
      <section>
        <div class="controls">
          <button aria-disabled={isBusy} onClick={() => void load("running")}>
            Load what it runs
          </button>
          <button aria-disabled={isBusy} onClick={() => void load("previous")}>
            Load the previous
          </button>
          <label class="button">
            Open a file
            <input type="file" onChange={({ currentTarget }) => void open(currentTarget)} />
          </label>
        </div>
        <textarea
          aria-label="Document"
          placeholder="The node's whole document, as YAML"
          ref={editor}
          value={document}
          readOnly={isBusy}
          onInput={({ currentTarget }) => edit({ document: currentTarget.value, isTyped: true })}
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
        />
        <div class="controls">
          <label>
            Confirm within
            <select
              value={confirmWithin}
              disabled={isBusy}
              onChange={({ currentTarget }) => edit({ confirmWithin: currentTarget.value })}
            >
              <option value="">not needed</option>
              {CONFIRM_WITHIN_CHOICES.map((time) => (
                <option>{time}</option>
              ))}
            </select>
          </label>
          <label title="A k0s patch that overrides what Corium models is meant">
            <input
              type="checkbox"
              checked={ownsPatch}
              disabled={isBusy}
              onChange={() => edit({ ownsPatch: !ownsPatch })}
            />
            Own the patch
          </label>
          <button
            class={plan?.id === undefined ? "primary" : ""}
            aria-disabled={isBusy}
            onClick={() => void makePlan()}
          >
            Plan
          </button>
        </div>
      </section>
      <section>
        {plan && <PlanPanel plan={plan} within={confirmWithin} editor={editor} />}
        {plan?.id !== undefined && (
          <TypeNameToConfirmForm key={plan.id} name={name} verb="Apply" isBusy={isBusy} onTyped={apply(plan.id)} />
        )}
        {outcome && <ActionOutcome of={outcome} />}
        {!plan && !outcome && (
          <p class="quiet" role="status">
            {busyWith ?? "Plan shows what would change, and changes nothing."}
          </p>
        )}
      </section>
    </div>
  );
}
