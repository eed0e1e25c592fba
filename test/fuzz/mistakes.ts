/**
 * Introduces human mistakes into a valid document: wrong types, boundary values, misspelt or duplicate fields, and
 * misplaced secrets.
 */
import { stringify } from "yaml";
import type { PlainMap } from "./generator.ts";
import { generateValidDocument, type GeneratedDocument } from "./grammar.ts";
import { pickRandom, type DrawRandomInt } from "./secrets.ts";

export interface FuzzDocument {
  readonly text: string;
  /** No output derived from the document may contain any of these secrets, or even six characters of one. */
  readonly secrets: readonly string[];
}

const ODD: readonly unknown[] = [
  null, true, false, 0, -1, 1, 2, 255, 256, 65535, 65536, 1e21, 1e300, 2 ** 53, 0.5, "", " ", "yes", "no", "012", "0o17", "1:30",
  "1.10", "0x7f", "*", "~", "%i", "$(id)", "../..", "/", "//", "/dev/sda", "/dev/sda1", "/dev/md/x", "/var/lib", "10.244.0.0/16", "::/0",
  "010.9.0.7", "fe80::1%eth0", "256.1.1.1", "a".repeat(64), "key".padEnd(300), "\u001b[2J\u0007", "\u202eabc", "é", "😀", "\ud800", "a\nb: c\n", "- a",
  "constructor", "__proto__", "toString", "https://user:pass@x/", "http://x", "-----BEGIN PRIVATE KEY-----", "0 3 * * *", "*:*:*/5", "@reboot",
  "2027-1-1 24:00", "Mon..", [], {}, [null], [[]], [{}], { a: 1 }, { url: "https://x" }, { file: "/x", url: "https://x" }, ["a", "a"],
]; // prettier-ignore
const odd = (draw: DrawRandomInt): unknown => structuredClone(pickRandom(draw, ODD));
const KEYS = ["__proto__", "constructor", "toString", "<<", "frobnicate", "a b", "é", "", "x".repeat(90), "1", "null", "role", "name", "\u001b[2J"]; // prettier-ignore

/** The maps whose keys are defined by the schema and not by the user. */
const SECRET_MAPS = ["join", "ha", "luks", "wireguard", "peers", "api"];
const SECRET_FIELDS = ["token", "authPass", "passphrase", "privateKey", "presharedKey"];
const FREE = ["labels", "values", "patch", "options", "filesystemOptions", "datasets"];

interface ValueSlot {
  readonly parent: PlainMap | unknown[];
  readonly key: string | number;
  /** The nearest enclosing field name. */
  readonly field: string;
}

/** Lists every value with the map or list that contains it. A free-form map counts as a single value. */
function listSlots(value: unknown, field: string): ValueSlot[] {
  if (typeof value !== "object" || value === null || FREE.includes(field)) return [];
  if (Array.isArray(value))
    return value.flatMap((item, key) => [{ parent: value, key, field }, ...listSlots(item, field)]);
  return Object.entries(value).flatMap(([key, item]) => [
    { parent: value as PlainMap, key, field },
    ...listSlots(item, key),
  ]);
}

const at = ({ parent, key }: ValueSlot): unknown => (parent as PlainMap)[key];
const put = ({ parent, key }: Pick<ValueSlot, "parent" | "key">, value: unknown): void =>
  void Object.defineProperty(parent, key, { value, enumerable: true, writable: true, configurable: true });

function misspell(draw: DrawRandomInt, word: string): string {
  const index = draw(Math.max(0, word.length - 1));
  const [before, after] = [word.slice(0, index), word.slice(index)];
  return pickRandom(draw, [before + after.slice(1), `${before}e${after}`, word.toUpperCase(), `${word}s`]);
}

function addMistake(draw: DrawRandomInt, { tree, secrets }: GeneratedDocument): void {
  const places = listSlots(tree, "");
  if (places.length === 0) return;
  const place = pickRandom(draw, places);
  const { parent, key } = place;
  const kind = draw(9);
  if (kind <= 2) put(place, odd(draw));
  else if (kind === 3 && Array.isArray(parent)) parent.splice(Number(key), 1);
  else if (kind === 3) Reflect.deleteProperty(parent, key);
  else if (kind === 4 && !Array.isArray(parent)) put({ parent, key: pickRandom(draw, KEYS) }, odd(draw));
  else if (kind === 5 && !Array.isArray(parent)) put({ parent, key: misspell(draw, String(key)) }, at(place));
  else if (kind === 6 && Array.isArray(parent)) parent.push(structuredClone(at(place)));
  else if (kind === 7) put(place, [at(place)]);
  else if (secrets.length > 0) misplaceSecret(draw, places, pickRandom(draw, secrets));
}

/** Misplaces a secret: as a key, in a list or map, under a misspelt name, or in a neighboring field. */
function misplaceSecret(draw: DrawRandomInt, places: readonly ValueSlot[], secret: string): void {
  const inMaps = places.filter(({ parent, field }) => SECRET_MAPS.includes(field) && !Array.isArray(parent));
  if (inMaps.length === 0) return;
  const { parent } = pickRandom(draw, inMaps);
  const owner = pickRandom(draw, SECRET_FIELDS);
  const value = pickRandom(draw, [null, true, "x", { a: 1 }]);
  pickRandom<() => void>(draw, [
    () => put({ parent, key: secret }, value),
    () => put({ parent, key: `${owner} ${secret}` }, null),
    () => put({ parent, key: misspell(draw, owner) }, secret),
    () => put({ parent, key: owner }, [secret]),
    () => put({ parent, key: owner }, { [secret]: value }),
    () => put({ parent, key: `${owner}From` }, secret),
    () => put({ parent, key: `${owner}From` }, { [secret]: value }),
    () => put({ parent, key: pickRandom(draw, ["generateKey", "unlock"]) }, secret),
  ])();
}

/** Embeds the document in a cloud-config, as a cloud-init user would. */
const embed = (tree: PlainMap): PlainMap => ({
  hostname: "shop-7",
  users: [{ name: "ops" }],
  runcmd: [["id"]],
  corium: tree,
});

function write(draw: DrawRandomInt, tree: PlainMap): string {
  const indent = draw(3);
  if (draw(1) === 1) return JSON.stringify(tree, null, indent);
  const defaultStringType = pickRandom(draw, [
    "PLAIN",
    "QUOTE_SINGLE",
    "QUOTE_DOUBLE",
    "BLOCK_LITERAL",
    "BLOCK_FOLDED",
  ] as const);
  return stringify(tree, {
    defaultStringType,
    defaultKeyType: "PLAIN",
    lineWidth: pickRandom(draw, [0, 20, 80]),
    collectionStyle: pickRandom(draw, ["any", "block", "flow"] as const),
    aliasDuplicateObjects: draw(1) === 1,
  });
}

/**
 * Generates a document that is valid in two of five cases and otherwise has one to four mistakes. It may be standalone
 * or a cloud-config, in various YAML styles.
 */
export function generateDocumentWithMistakes(draw: DrawRandomInt): FuzzDocument {
  const { tree, secrets } = generateValidDocument(draw);
  const generated = { tree: Object.fromEntries(Object.entries(tree)), secrets };
  const mistakeCount = pickRandom(draw, [0, 0, 1, 2, 4]);
  for (let mistake = 0; mistake < mistakeCount; mistake++) addMistake(draw, generated);
  const isEmbedded = draw(3) === 0;
  const body = write(draw, isEmbedded ? embed(generated.tree) : generated.tree);
  const text = isEmbedded ? `#cloud-config\n${body}` : body;
  const ending = pickRandom<(line: string) => string>(draw, [
    (line) => line,
    (line) => line,
    (line) => line.replaceAll("\n", "\r\n"),
    (line) => `\ufeff${line}`,
    (line) => `# a comment\n---\n${line}\n...\n`,
  ]);
  return { text: ending(text), secrets };
}
