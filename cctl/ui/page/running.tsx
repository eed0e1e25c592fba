/** Shows the nodes' running operations on every page, so that a change awaiting confirmation is not overlooked. */
import { useEffect, useRef, useState } from "preact/hooks";
import { type Result, err, ok } from "../../../lib/core/result.ts";
import type { OverviewNodeRow, UiRunningOperation } from "../model.ts";
import { TypeNameToConfirmForm } from "./consent.tsx";
import { useDocumentDraft } from "./draft.ts";
import { useLocationHash } from "./hooks.ts";
import { nodeTabHref } from "./route.ts";
import { callUiServer } from "./server.ts";
import { ActionOutcome } from "./text.tsx";

type ActionResult = Result<string, string>;

export function RunningOperations({ nodes }: { nodes: readonly OverviewNodeRow[] }) {
  const hash = useLocationHash();
  const [outcome, setOutcome] = useState<{
    readonly message: ActionResult;
    readonly id: string;
    readonly hash: string;
  }>();
  const isOver = (id: string): boolean => outcome?.id === id && outcome.message.ok;
  if (outcome !== undefined && outcome.hash !== hash) setOutcome(undefined);
  return (
    <div>
      {nodes.map((node) => {
        const { running, label } = node;
        if (running === undefined || isOver(running.id)) return null;
        const tell = (message: ActionResult): void =>
          setOutcome({
            message: message.ok ? ok(`${label}: ${message.value}`) : err(message.error),
            id: running.id,
            hash: location.hash,
          });
        return <OperationBanner key={`${node.address} ${running.id}`} node={node} running={running} tell={tell} />;
      })}
      {outcome && <ActionOutcome of={outcome.message} />}
    </div>
  );
}

function OperationBanner({
  node,
  running,
  tell,
}: {
  node: OverviewNodeRow;
  running: UiRunningOperation;
  tell: (message: ActionResult) => void;
}) {
  const [isBusy, setBusy] = useState(false);
  const section = useRef<HTMLElement>(null);
  const [draft, change] = useDocumentDraft(node.address);
  // Move the focus here for the user who just applied the change, wherever they scrolled to read the plan.
  const isOwn = draft.waits === running.id && running.canKeep;
  useEffect(() => {
    if (!isOwn) return;
    if (document.activeElement?.matches(".outcome") === true) section.current?.querySelector("input")?.focus();
    change({ waits: undefined, outcome: undefined });
  }, [isOwn]);
  const request = { node: node.address, operation: running.id };
  const runAction = async (action: () => Promise<ActionResult>): Promise<void> => {
    if (isBusy) return;
    setBusy(true);
    tell(await action());
    setBusy(false);
  };
  const rollbackButton = running.canRollBack && (
    <button type="button" aria-disabled={isBusy} onClick={() => void runAction(() => callUiServer("undo", request))}>
      Roll back
    </button>
  );
  return (
    <section
      ref={section}
      class={`notice running ${running.leftMs === undefined ? "" : "is-warn"}`}
      aria-label={`Operation on ${node.label}`}
    >
      <p>
        <a href={nodeTabHref(node, "operations")}>{node.label}</a>: {running.text}
        {running.leftMs !== undefined && <b role="timer">{formatTimeLeft(running.leftMs)}</b>}
      </p>
      {running.canKeep ? (
        <TypeNameToConfirmForm
          name={node.name}
          verb="Confirm"
          isBusy={isBusy}
          onTyped={(typed) => runAction(() => callUiServer("keep", { ...request, typed }))}
        >
          {rollbackButton}
        </TypeNameToConfirmForm>
      ) : (
        rollbackButton
      )}
    </section>
  );
}

function formatTimeLeft(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  if (seconds === 0) return "The time to confirm has expired.";
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")} until rollback`;
}
