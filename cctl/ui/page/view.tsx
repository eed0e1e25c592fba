/** Sections as cctl has laid them out. */
import { useState } from "preact/hooks";
import type { Result } from "../../../lib/core/result.ts";
import type { Section, View } from "../model.ts";
import { useWhileSeen } from "./hooks.ts";
import { call } from "./server.ts";
import { Listing, Text, Trouble } from "./text.tsx";

/** A time or a name is not broken over lines; a sentence is. */
const SHORT = 32;

/** Is asked for anew when `cause` changes. */
export function ViewOf({ node, view, cause }: { node: string; view: View; cause: number }) {
  const [answer, setAnswer] = useState<Result<readonly Section[], string>>();
  useWhileSeen(
    async (signal) => {
      const got = await call("view", { node, view }, signal);
      if (!signal.aborted) setAnswer(got);
    },
    [cause],
  );
  if (answer === undefined) return <p class="quiet">asking…</p>;
  if (!answer.ok) return <Trouble text={answer.error} />;
  return (
    <>
      {answer.value.map((section) => (
        <section key={section.title}>
          <h3>{section.title}</h3>
          <Body section={section} />
        </section>
      ))}
    </>
  );
}

function Body({ section }: { section: Section }) {
  if ("listing" in section) return <Listing lines={section.listing} />;
  if ("note" in section) return <Text line={section.note} />;
  if ("facts" in section) {
    return (
      <dl>
        {section.facts.map(([label, lines]) => (
          <div>
            <dt>{label}</dt>
            {lines.map((line) => (
              <dd>
                <Text line={line} />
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
                  class={cell.every(({ text }) => text.length < SHORT) ? "short" : ""}
                >
                  <Text line={cell} />
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
