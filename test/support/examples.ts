/** Reads the annotated documents in docs/examples and builds the rows of their index page. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { isClusterFile } from "../../config/cluster/detect.ts";
import { parseDocument, type ParsedDocument } from "../../config/load.ts";
import { listedK0sVersions } from "../../k0s/lock.ts";

export const examplesDirectory = join(import.meta.dir, "../../docs/examples");

export interface ExampleDocument {
  readonly name: string;
  readonly text: string;
  /** The first sentence of the example's header comment, which describes its use case. */
  readonly situation: string;
  readonly parsed: ParsedDocument;
}

/** The time at which the examples are parsed. Their certificates are valid from 2025 to 2075. */
export const examplesNowMs = Date.UTC(2027, 0, 1);

/** Reads every example in the directory, so that all tests cover new ones automatically. */
export function readExampleFiles(): readonly Omit<ExampleDocument, "parsed">[] {
  const names = readdirSync(examplesDirectory).filter((name) => name.endsWith(".yaml"));
  // A table of tests without rows would pass.
  if (names.length === 0) throw new Error(`no examples in ${examplesDirectory}`);
  return names.toSorted().map((name) => {
    const text = readFileSync(join(examplesDirectory, name), "utf8");
    return { name, text, situation: situationOf(text) };
  });
}

export const readExampleClusterFiles = (): ReturnType<typeof readExampleFiles> =>
  readExampleFiles().filter(({ text }) => isClusterFile(text));

export const readExampleDocuments = (): readonly ExampleDocument[] =>
  readExampleFiles()
    .filter(({ text }) => !isClusterFile(text))
    .map((example) => ({
      ...example,
      parsed: parseDocument(example.text, { file: example.name, nowMs: examplesNowMs, k0sVersions: listedK0sVersions }),
    }));

function situationOf(text: string): string {
  const comment = /^(?:#cloud-config\n)?((?:#.*\n)+)/.exec(text)?.[1] ?? "";
  const plain = comment.replaceAll(/^# ?/gm, "").replaceAll(/\s+/g, " ").trim();
  return /^.*?\.(?= |$)/.exec(plain)?.[0] ?? "";
}

/** Lists the top-level blocks that an example sets, except `role`. */
export const listExampleBlocks = ({ parsed }: ExampleDocument): readonly string[] =>
  Object.keys(parsed.raw as object).filter((block) => block !== "role");

export const buildExampleTableRows = (): readonly (readonly string[])[] =>
  readExampleDocuments().map((example) => [
    `[${example.name}](${example.name})`,
    example.situation,
    example.parsed.document?.role ?? "",
    listExampleBlocks(example).join(" "),
    String(example.text.split("\n").length - 1),
  ]);
