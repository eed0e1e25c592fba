import { render } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Overview } from "../model.ts";
import { Faults } from "./faults.tsx";
import { pause, useHash, useWhileSeen } from "./hooks.ts";
import { NodePage } from "./node.tsx";
import { Nodes } from "./nodes.tsx";
import { placeOf } from "./route.ts";
import { Operations } from "./running.tsx";
import { call, enter } from "./server.ts";
import { State, Trouble } from "./text.tsx";

/** cctl answers from memory; how often it asks a node is its own affair. */
const EVERY_MS = 1_000;

function App() {
  const [overview, setOverview] = useState<Overview>();
  const [trouble, setTrouble] = useState<string>();
  const [refreshes, setRefreshes] = useState(0);
  const isUrgent = useRef(false);
  const place = placeOf(useHash(), overview?.nodes ?? []);
  useWhileSeen(
    async (signal) => {
      while (!signal.aborted) {
        const answer = await call("overview", { isUrgent: isUrgent.current }, signal);
        if (signal.aborted) return;
        isUrgent.current = false;
        if (answer.ok) setOverview(answer.value);
        setTrouble(answer.ok ? undefined : answer.error);
        await pause(EVERY_MS);
      }
    },
    [refreshes],
  );
  const title = [place?.node.name, "Corium"].filter(Boolean).join(" · ");
  useEffect(() => void (document.title = title), [title]);
  const refresh = (): void => {
    isUrgent.current = true;
    setRefreshes(refreshes + 1);
  };
  return (
    <>
      <header>
        <a class="brand" href="#/">
          Corium
        </a>
        {overview && (
          <>
            <span class="quiet">
              {overview.role} · cctl {overview.version}
            </span>
            <button onClick={refresh}>Refresh</button>
          </>
        )}
      </header>
      {trouble !== undefined && <Trouble text={trouble} />}
      {overview && (
        <main class={trouble === undefined ? "" : "outdated"}>
          <h1 aria-live="polite">
            <State standing={trouble === undefined ? overview.verdict : OUTDATED} />
          </h1>
          <Operations nodes={overview.nodes} />
          {place === undefined ? (
            <>
              <Nodes nodes={overview.nodes} />
              <Faults nodes={overview.nodes} others={overview.faults} />
            </>
          ) : (
            <NodePage key={place.node.address} {...place} refreshes={refreshes} />
          )}
        </main>
      )}
    </>
  );
}

const OUTDATED = { word: "No verdict: what stands below is no longer kept up.", tone: "quiet" } as const;

// A link that is pasted into a tab which shows the page already loads nothing anew.
addEventListener("hashchange", () => void enter());
await enter();
render(<App />, document.body);
