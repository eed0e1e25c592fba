/** Small components that display text. */
import type { Result } from "../../../lib/core/result.ts";
import type { Line, Standing } from "../model.ts";
import { useFocus } from "./hooks.ts";

export const Text = ({ line }: { line: Line }) => (
  <>{line.map(({ text, tone }) => (tone === undefined ? text : <span class={tone}>{text}</span>))}</>
);

export const Listing = ({ lines }: { lines: readonly Line[] }) => (
  <pre class="listing">
    {lines.map((line) => (
      <>
        <Text line={line} />
        {"\n"}
      </>
    ))}
  </pre>
);

const SIGNS = { good: "✓", warn: "!", bad: "✕", quiet: "·" } as const;

export const State = ({ standing: { word, tone } }: { standing: Standing }) => (
  <span class={`state is-${tone}`}>
    <span class="sign" aria-hidden="true">
      {SIGNS[tone]}
    </span>
    <span>{word}</span>
  </span>
);

export const Trouble = ({ text }: { text: string }) => (
  <p class="notice is-bad" role="alert">
    {text}
  </p>
);

/** Shows the result of a button's action. It takes the focus, because the button may be gone. */
export const Outcome = ({ of }: { of: Result<string, string> }) => (
  <p class="notice outcome" role="status" tabIndex={-1} ref={useFocus<HTMLParagraphElement>(of)}>
    <State standing={of.ok ? { word: of.value, tone: "good" } : { word: of.error, tone: "bad" }} />
  </p>
);
