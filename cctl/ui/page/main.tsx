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

/** How often the page polls cctl. cctl responds from its cache and decides for itself how often to poll the nodes. */
const POLL_INTERVAL_MS = 1_000;

function App() {
  const [overview, setOverview] = useState<Overview>();
  const [error, setError] = useState<string>();
  const [refreshes, setRefreshes] = useState(0);
  const isUrgent = useRef(false);
  const route = placeOf(useHash(), overview?.nodes ?? []);
  useWhileSeen(
    async (signal) => {
      while (!signal.aborted) {
        const response = await call("overview", { isUrgent: isUrgent.current }, signal);
        if (signal.aborted) return;
        isUrgent.current = false;
        if (response.ok) setOverview(response.value);
        setError(response.ok ? undefined : response.error);
        await pause(POLL_INTERVAL_MS);
      }
    },
    [refreshes],
  );
  const title = [route?.node.name, "Corium"].filter(Boolean).join(" · ");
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
      {error !== undefined && <Trouble text={error} />}
      {overview && (
        <main class={error === undefined ? "" : "outdated"}>
          <h1 aria-live="polite">
            <State standing={error === undefined ? overview.verdict : OUTDATED} />
          </h1>
          <Operations nodes={overview.nodes} />
          {route === undefined ? (
            <>
              <Nodes nodes={overview.nodes} />
              <Faults nodes={overview.nodes} others={overview.faults} />
            </>
          ) : (
            <NodePage key={route.node.address} {...route} refreshes={refreshes} />
          )}
        </main>
      )}
    </>
  );
}

const OUTDATED = { word: "No verdict: what stands below is no longer kept up.", tone: "quiet" } as const;

// Pasting a login link into a tab that already shows the page does not reload it, so handle the hash change.
addEventListener("hashchange", () => void enter());
await enter();
render(<App />, document.body);
