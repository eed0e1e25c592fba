/** Shows logs or events live. The list scrolls to the newest line until the user scrolls up. */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { UiLogFeedLine, LogFeedRequest } from "../model.ts";
import { sleepMs, useEffectWhileVisible } from "./hooks.ts";
import { callUiServer, followLogFeed } from "./server.ts";
import { ErrorNotice } from "./text.tsx";

const MAX_LINES = 1_000;
const RECONNECT_DELAY_MS = 10_000;

function useFeed(request: LogFeedRequest) {
  const [lines, setLines] = useState<readonly (UiLogFeedLine & { readonly key: number })[]>([]);
  const [trouble, setError] = useState<string>();
  const count = useRef(0);
  useEffectWhileVisible(
    async (signal) => {
      setLines([]);
      setError(undefined);
      while (!signal.aborted) {
        // Each new connection starts with the node's most recent lines, which replace the ones shown.
        const first = count.current;
        const appendLines = (more: readonly UiLogFeedLine[]): void => {
          if (more.length === 0) return;
          const keyed = more.map((line) => ({ ...line, key: count.current++ }));
          setLines((old) => [...old.filter(({ key }) => key >= first), ...keyed].slice(-MAX_LINES));
          setError(undefined);
        };
        const endReason = await followLogFeed(request, appendLines, signal);
        if (!signal.aborted) setError(endReason);
        await sleepMs(RECONNECT_DELAY_MS);
      }
    },
    [request.unit],
  );
  return { lines, trouble };
}

export function LogFeed({ node, of }: Omit<LogFeedRequest, "unit">) {
  const [unit, setUnit] = useState("");
  const [filter, setFilter] = useState("");
  const { lines, trouble } = useFeed({ node, of, unit });
  const list = useRef<HTMLDivElement>(null);
  const isAtEnd = useRef(true);
  useLayoutEffect(() => {
    if (isAtEnd.current) list.current?.scrollTo(0, list.current.scrollHeight);
  }, [lines, filter]);
  const needle = filter.trim().toLowerCase();
  const shown = lines.filter(({ source, level, text }) => `${source} ${level} ${text}`.toLowerCase().includes(needle));
  return (
    <section>
      <div class="controls">
        {of === "logs" && <UnitSelect node={node} onChosen={setUnit} />}
        <label>
          Filter
          <input type="search" value={filter} onInput={({ currentTarget }) => setFilter(currentTarget.value)} />
        </label>
        <span class="quiet">
          {shown.length} of {lines.length} lines, times in UTC
        </span>
      </div>
      {trouble !== undefined && <ErrorNotice text={trouble} />}
      <div
        class="feed"
        role="log"
        aria-label={of}
        aria-live="off"
        tabIndex={0}
        ref={list}
        onScroll={({ currentTarget: box }) =>
          (isAtEnd.current = box.scrollHeight - box.scrollTop - box.clientHeight < 8)
        }
      >
        {shown.map(({ key, at, source, level, text, tone }) => (
          <div key={key}>
            <span class="quiet">{at}</span>
            <span class="quiet">{source}</span>
            <span class={tone}>{level}</span>
            <span>{text}</span>
          </div>
        ))}
      </div>
    </section>
  );
}

function UnitSelect({ node, onChosen }: { node: string; onChosen: (unit: string) => void }) {
  const [units, setUnits] = useState<readonly string[]>([]);
  useEffectWhileVisible(async (signal) => {
    const response = await callUiServer("units", { node }, signal);
    if (response.ok) setUnits(response.value);
  }, []);
  return (
    <label>
      Unit
      <select onChange={({ currentTarget }) => onChosen(currentTarget.value)}>
        <option value="">all</option>
        {units.map((unit) => (
          <option key={unit}>{unit}</option>
        ))}
      </select>
    </label>
  );
}
