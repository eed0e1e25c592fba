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

/** Unlike `File.text()`, a FileReader recognizes UTF-16 by its byte order mark. */
const readFileText = (file: File): Promise<string> =>
  new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.addEventListener("load", () => resolve(reader.result as string));
    reader.addEventListener("error", () => reject(new Error(`failed to read ${file.name}`)));
    reader.readAsText(file);
  });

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
    runBusy("loading…", async () => {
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
        return { outcome: err(`${file.name} is too large: a document must be at most 1 MiB`) };
      return readFileText(file).then(
        (text) =>
          text.includes("\0") || text.includes("\ufffd")
            ? { outcome: err(`${file.name} is not UTF-8 text; save the file as UTF-8`) }
            : { document: text, isTyped: false },
        () => ({ outcome: err(`failed to read ${file.name}`) }),
      );
    });
  };
  const makePlan = () =>
    runBusy("planning…", async () => {
      const response = await callUiServer("plan", { node, document, confirmWithin, ownsPatch });
      return response.ok ? { plan: response.value } : { outcome: response };
    });
  const apply = (id: string) => (typed: string) =>
    runBusy("applying… the node continues even if you close this page", async () => {
      const response = await callUiServer("apply", { node, plan: id, typed });
      return response.ok
        ? { outcome: ok(response.value.message), waits: response.value.waits, isTyped: false }
        : { outcome: response };
    });
  if (!canChange && document === "") return <p class="quiet">{name} cannot be changed from this page right now.</p>;
  return (
    <div class="apply">
      <section>
        <div class="controls">
          <button aria-disabled={isBusy} onClick={() => void load("running")}>
            Load running document
          </button>
          <button aria-disabled={isBusy} onClick={() => void load("previous")}>
            Load previous document
          </button>
          <label class="button">
            Open a file
            <input type="file" onChange={({ currentTarget }) => void open(currentTarget)} />
          </label>
        </div>
        <textarea
          aria-label="Document"
          placeholder="The node's complete document, in YAML"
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
          <label title="Confirm that a k0s patch is meant to override settings that Corium manages">
            <input
              type="checkbox"
              checked={ownsPatch}
              disabled={isBusy}
              onChange={() => edit({ ownsPatch: !ownsPatch })}
            />
            Allow k0s patch overrides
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
            {busyWith ?? "Press Plan to preview the changes without applying them."}
          </p>
        )}
      </section>
    </div>
  );
}
