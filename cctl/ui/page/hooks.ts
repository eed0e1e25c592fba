import { useEffect, useRef, useState } from "preact/hooks";

/** Returns the value of `read`, and reads it again whenever the event fires. */
export function useValueRefreshedOnEvent<T>(target: EventTarget, event: string, read: () => T): T {
  const [value, setValue] = useState(read);
  useEffect(() => {
    const update = (): void => setValue(read());
    target.addEventListener(event, update);
    update();
    return () => target.removeEventListener(event, update);
  }, []);
  return value;
}

export const useLocationHash = (): string => useValueRefreshedOnEvent(window, "hashchange", () => location.hash);

/**
 * Runs `work` while the browser tab is visible, and restarts it when a dependency changes. A hidden tab sends no
 * requests.
 */
export function useEffectWhileVisible(
  work: (signal: AbortSignal) => Promise<void>,
  dependencies: readonly unknown[],
): void {
  const isHidden = useValueRefreshedOnEvent(document, "visibilitychange", () => document.hidden);
  useEffect(() => {
    const stop = new AbortController();
    if (!isHidden) void work(stop.signal);
    return () => stop.abort();
  }, [isHidden, ...dependencies]);
}

export const sleepMs = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/**
 * Returns a ref that focuses its element when it appears or `dependency` changes, because the previously focused
 * element may be gone.
 */
export function useAutoFocus<Element extends HTMLElement>(dependency?: unknown) {
  const element = useRef<Element>(null);
  useEffect(() => {
    const isTyping = document.activeElement?.matches("textarea, input:not([type=file])") === true;
    if (!isTyping) element.current?.focus();
  }, [dependency]);
  return element;
}
