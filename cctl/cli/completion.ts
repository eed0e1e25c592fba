/**
 * Implements shell tab completion. Each shell's script only passes the words to `cctl __complete` and shows the output,
 * so bash, zsh and fish behave alike and see nodes enrolled after the script was loaded. Completion never contacts a
 * node.
 */
import { type FlagSpec, parseArguments } from "../../lib/core/arguments.ts";
import { findCommand, resolveFlagSpecs } from "./command-line.ts";
import { COMPLETION_SUBCOMMAND, type CommandUsage, type CompletionValues, globalFlagSpecs } from "./context.ts";
import { type PinnedNode, listCurrentPinnedNodes, isValidLocalNodeName } from "../store/pins.ts";
import type { CctlStore } from "../store/store.ts";

/** Printed instead of candidates to tell the shell to complete file names. */
const COMPLETE_FILES = ":files";

export const completionScripts: ReadonlyMap<string, string> = new Map([
  [
    "bash",
    `_cctl() {
  local line=\${COMP_LINE:0:COMP_POINT} words found
  read -ra words <<<"$line"
  [[ $line == *[[:space:]] ]] && words+=("")
  # bash replaces only what follows the last = or :
  local word=\${words[\${#words[@]}-1]}
  local before=\${word%"$2"}
  COMPREPLY=()
  while IFS= read -r found; do
    if [[ $found == ${COMPLETE_FILES} ]]; then
      compopt -o default 2>/dev/null
    else
      found=\${found%%$'\\t'*}
      COMPREPLY+=("\${found#"$before"}")
    fi
  done < <(cctl ${COMPLETION_SUBCOMMAND} "\${words[@]:1}" 2>/dev/null)
}
complete -F _cctl cctl
`,
  ],
  [
    "zsh",
    `#compdef cctl
_cctl() {
  local -a found
  found=(\${(f)"$(cctl ${COMPLETION_SUBCOMMAND} "\${(@Q)words[2,CURRENT]}" 2>/dev/null)"})
  if [[ $found[1] == ${COMPLETE_FILES} ]]; then
    compset -P '--*='
    _files
  else
    found=("\${(@)found//:/\\\\:}")
    found=("\${(@)found/$'\\t'/:}")
    _describe word found
  fi
}
if [[ $funcstack[1] == _cctl ]]; then _cctl "$@"; else compdef _cctl cctl; fi
`,
  ],
  [
    "fish",
    `function __cctl_complete
    set -l word (commandline -ct)
    set -l found (cctl ${COMPLETION_SUBCOMMAND} (commandline -opc)[2..] "$word" 2>/dev/null)
    if test "$found[1]" = ${COMPLETE_FILES}
        __fish_complete_path "$word"
    else
        string join \\n -- $found
    end
end
complete -f -a '(__cctl_complete)' -c cctl
`,
  ],
]);

type Candidate = readonly [word: string, note?: string];
type Completions = readonly Candidate[] | typeof COMPLETE_FILES;

interface CompletionSources {
  readonly nodes: readonly PinnedNode[];
  readonly values: CompletionValues;
}

/** Checks that a word needs no quoting, because the shell inserts a candidate into the command line as is. */
const isShellSafe = (word: string): boolean => /^[\w.:@[\]-]+$/.test(word);

/** Returns the value of `--dir` in the words typed so far, which selects the cctl store. */
export function findDirFlagValue(typed: readonly string[]): string | undefined {
  const before = typed.slice(0, -1);
  const attached = before.find((word) => word.startsWith("--dir="))?.slice("--dir=".length);
  return before.includes("--dir") ? before[before.indexOf("--dir") + 1] : attached;
}

/**
 * Returns one completion candidate per line, with an optional description after a tab. The last element of `typed` is
 * the word under the cursor.
 */
export async function formatShellCompletions(
  typed: readonly string[],
  commands: readonly CommandUsage[],
  store: CctlStore | undefined,
): Promise<string> {
  const [before, word] = [typed.slice(0, -1), typed.at(-1) ?? ""];
  const pins = await store?.nodes();
  const values = (await resolveFlagSpecs(before, commands).meant?.values?.(store)) ?? {};
  const offer = findCompletions(before, word, commands, {
    nodes: pins?.ok === true ? listCurrentPinnedNodes(pins.value) : [],
    values,
  });
  if (offer === COMPLETE_FILES) return `${COMPLETE_FILES}\n`;
  return [...new Map(offer.map(([text, note]) => [text, note]))]
    .filter(([text]) => text.startsWith(word))
    .map(([text, note]) => `${text}${note === undefined ? "" : `\t${note}`}\n`)
    .join("");
}

function findCompletions(
  before: readonly string[],
  word: string,
  commands: readonly CommandUsage[],
  known: CompletionSources,
): Completions {
  const { meant, specs } = resolveFlagSpecs(before, commands);
  const flagOf = (text = ""): FlagSpec | undefined =>
    specs.find(({ name, short }) => text === `--${name}` || (short !== undefined && text === `-${short}`));
  const pendingValueName = flagOf(before.at(-1))?.value;
  if (pendingValueName !== undefined) return completionsForValue(pendingValueName, known);
  if (word.startsWith("--") && word.includes("=")) {
    const [flag] = word.split("=");
    const values = completionsForValue(flagOf(flag)?.value ?? "", known);
    return values === COMPLETE_FILES ? values : values.map(([text]) => [`${flag}=${text}`]);
  }
  if (word.startsWith("-")) {
    return [...(meant?.flags ?? []), ...globalFlagSpecs].map(({ name, help }) => [`--${name}`, help]);
  }
  const parsed = parseArguments(before, specs);
  // Parsing fails for offline commands, whose flags are unknown here. Their operands are files.
  if (!parsed.ok) return COMPLETE_FILES;
  const isHelp = parsed.value.positionals[0] === "help";
  const positionals = parsed.value.positionals.slice(isHelp ? 1 : 0);
  const next = nextWords(positionals, commands);
  if (positionals.length === 0)
    return [...next, isHelp ? ["all", "List all commands"] : ["help", "Show help for a command"]];
  const command = findCommand(positionals, commands);
  if (command === undefined || isHelp) return next;
  const operands = positionals.slice(command.words.length);
  const offers = operandsAt(command, operands.length).map((operand) => completionsForValue(operand, known));
  const words = offers
    .flatMap((offer) => (offer === COMPLETE_FILES ? [] : offer))
    .filter(([text]) => !operands.includes(text));
  const found = [...next, ...words];
  return offers.includes(COMPLETE_FILES) && !found.some(([text]) => text.startsWith(word)) ? COMPLETE_FILES : found;
}

function nextWords(positionals: readonly string[], commands: readonly CommandUsage[]): readonly Candidate[] {
  const at = positionals.length;
  const matching = commands.filter(
    ({ words }) => words.length > at && positionals.every((word, position) => words[position] === word),
  );
  return matching.map(({ words }) => {
    const same = matching.filter((other) => other.words[at] === words[at]);
    const whole = same.find((other) => other.words.length === at + 1);
    return [words[at] ?? "", whole?.summary ?? same.map((other) => other.words[at + 1]).join(", ")];
  });
}

/**
 * Returns the operand placeholders that are valid at a position. After the first value of `ADDR…`, the operands that
 * follow it are valid too.
 */
function operandsAt({ operands }: CommandUsage, at: number): readonly string[] {
  const all = operands.split(" ");
  const many = all.findIndex((operand) => operand.includes("…"));
  return (many !== -1 && at > many ? all.slice(many) : all.slice(at, at + 1)).map((operand) =>
    operand.replace(/[[\]…]/g, ""),
  );
}

/** Returns the candidates for a value, chosen by its placeholder in the help text (such as `ADDR` or `FILE`). */
function completionsForValue(value: string, { nodes, values }: CompletionSources): Completions {
  const own = values[value];
  if (own !== undefined) return own.filter(isShellSafe).map((word) => [word]);
  if (/^(ADDR|PEER|OLD|NEW|CONTROLLER)$/.test(value)) {
    const plain = nodes.filter(({ address }) => isShellSafe(address));
    return plain.map(({ name, address }) =>
      name !== undefined && isValidLocalNodeName(name) ? [name, address] : [address],
    );
  }
  if (/FILE|DIR/.test(value)) return COMPLETE_FILES;
  return /^[a-z]+(\|[a-z]+)+$/.test(value) ? value.split("|").map((choice) => [choice]) : [];
}
