/** What of a document must not be shown, and the files that it names for its secrets. The document may be wrong. Pure. */
import { ANY_TIME, parseDocument } from "../../config/load.ts";
import { readManifest } from "../../config/manifest.ts";
import { getAt } from "../../config/path.ts";
import { redactPlain } from "../../config/redact.ts";
import { secretsIn } from "../../k0s/secret-like.ts";

export interface DocumentSecrets {
  /** Its secret fields, the data of its Secrets, and add-on values and patches whose key says that they are one. */
  readonly secrets: readonly string[];
  /** The other texts of add-on values and patches: any of them may be one. */
  readonly doubtful: readonly string[];
  readonly files: readonly string[];
}

/** Shorter values are words like `true`, `admin` or `Always`, which a log is full of. */
const SHORTEST_NAMED = 6;
const SHORTEST_DOUBTFUL = 8;

export const rawDocument = (text: string): unknown => parseDocument(text, { nowMs: ANY_TIME }).raw;

export function documentSecrets(text: string): DocumentSecrets {
  const raw = rawDocument(text);
  const fields: unknown[] = [];
  const free: unknown[] = [];
  const without = redactPlain(raw, { mark: (_, value) => void fields.push(value) });
  redactPlain(without, { isForReaders: true, mark: (_, value) => void free.push(value) });
  const values = free.filter((value) => typeof value !== "string");
  const data = [...values, ...free.filter((value) => typeof value === "string").flatMap(objectsOf)];
  const sources = sourcesIn(raw);
  const named = [...textsIn(data), ...data.flatMap(dataOfSecret)];
  return {
    secrets: [
      ...textsIn(fields, true),
      ...named.filter(({ length }) => length >= SHORTEST_NAMED),
      ...textsAt(sources, "url").flatMap(secretsOfUrl),
    ],
    doubtful: textsIn(values, true).filter(({ length }) => length >= SHORTEST_DOUBTFUL),
    files: [...textsAt(sources, "file"), ...textsAt(sources, "authFile")],
  };
}

const textsIn = (data: unknown, isAll = false): readonly string[] =>
  [...secretsIn("", data, isAll).values()].map((secret) => secret.reveal());

const textsAt = (objects: readonly unknown[], key: string): readonly string[] =>
  objects.map((object) => getAt(object, [key])).filter((value) => typeof value === "string");

/** A file that is no YAML is taken for a secret as a whole, and so line by line. */
function objectsOf(content: string): readonly unknown[] {
  const manifest = readManifest(content);
  return manifest.kind === "objects" ? manifest.objects : [{ secret: content }];
}

function dataOfSecret(object: unknown): readonly string[] {
  if (typeof object !== "object" || object === null) return [];
  // A List, or the objects that a chart takes among its values.
  if (getAt(object, ["kind"]) !== "Secret") return Object.values(object).flatMap(dataOfSecret);
  const encoded = textsIn(getAt(object, ["data"]), true);
  const decoded = encoded.map((text) => Buffer.from(text, "base64").toString());
  return [...encoded, ...decoded, ...textsIn(getAt(object, ["stringData"]), true)];
}

/** Each `KEYFrom`. The operator CA is public. */
function sourcesIn(value: unknown): readonly unknown[] {
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([key, inner]: [string, unknown]) => {
    if (key === "operatorCAFrom") return [{ authFile: getAt(inner, ["authFile"]), url: getAt(inner, ["url"]) }];
    if (key === "values" || key === "patch") return [];
    return key.endsWith("From") ? [inner] : sourcesIn(inner);
  });
}

/** Its password and the values of its query. */
export function secretsOfUrl(text: string): readonly string[] {
  const url = URL.parse(text);
  if (url === null) return [];
  const password = new URLSearchParams(`=${url.password.replaceAll("+", "%2B")}`).get("") ?? "";
  return [password, ...[...url.searchParams.values()].filter(({ length }) => length >= SHORTEST_DOUBTFUL)];
}
