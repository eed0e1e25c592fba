/** Finds the commands, document fields and pages that the program's messages and the docs mention. */
import { UNLOCK_PATH } from "../../api/encryption.ts";
import { AUTHENTICATED_ROUTES } from "../../supervisor/server/routes/all.ts";
import { ENROLL_URL_PATH } from "../../supervisor/server/routes/enroll.ts";
import { RESTORE_PEER_CHECK_ROUTE } from "../../supervisor/restore/peer-message.ts";
import { globalFlagSpecs } from "../../cctl/cli/context.ts";
import { cctlCommands } from "../../cctl/command-table.ts";
import { explainField, explainAllFields } from "../../config/explain.ts";

/**
 * Extracts the string and template literals from source code, replacing each template expression with one word. This is
 * accurate enough for formatted code.
 */
export function extractStringLiterals(code: string): readonly string[] {
  const bare = code.replace(/(?<=^|\s)\/\*[\s\S]*?\*\//g, "").replace(/(^|\s)\/\/ .*$/gm, "$1");
  const found = bare.match(/"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|`(?:[^`\\]|\\[\s\S])*`/g) ?? [];
  return found.map((text) =>
    text
      .slice(1, -1)
      .replace(/\$\{[^}]*\}?/g, "X")
      .replaceAll("\\n", "\n")
      .replaceAll("\\", ""),
  );
}

/** Extracts the code spans and blocks from a page. Outside them, "cctl" is prose rather than a command. */
export const extractMarkdownCode = (page: string): readonly string[] => {
  const blocks = [...page.matchAll(/^ *```.*\n([\s\S]*?)^ *```$/gm)].map(([, text]) => text ?? "");
  const rest = page.replace(/^ *```.*\n[\s\S]*?^ *```$/gm, "");
  return [...blocks, ...[...rest.matchAll(/`([^`]+)`/g)].map(([, text]) => text ?? "")];
};

/** These commands reuse the node program's code under the same names, and define their own flags. */
const offline = ["validate", "render", "schema", "explain"];
/** These words after "cctl" indicate a sentence about cctl rather than a command. */
const verbs = ["is", "holds", "of", "waits"];

/** Reports each `cctl …` in the text that has an unknown command or flag. */
export function findUnknownCctlCommands(text: string): readonly string[] {
  return [...text.matchAll(/(?<![\w/.-])cctl((?: +[^\s`'"();,]+)+)/g)].flatMap(([whole, rest = ""]) => {
    const words = rest
      .trim()
      .split(/ +/)
      .map((word) => word.replace(/[.:]$/, ""));
    // Skip any global flags and their values before the command.
    while (words[0]?.startsWith("-") === true) {
      const flag = globalFlagSpecs.find(
        ({ name, short }) => words[0] === `--${name}` || words[0] === `-${short ?? name}`,
      );
      if (flag === undefined) return [`${whole}: no flag of every command`];
      words.splice(0, flag.value === undefined ? 1 : 2);
    }
    const [first] = words;
    if (first === undefined || [...offline, ...verbs, "help", "COMMAND", "X"].includes(first)) return [];
    const command = cctlCommands.find((each) => each.words.every((word, at) => words[at] === word));
    if (command === undefined) return [`${whole}: no command`];
    const known = [...globalFlagSpecs, ...command.flags].flatMap(({ name, short }) => [
      `--${name}`,
      `-${short ?? name}`,
    ]);
    const flags = words.filter((word) => word.startsWith("--")).map((word) => word.split("=")[0] ?? "");
    return flags.filter((flag) => !known.includes(flag)).map((flag) => `${whole}: no flag ${flag}`);
  });
}

/**
 * The entry points of the node's program, as its usage lists them. `ca` and `unlock` are allowed because the texts that a new
 * CA and a node's key sign start with them.
 */
const entryPoints = [
  ...(await Bun.file(`${import.meta.dir}/../../main.ts`).text()).matchAll(/^ {2}"?([\w-]+)"?: async/gm),
]
  .map(([, name]) => name ?? "")
  .concat("version", "help", "ca", "unlock", "COMMAND");

/** Reports each unknown `corium …` command. Pass only code, where the word is not the product name. */
export const findUnknownCoriumCommands = (code: string): readonly string[] =>
  [...code.matchAll(/^(?:\/usr\/bin\/)?corium +(\w[\w-]*)/gm)].flatMap(([whole, name = ""]) =>
    entryPoints.includes(name) ? [] : [`${whole}: no command`],
  );

const roots = explainAllFields().flatMap(({ pattern }) => (/^\w+$/.test(pattern) ? [pattern] : []));
const field = new RegExp(
  String.raw`(?<![\w./$@-])(?:${roots.join("|")})(?:\[[^\]\s]*\])?(?:\.[a-z]\w*(?:\[[^\]\s]*\])?)+(?![\w/(-])`,
  "g",
);

/** Matches file names and hostnames that look like fields, a NUT variable, and the internal names of volume secrets. */
const notAField =
  /\.(?:ya?ml|json|ts|tar\.gz)$|\.example\.|kubernetes|k8s|k0sproject|^cluster\.local$|^ups\.status$|^luks\[X\]\.(?:key|recoveryKey)$/;

const withoutBrackets = (path: string): string => path.replaceAll(/\[[^\]]*\]/g, "");
/** Most mentions are found here. `explainField` knows more forms, but documents every field on each call. */
const documentFields = new Set(explainAllFields().map(({ pattern }) => withoutBrackets(pattern)));

/** Reports the field paths in the text, such as `cluster.endpoint`, that the schema does not have. */
export const findUnknownDocumentFields = (text: string): readonly string[] =>
  (text.match(field) ?? [])
    .map((path) => path.replace(/X$/, ""))
    .filter(
      (path) => !notAField.test(path) && !documentFields.has(withoutBrackets(path)) && "near" in explainField(path),
    );

const routes = [
  ...AUTHENTICATED_ROUTES.map(({ path }) => path),
  ENROLL_URL_PATH,
  UNLOCK_PATH,
  RESTORE_PEER_CHECK_ROUTE,
].map((path) => path.split("/"));
/** Matches a path parameter: `:id`, `{id}`, `ID` or a template expression. */
const isPathParameter = (part: string): boolean => /^(?::\w+|\{\w+\}|[A-Z]+)$/.test(part);

/** Reports the API paths in the text that match no route. */
export function findUnknownApiRoutes(text: string): readonly string[] {
  const named = text.match(/(?<![\w.])\/v1\/[\w/.:{}-]*[\w}](?![\w/])/g) ?? [];
  return named.filter((path) => {
    const parts = path.replace(/([a-z])X$/, "$1").split("/");
    return !routes.some(
      (route) =>
        route.length === parts.length &&
        route.every((part, at) => part === parts[at] || isPathParameter(part) || isPathParameter(parts[at] ?? "")),
    );
  });
}

/** Finds the docs pages that a text mentions by their path from the repository root, as messages and comments do. */
export const findDocPageMentions = (text: string): readonly string[] =>
  text.match(/(?<![\w/.-])docs\/[\w./-]+\.md/g) ?? [];
