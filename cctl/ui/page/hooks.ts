import { useEffect, useRef, useState } from "preact/hooks";

/** What `read` gives, read anew at each such event. */
export function useEvent<T>(target: EventTarget, event: string, read: () => T): T {
  const [value, setValue] = useState(read);
  useEffect(() => {
    const update = (): void => setValue(read());
    target.addEventListener(event, update);
    update();
    return () => target.removeEventListener(event, update);
  }, []);
  return value;
}

export const useHash = (): string => useEvent(window, "hashchange", () => location.hash);

/** Runs `work` while the tab is seen, and anew when one of `causes` changes. A hidden tab asks nobody anything. */
export function useWhileSeen(work: (signal: AbortSignal) => Promise<void>, causes: readonly unknown[]): void {
  const isHidden = useEvent(document, "visibilitychange", () => document.hidden);
  useEffect(() => {
    const stop = new AbortController();
    if (!isHidden) void work(stop.signal);
    return () => stop.abort();
  }, [isHidden, ...causes]);
}

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** For an element that takes the focus when it appears or `cause` changes: what had it may be gone by then. */
export function useFocus<Element extends HTMLElement>(cause?: unknown) {
  const element = useRef<Element>(null);
  useEffect(() => {
    const isTyping = document.activeElement?.matches("textarea, input:not([type=file])") === true;
    if (!isTyping) element.current?.focus();
  }, [cause]);
  return element;
}
