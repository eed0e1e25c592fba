import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";

interface Props {
  name: string;
  verb: string;
  isBusy: boolean;
  onTyped: (typed: string) => Promise<void>;
  children?: ComponentChildren;
}

/**
 * A form that requires the node's name to be typed before an irreversible action. The cctl server checks the name too.
 */
export function TypeNameToConfirmForm({ name, verb, isBusy, onTyped, children }: Props) {
  const [typed, setTyped] = useState("");
  const isReady = !isBusy && typed.trim().toLowerCase() === name.toLowerCase();
  const submit = (event: Event): void => {
    event.preventDefault();
    if (isReady) void onTyped(typed);
  };
  return (
    <form class="controls" onSubmit={submit}>
      <label>
        <span>
          Type <b>{name}</b> to {verb.toLowerCase()} the change
        </span>
        <input
          value={typed}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
        />
      </label>
      <button class="primary" aria-disabled={!isReady}>
        {verb}
      </button>
      {children}
    </form>
  );
}
