/**
 * The Tab key. Each shell's script only hands the words to `cctl __complete` and shows what comes back, so that all three
 * complete alike, and know a node that was enrolled after the script was loaded. No node is asked.
 */
import { type FlagSpec, parseArguments } from "./arguments.ts";
import { commandOf, flagsFor } from "./command-line.ts";
import { COMPLETE, type Usage, type Values, globalFlags } from "./context.ts";
import { type PinnedNode, eachOnce, isName } from "../store/pins.ts";
import type { Store } from "../store/store.ts";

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

interface Known {
  readonly nodes: readonly PinnedNode[];
  readonly values: Values;
}

/** A shell puts the word into the line as it is. */
const isPlain = (word: string): boolean => /^[\w.:@[\]-]+$/.test(word);

/** The store that the line names so far. */
export function dirIn(typed: readonly string[]): string | undefined {
  const before = typed.slice(0, -1);
  const attached = before.find((word) => word.startsWith("--dir="))?.slice("--dir=".length);
  return before.includes("--dir") ? before[before.indexOf("--dir") + 1] : attached;
}

/** `typed` ends with the word under the cursor. A line for each candidate, with a note behind a tab. */
export async function complete(
  typed: readonly string[],
  commands: readonly Usage[],
  store: Store | undefined,
): Promise<string> {
  const [before, word] = [typed.slice(0, -1), typed.at(-1) ?? ""];
  const pins = await store?.nodes();
  const values = (await flagsFor(before, commands).meant?.values?.(store)) ?? {};
  const offer = offerFor(before, word, commands, { nodes: pins?.ok === true ? eachOnce(pins.value) : [], values });
  if (offer === FILES) return `${FILES}\n`;
  return [...new Map(offer.map(([text, note]) => [text, note]))]
    .filter(([text]) => text.startsWith(word))
    .map(([text, note]) => `${text}${note === undefined ? "" : `\t${note}`}\n`)
    .join("");
}

function offerFor(before: readonly string[], word: string, commands: readonly Usage[], known: Known): Offer {
  const { meant, specs } = flagsFor(before, commands);
  const flagOf = (text = ""): FlagSpec | undefined =>
    specs.find(({ name, short }) => text === `--${name}` || (short !== undefined && text === `-${short}`));
  const waiting = flagOf(before.at(-1))?.value;
  if (waiting !== undefined) return valuesOf(waiting, known);
  if (word.startsWith("--") && word.includes("=")) {
    const [flag] = word.split("=");
    const values = valuesOf(flagOf(flag)?.value ?? "", known);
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
  const offers = operandsAt(command, operands.length).map((operand) => valuesOf(operand, known));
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
function valuesOf(value: string, { nodes, values }: Known): Offer {
  const own = values[value];
  if (own !== undefined) return own.filter(isPlain).map((word) => [word]);
  if (/^(ADDR|PEER|OLD|NEW|CONTROLLER)$/.test(value)) {
    const plain = nodes.filter(({ address }) => isPlain(address));
    return plain.map(({ name, address }) => (name !== undefined && isName(name) ? [name, address] : [address]));
  }
  if (/FILE|FOLDER/.test(value)) return FILES;
  return /^[a-z]+(\|[a-z]+)+$/.test(value) ? value.split("|").map((choice) => [choice]) : [];
}
