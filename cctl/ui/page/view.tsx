/** Renders the sections of a node's tab as the cctl server laid them out. */
import { useState } from "preact/hooks";
import type { Result } from "../../../lib/core/result.ts";
import type { PageSection, NodeViewName } from "../model.ts";
import { useEffectWhileVisible } from "./hooks.ts";
import { callUiServer } from "./server.ts";
import { PreformattedLines, StyledText, ErrorNotice } from "./text.tsx";

/** Cell text shorter than this, such as a time or a name, is not wrapped. Longer text is. */
const NO_WRAP_MAX_LENGTH = 32;

/** Fetches and shows one view of a node, and fetches it again when `cause` changes. */
export function NodeViewSections({ node, view, cause }: { node: string; view: NodeViewName; cause: number }) {
  const [result, setResult] = useState<Result<readonly PageSection[], string>>();
  useEffectWhileVisible(
    async (signal) => {
      const response = await callUiServer("view", { node, view }, signal);
      if (!signal.aborted) setResult(response);
    },
    [cause],
  );
  if (result === undefined) return <p class="quiet">loading…</p>;
  if (!result.ok) return <ErrorNotice text={result.error} />;
  return (
    <>
      {result.value.map((section) => (
        <section key={section.title}>
          <h3>{section.title}</h3>
          <SectionBody section={section} />
        </section>
      ))}
    </>
  );
}

function SectionBody({ section }: { section: PageSection }) {
  if ("listing" in section) return <PreformattedLines lines={section.listing} />;
  if ("note" in section) return <StyledText line={section.note} />;
  if ("facts" in section) {
    return (
      <dl>
        {section.facts.map(([label, lines]) => (
          <div>
            <dt>{label}</dt>
            {lines.map((line) => (
              <dd>
                <StyledText line={line} />
              </dd>
            ))}
          </div>
        ))}
      </dl>
    );
  }
  return (
    <div class="wide">
      <table>
        <thead>
          <tr>
            {section.head.map((title) => (
              <th scope="col">{title}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {section.rows.map((row) => (
            <tr>
              {row.map((cell, at) => (
                <td
                  data-title={section.head[at]?.toLowerCase()}
                  class={cell.every(({ text }) => text.length < NO_WRAP_MAX_LENGTH) ? "short" : ""}
                >
                  <StyledText line={cell} />
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
