import { render } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { UiOverview } from "../model.ts";
import { sleepMs, useLocationHash, useEffectWhileVisible } from "./hooks.ts";
import { NodePage } from "./node.tsx";
import { parseUiNodeTabHash } from "./route.ts";
import { RunningOperations } from "./running.tsx";
import { callUiServer, redeemLoginToken } from "./server.ts";
import { SiteOverview } from "./sites.tsx";
import { StatusIndicator, ErrorNotice } from "./text.tsx";

/** How often the page polls cctl. cctl responds from its cache and decides for itself how often to poll the nodes. */
const POLL_INTERVAL_MS = 1_000;

function App() {
  const [overview, setOverview] = useState<UiOverview>();
  const [error, setError] = useState<string>();
  const [refreshes, setRefreshes] = useState(0);
  const isUrgent = useRef(false);
  const route = parseUiNodeTabHash(useLocationHash(), overview?.nodes ?? []);
  useEffectWhileVisible(
    async (signal) => {
      while (!signal.aborted) {
        const response = await callUiServer("overview", { isUrgent: isUrgent.current }, signal);
        if (signal.aborted) return;
        isUrgent.current = false;
        if (response.ok) setOverview(response.value);
        setError(response.ok ? undefined : response.error);
        await sleepMs(POLL_INTERVAL_MS);
      }
    },
    [refreshes],
  );
  const title = [route?.node.label, "Corium"].filter(Boolean).join(" · ");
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
      {error !== undefined && <ErrorNotice text={error} />}
      {overview && (
        <main class={error === undefined ? "" : "outdated"}>
          <h1 aria-live="polite">
            <StatusIndicator standing={error === undefined ? overview.verdict : OUTDATED} />
          </h1>
          <RunningOperations nodes={overview.nodes} />
          {route === undefined ? (
            <SiteOverview overview={overview} />
          ) : (
            <NodePage key={route.node.address} {...route} refreshes={refreshes} />
          )}
        </main>
      )}
    </>
  );
}

const OUTDATED = { word: "Status unknown: the information below is no longer being updated.", tone: "quiet" } as const;

// Pasting a login link into a tab that already shows the page does not reload it, so handle the hash change.
addEventListener("hashchange", () => void redeemLoginToken());
await redeemLoginToken();
render(<App />, document.body);
