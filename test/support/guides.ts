/** Extracts the fenced code blocks from the guides. */
import { join } from "node:path";
import { withDocumentField } from "../../config/edit/with-field.ts";

export const repositoryRoot = join(import.meta.dir, "../..");

/** The user-facing guides. architecture.md and the generated pages have their own tests. */
export const guidePaths = [
  "docs/guides/install-a-node.md",
  "docs/guides/use-cctl.md",
  "docs/guides/apply-changes.md",
  "docs/guides/access.md",
] as const;

/** The guides, plus the pages that have no commands to follow on one node. */
export const checkedDocPaths = [
  "README.md",
  ...guidePaths,
  "docs/guides/overlay-and-ha.md",
  "docs/guides/without-a-cluster-file.md",
  "docs/guides/cni-handover.md",
  "docs/guides/monitoring.md",
] as const;

export interface GuideCodeBlock {
  readonly page: string;
  readonly line: number;
  /** `sh` is run by a test, `yaml` is a valid document (`file=` saves it), `text` is example output. */
  readonly kind: string;
  readonly file?: string;
  readonly text: string;
}

export function parseCodeBlocks(page: string, source: string): readonly GuideCodeBlock[] {
  const blocks: GuideCodeBlock[] = [];
  for (const match of source.matchAll(/^```(.*)\n([\s\S]*?)^```$/gm)) {
    const [kind = "", ...rest] = (match[1] ?? "").trim().split(" ");
    const file = rest.find((word) => word.startsWith("file="))?.slice(5);
    const line = source.slice(0, match.index).split("\n").length;
    blocks.push({ page, line, kind, text: match[2] ?? "", ...(file === undefined ? {} : { file }) });
  }
  return blocks;
}

export async function readGuideCodeBlocks(page: string): Promise<readonly GuideCodeBlock[]> {
  return parseCodeBlocks(page, await Bun.file(join(repositoryRoot, page)).text());
}

/**
 * Splits a block into commands, one per line and without `sudo`. Guides avoid shell quoting, so that their commands are
 * easy to type.
 */
export const parseBlockCommands = (block: GuideCodeBlock): readonly (readonly string[])[] =>
  block.text
    .split("\n")
    .filter((line) => line.trim() !== "" && !line.startsWith("#"))
    .map((line) =>
      line
        .trim()
        .replace(/^sudo /, "")
        .split(/\s+/),
    );

/** Returns a page's cluster file with backups turned off, because its bucket is only an example. */
export function readClusterFileWithoutBackups(blocks: readonly GuideCodeBlock[]): string {
  const text = blocks.find(({ file }) => file === "cluster.yaml")?.text ?? "";
  const edited = withDocumentField(text, ["all", "backup"], { enabled: false });
  if (!edited.ok) throw new Error(edited.error.message);
  return edited.value;
}
