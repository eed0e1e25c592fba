/** What texts name: commands, fields of the document, pages. Found in messages of the program and in pages. */
import { ALL_ROUTES } from "../../supervisor/server/routes/all.ts";
import { ENROLL_PATH } from "../../supervisor/server/routes/enroll.ts";
import { GREETING_PATH } from "../../supervisor/restore/greeting.ts";
import { globalFlags } from "../../cctl/cli/context.ts";
import { commands } from "../../cctl/command-table.ts";
import { explain, explainAll } from "../../config/explain.ts";

/** A string or template of a program; what a template puts in is one word. Good enough for formatted code. */
export function stringsOf(code: string): readonly string[] {
  const bare = code.replace(/\/\*[\s\S]*?\*\//g, "").replace(/(^|\s)\/\/ .*$/gm, "$1");
  const found = bare.match(/"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|`(?:[^`\\]|\\[\s\S])*`/g) ?? [];
  return found.map((text) =>
    text
      .slice(1, -1)
      .replace(/\$\{[^}]*\}?/g, "X")
      .replaceAll("\\n", "\n")
      .replaceAll("\\", ""),
  );
}

/** Spans and blocks of code: outside of them a page speaks about cctl, not to it. */
export const codeOf = (page: string): readonly string[] => {
  const blocks = [...page.matchAll(/^```.*\n([\s\S]*?)^```$/gm)].map(([, text]) => text ?? "");
  const rest = page.replace(/^```.*\n[\s\S]*?^```$/gm, "");
  return [...blocks, ...[...rest.matchAll(/`([^`]+)`/g)].map(([, text]) => text ?? "")];
};

/** The node's own code under the same names; their flags are theirs. */
const offline = ["validate", "render", "schema", "explain"];
/** Where a sentence is about cctl itself. */
const verbs = ["is", "holds", "of", "waits"];

/** Complaints about each `cctl …` of a text. */
export function wrongCommands(text: string): readonly string[] {
  return [...text.matchAll(/(?<![\w/.-])cctl((?: +[^\s`'"();,]+)+)/g)].flatMap(([whole, rest = ""]) => {
    const words = rest
      .trim()
      .split(/ +/)
      .map((word) => word.replace(/[.:]$/, ""));
    // Before a command there may be flags of all commands, with their values.
    while (words[0]?.startsWith("-") === true) {
      const flag = globalFlags.find(({ name, short }) => words[0] === `--${name}` || words[0] === `-${short ?? name}`);
      if (flag === undefined) return [`${whole}: no flag of every command`];
      words.splice(0, flag.value === undefined ? 1 : 2);
    }
    const [first] = words;
    if (first === undefined || [...offline, ...verbs, "help", "COMMAND", "X"].includes(first)) return [];
    const command = commands.find((each) => each.words.every((word, at) => words[at] === word));
    if (command === undefined) return [`${whole}: no command`];
    const known = [...globalFlags, ...command.flags].flatMap(({ name, short }) => [`--${name}`, `-${short ?? name}`]);
    const flags = words.filter((word) => word.startsWith("--")).map((word) => word.split("=")[0] ?? "");
    return flags.filter((flag) => !known.includes(flag)).map((flag) => `${whole}: no flag ${flag}`);
  });
}

/** The entry points of the program on the node, as its usage lists them; `ca` begins what a new CA signs. */
const entryPoints = [
  ...(await Bun.file(`${import.meta.dir}/../../main.ts`).text()).matchAll(/^ {2}"?([\w-]+)"?: async/gm),
]
  .map(([, name]) => name ?? "")
  .concat("version", "help", "ca", "COMMAND");

/** Complaints about each `corium …`; of a text in which that is code, not the name of the system. */
export const wrongPrograms = (code: string): readonly string[] =>
  [...code.matchAll(/^(?:\/usr\/bin\/)?corium +(\w[\w-]*)/gm)].flatMap(([whole, name = ""]) =>
    entryPoints.includes(name) ? [] : [`${whole}: no command`],
  );

const roots = explainAll().flatMap(({ pattern }) => (/^\w+$/.test(pattern) ? [pattern] : []));
const field = new RegExp(
  String.raw`(?<![\w./$@-])(?:${roots.join("|")})(?:\[[^\]\s]*\])?(?:\.[a-z]\w*(?:\[[^\]\s]*\])?)+(?![\w/(-])`,
  "g",
);

/** Files and hosts that begin like a field; secrets of volumes are called so among themselves. */
const other =
  /\.(?:ya?ml|json|ts|tar\.gz)$|\.example\.|kubernetes|k8s|k0sproject|^cluster\.local$|^luks\[X\]\.(?:key|recoveryKey)$/;

/** Fields by their path: `cluster.endpoint`. */
export const wrongFields = (text: string): readonly string[] =>
  (text.match(field) ?? [])
    .map((path) => path.replace(/X$/, ""))
    .filter((path) => !other.test(path) && "near" in explain(path));

const routes = [...ALL_ROUTES.map(({ path }) => path), ENROLL_PATH, GREETING_PATH].map((path) => path.split("/"));
/** `:id`, `{id}`, `ID` and what a template puts in. */
const isOpen = (part: string): boolean => /^(?::\w+|\{\w+\}|[A-Z]+)$/.test(part);

/** Paths of the API. */
export function wrongRoutes(text: string): readonly string[] {
  const named = text.match(/(?<![\w.])\/v1\/[\w/.:{}-]*[\w}](?![\w/])/g) ?? [];
  return named.filter((path) => {
    const parts = path.replace(/([a-z])X$/, "$1").split("/");
    return !routes.some(
      (route) =>
        route.length === parts.length &&
        route.every((part, at) => part === parts[at] || isOpen(part) || isOpen(parts[at] ?? "")),
    );
  });
}

/** From the root of the tree, as messages and comments name them. */
export const pagesIn = (text: string): readonly string[] => text.match(/(?<![\w/.-])docs\/[\w./-]+\.md/g) ?? [];
