/** A document, its plan, and the apply of that plan. */
import { useRef } from "preact/hooks";
import { err, ok } from "../../../lib/core/result.ts";
import type { NodeRow } from "../model.ts";
import { Consent } from "./consent.tsx";
import { type Draft, useDraft } from "./draft.ts";
import { PlanOf } from "./plan.tsx";
import { call } from "./server.ts";
import { Outcome } from "./text.tsx";

const TIMES = ["30s", "2m", "10m", "1h"];
const MAX_DOCUMENT_BYTES = 1024 * 1024;

export function Apply({ node: { address: node, name, canChange } }: { node: NodeRow }) {
  const [draft, change] = useDraft(node);
  const { document, confirmWithin, ownsPatch, busyWith, plan, outcome } = draft;
  const editor = useRef<HTMLTextAreaElement>(null);
  const isBusy = busyWith !== undefined;
  /** A plan is of what stood here when it was made. */
  const edit = (changed: Partial<Draft>): void => change({ ...changed, plan: undefined, outcome: undefined });
  const work = async (what: string, does: () => Promise<Partial<Draft>>): Promise<void> => {
    if (isBusy) return;
    edit({ busyWith: what });
    change({ ...(await does()), busyWith: undefined });
  };
  const mayReplace = (): boolean =>
    draft.isTyped !== true || document === "" || confirm("Replace what you have typed?");
  const load = (which: "running" | "previous") =>
    work("asking…", async () => {
      if (!mayReplace()) return {};
      const answer = await call("document", { node, which });
      return answer.ok ? { document: answer.value, isTyped: false } : { outcome: answer };
    });
  const open = async (input: HTMLInputElement): Promise<void> => {
    const file = input.files?.[0];
    input.value = "";
    if (file === undefined || !mayReplace()) return;
    await work("reading…", async () => {
      if (file.size > MAX_DOCUMENT_BYTES)
        return { outcome: err(`${file.name} is larger than a document may be, 1 MiB`) };
      return file.text().then(
        (text) => ({ document: text, isTyped: false }),
        () => ({ outcome: err(`${file.name} can't be read`) }),
      );
    });
  };
  const makePlan = () =>
    work("planning…", async () => {
      const answer = await call("plan", { node, document, confirmWithin, ownsPatch });
      return answer.ok ? { plan: answer.value } : { outcome: answer };
    });
  const apply = (id: string) => (typed: string) =>
    work("applying… the node goes on if this page is closed", async () => {
      const answer = await call("apply", { node, plan: id, typed });
      return answer.ok
        ? { outcome: ok(answer.value.said), waits: answer.value.waits, isTyped: false }
        : { outcome: answer };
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
              {TIMES.map((time) => (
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
        {plan && <PlanOf plan={plan} within={confirmWithin} editor={editor} />}
        {plan?.id !== undefined && (
          <Consent key={plan.id} name={name} verb="Apply" isBusy={isBusy} onTyped={apply(plan.id)} />
        )}
        {outcome && <Outcome of={outcome} />}
        {!plan && !outcome && (
          <p class="quiet" role="status">
            {busyWith ?? "Plan shows what would change, and changes nothing."}
          </p>
        )}
      </section>
    </div>
  );
}
