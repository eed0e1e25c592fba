import type { RefObject } from "preact";
import type { UiApplyPlan } from "../model.ts";
import { useAutoFocus } from "./hooks.ts";
import { PreformattedLines, ErrorNotice } from "./text.tsx";

interface Props {
  plan: UiApplyPlan;
  within: string;
  editor: RefObject<HTMLTextAreaElement | null>;
}

export function PlanPanel({ plan, within, editor }: Props) {
  return (
    <>
      <h3 tabIndex={-1} ref={useAutoFocus<HTMLHeadingElement>(plan)}>
        Plan
      </h3>
      {plan.blockedReason !== undefined && <ErrorNotice text={plan.blockedReason} />}
      {plan.findings.map(({ severity, text, line, source }) => (
        <div class={`notice finding ${severity === "error" ? "is-bad" : "is-warn"}`}>
          <p>{text}</p>
          {line !== undefined && (
            <p>
              <button onClick={() => editor.current && selectLine(editor.current, line)}>line {line}</button>{" "}
              <span class="code">{source}</span>
            </p>
          )}
        </div>
      ))}
      {plan.listing.length > 0 && <PreformattedLines lines={plan.listing} />}
      {plan.clusterFileWarning !== undefined && (
        <p class="notice is-warn" role="alert">
          {plan.clusterFileWarning}
        </p>
      )}
      {plan.id !== undefined && within !== "" && (
        <p>The node rolls the change back unless you confirm it within {within}.</p>
      )}
    </>
  );
}

function selectLine(editor: HTMLTextAreaElement, line: number): void {
  const lines = editor.value.split("\n");
  const start = lines.slice(0, line - 1).reduce((sum, text) => sum + text.length + 1, 0);
  editor.focus();
  editor.setSelectionRange(start, start + (lines[line - 1]?.length ?? 0));
  editor.scrollTop = (editor.scrollHeight * (line - 1)) / lines.length - editor.clientHeight / 2;
}
