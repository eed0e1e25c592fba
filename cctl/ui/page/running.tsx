/** What the nodes are doing, on every page: a change that waits must not be overlooked. */
import { useEffect, useRef, useState } from "preact/hooks";
import { type Result, err, ok } from "../../../lib/core/result.ts";
import type { NodeRow, Running } from "../model.ts";
import { Consent } from "./consent.tsx";
import { useDraft } from "./draft.ts";
import { useHash } from "./hooks.ts";
import { linkTo } from "./route.ts";
import { call } from "./server.ts";
import { Outcome } from "./text.tsx";

type Said = Result<string, string>;

export function Operations({ nodes }: { nodes: readonly NodeRow[] }) {
  const hash = useHash();
  const [outcome, setOutcome] = useState<{ readonly said: Said; readonly id: string; readonly hash: string }>();
  const isOver = (id: string): boolean => outcome?.id === id && outcome.said.ok;
  if (outcome !== undefined && outcome.hash !== hash) setOutcome(undefined);
  return (
    <div>
      {nodes.map((node) => {
        const { running, name } = node;
        if (running === undefined || isOver(running.id)) return null;
        const tell = (said: Said): void =>
          setOutcome({
            said: said.ok ? ok(`${name}: ${said.value}`) : err(said.error),
            id: running.id,
            hash: location.hash,
          });
        return <Operation key={`${node.address} ${running.id}`} node={node} running={running} tell={tell} />;
      })}
      {outcome && <Outcome of={outcome.said} />}
    </div>
  );
}

function Operation({ node, running, tell }: { node: NodeRow; running: Running; tell: (said: Said) => void }) {
  const [isBusy, setBusy] = useState(false);
  const section = useRef<HTMLElement>(null);
  const [draft, change] = useDraft(node.address);
  // Whoever has just applied it is led here, from wherever the plan had them scroll.
  const isOwn = draft.waits === running.id && running.canKeep;
  useEffect(() => {
    if (!isOwn) return;
    if (document.activeElement?.matches(".outcome") === true) section.current?.querySelector("input")?.focus();
    change({ waits: undefined, outcome: undefined });
  }, [isOwn]);
  const asks = { node: node.address, operation: running.id };
  const say = async (word: () => Promise<Said>): Promise<void> => {
    if (isBusy) return;
    setBusy(true);
    tell(await word());
    setBusy(false);
  };
  const takeBack = running.canTakeBack && (
    <button type="button" aria-disabled={isBusy} onClick={() => void say(() => call("undo", asks))}>
      Take back
    </button>
  );
  return (
    <section
      ref={section}
      class={`notice running ${running.leftMs === undefined ? "" : "is-warn"}`}
      aria-label={`Operation of ${node.name}`}
    >
      <p>
        <a href={linkTo(node, "operations")}>{node.name}</a>: {running.text}
        {running.leftMs !== undefined && <b role="timer">{left(running.leftMs)}</b>}
      </p>
      {running.canKeep ? (
        <Consent
          name={node.name}
          verb="Keep"
          isBusy={isBusy}
          onTyped={(typed) => say(() => call("keep", { ...asks, typed }))}
        >
          {takeBack}
        </Consent>
      ) : (
        takeBack
      )}
    </section>
  );
}

function left(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  if (seconds === 0) return "The time is over.";
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")} until it is taken back`;
}
