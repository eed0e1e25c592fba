/**
 * The Tab key. Each shell's script only hands the words to `cctl __complete` and shows what comes back, so that all three
 * complete alike, and know a node that was enrolled after the script was loaded. No node is asked.
 */
import { type FlagSpec, parseArguments } from "./arguments.ts";
import { commandOf, flagsFor } from "./command-line.ts";
import { COMPLETE, type Usage, globalFlags } from "./context.ts";
import { type PinnedNode, isName } from "./pins.ts";

/** In place of candidates: the shell completes file names. */
const FILES = ":files";

export const scripts: ReadonlyMap<string, string> = new Map([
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
    if [[ $found == ${FILES} ]]; then
      compopt -o default 2>/dev/null
    else
      found=\${found%%$'\\t'*}
      COMPREPLY+=("\${found#"$before"}")
    fi
  done < <(cctl ${COMPLETE} "\${words[@]:1}" 2>/dev/null)
}
complete -F _cctl cctl
`,
  ],
  [
    "zsh",
    `#compdef cctl
_cctl() {
  local -a found
  found=(\${(f)"$(cctl ${COMPLETE} "\${(@Q)words[2,CURRENT]}" 2>/dev/null)"})
  if [[ $found[1] == ${FILES} ]]; then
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
    set -l found (cctl ${COMPLETE} (commandline -opc)[2..] "$word" 2>/dev/null)
    if test "$found[1]" = ${FILES}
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
type Offer = readonly Candidate[] | typeof FILES;

/** The store that the line names so far. */
export function dirIn(typed: readonly string[]): string | undefined {
  const before = typed.slice(0, -1);
  const attached = before.find((word) => word.startsWith("--dir="))?.slice("--dir=".length);
  return before.includes("--dir") ? before[before.indexOf("--dir") + 1] : attached;
}

/** `typed` ends with the word under the cursor. A line for each candidate, with a note behind a tab. */
export function complete(typed: readonly string[], commands: readonly Usage[], nodes: readonly PinnedNode[]): string {
  const word = typed.at(-1) ?? "";
  const offer = offerFor(typed.slice(0, -1), word, commands, nodes);
  if (offer === FILES) return `${FILES}\n`;
  return [...new Map(offer.map(([text, note]) => [text, note]))]
    .filter(([text]) => text.startsWith(word))
    .map(([text, note]) => `${text}${note === undefined ? "" : `\t${note}`}\n`)
    .join("");
}

function offerFor(
  before: readonly string[],
  word: string,
  commands: readonly Usage[],
  nodes: readonly PinnedNode[],
): Offer {
  const { meant, specs } = flagsFor(before, commands);
  const flagOf = (text = ""): FlagSpec | undefined =>
    specs.find(({ name, short }) => text === `--${name}` || (short !== undefined && text === `-${short}`));
  const waiting = flagOf(before.at(-1))?.value;
  if (waiting !== undefined) return valuesOf(waiting, nodes);
  if (word.startsWith("--") && word.includes("=")) {
    const [flag] = word.split("=");
    const values = valuesOf(flagOf(flag)?.value ?? "", nodes);
    return values === FILES ? values : values.map(([text]) => [`${flag}=${text}`]);
  }
  if (word.startsWith("-")) {
    return [...(meant?.flags ?? []), ...globalFlags].map(({ name, help }) => [`--${name}`, help]);
  }
  const parsed = parseArguments(before, specs);
  // The flags of the offline commands are not known here, and their operands are files.
  if (!parsed.ok) return FILES;
  const isHelp = parsed.value.positionals[0] === "help";
  const positionals = parsed.value.positionals.slice(isHelp ? 1 : 0);
  const next = nextWords(positionals, commands);
  if (positionals.length === 0) return [...next, isHelp ? ["all", "a line of each"] : ["help", "what a command does"]];
  const command = commandOf(positionals, commands);
  if (command === undefined || isHelp) return next;
  const operands = positionals.slice(command.words.length);
  const offers = operandsAt(command, operands.length).map((operand) => valuesOf(operand, nodes));
  const words = offers.flatMap((offer) => (offer === FILES ? [] : offer)).filter(([text]) => !operands.includes(text));
  const found = [...next, ...words];
  return offers.includes(FILES) && !found.some(([text]) => text.startsWith(word)) ? FILES : found;
}

function nextWords(positionals: readonly string[], commands: readonly Usage[]): readonly Candidate[] {
  const at = positionals.length;
  const fitting = commands.filter(
    ({ words }) => words.length > at && positionals.every((word, place) => words[place] === word),
  );
  return fitting.map(({ words }) => {
    const same = fitting.filter((other) => other.words[at] === words[at]);
    const whole = same.find((other) => other.words.length === at + 1);
    return [words[at] ?? "", whole?.summary ?? same.map((other) => other.words[at + 1]).join(", ")];
  });
}

/** What the operand at this place may be: after the first of `ADDR…` also what follows them. */
function operandsAt({ operands }: Usage, at: number): readonly string[] {
  const all = operands.split(" ");
  const many = all.findIndex((operand) => operand.includes("…"));
  return (many !== -1 && at > many ? all.slice(many) : all.slice(at, at + 1)).map((operand) =>
    operand.replace(/[[\]…]/g, ""),
  );
}

/** By what the help calls the value. */
function valuesOf(value: string, nodes: readonly PinnedNode[]): Offer {
  if (/^(ADDR|PEER|OLD|NEW|CONTROLLER)$/.test(value)) {
    // A shell puts the word into the line as it is.
    const plain = nodes.filter(({ address }) => /^[\w.:[\]-]+$/.test(address));
    return plain.map(({ name, address }) => (name !== undefined && isName(name) ? [name, address] : [address]));
  }
  if (/FILE|FOLDER|PATH/.test(value)) return FILES;
  if (value === "SHELL") return [...scripts.keys()].map((shell) => [shell]);
  if (value === "UNIT") return [["k0scontroller"], ["k0sworker"]];
  return /^[a-z]+(\|[a-z]+)+$/.test(value) ? value.split("|").map((choice) => [choice]) : [];
}
