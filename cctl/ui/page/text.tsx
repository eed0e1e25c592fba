/** Small components that display text. */
import type { Result } from "../../../lib/core/result.ts";
import type { StyledLine, StatusBadge } from "../model.ts";
import { useAutoFocus } from "./hooks.ts";

export const StyledText = ({ line }: { line: StyledLine }) => (
  <>{line.map(({ text, tone }) => (tone === undefined ? text : <span class={tone}>{text}</span>))}</>
);

export const PreformattedLines = ({ lines }: { lines: readonly StyledLine[] }) => (
  <pre class="listing">
    {lines.map((line) => (
      <>
        <StyledText line={line} />
        {"\n"}
      </>
    ))}
  </pre>
);

const SIGNS = { good: "✓", warn: "!", bad: "✕", quiet: "·" } as const;

export const StatusIndicator = ({ standing: { word, tone } }: { standing: StatusBadge }) => (
  <span class={`state is-${tone}`}>
    <span class="sign" aria-hidden="true">
      {SIGNS[tone]}
    </span>
    <span>{word}</span>
  </span>
);

export const ErrorNotice = ({ text }: { text: string }) => (
  <p class="notice is-bad" role="alert">
    {text}
  </p>
);

/** Shows the result of a button's action. It takes the focus, because the button may be gone. */
export const ActionOutcome = ({ of }: { of: Result<string, string> }) => (
  <p class="notice outcome" role="status" tabIndex={-1} ref={useAutoFocus<HTMLParagraphElement>(of)}>
    <StatusIndicator standing={of.ok ? { word: of.value, tone: "good" } : { word: of.error, tone: "bad" }} />
  </p>
);
