/** The location of a value in the document, as keys and indexes. It is printed as `wireguard[0].peers[1].endpoint`. */
export type DocumentFieldPath = readonly (string | number)[];

/**
 * Formats a path for messages. Keys that contain a dot, slash or other path syntax are quoted, as in
 * `node.labels["example.com/x"]`.
 */
export function formatDocumentPath(path: DocumentFieldPath): string {
  let text = "";
  for (const part of path) {
    if (typeof part === "number") text += `[${part}]`;
    else if (!/^[^\s./[\]"]+$/.test(part)) text += `[${JSON.stringify(truncateYamlKey(part))}]`;
    else text += text === "" ? truncateYamlKey(part) : `.${truncateYamlKey(part)}`;
  }
  return text;
}

/**
 * Returns a lookup key that no other path has. A formatted path serves unless it has a truncated key, which two keys
 * can share. The result may contain a secret, so it must not be shown.
 */
export const toUniquePathKey = (path: DocumentFieldPath): string =>
  path.some((part) => typeof part === "string" && truncateYamlKey(part) !== part)
    ? `\n${JSON.stringify(path)}`
    : formatDocumentPath(path);

/**
 * Truncates a key that contains a space or is implausibly long. Such a key may contain a secret that lost its colon or
 * quotes, as in `{authPass hunter2}`.
 */
export function truncateYamlKey(key: string): string {
  const blank = key.search(/\s/);
  if (blank >= 0) return `${key.slice(0, Math.min(blank, 40))}…`;
  return key.length <= 80 ? key : `${key.slice(0, 4)}…(${key.length} characters)`;
}

export function getValueAtPath(value: unknown, path: DocumentFieldPath): unknown {
  let at = value;
  for (const part of path) {
    if (typeof at !== "object" || at === null) return undefined;
    at = Object.hasOwn(at, part) ? (at as Record<string | number, unknown>)[part] : undefined;
  }
  return at;
}

/**
 * Returns true if the field's name suggests a secret, whose value must never be shown. `publicKey` and a taint's `key`
 * are not secrets.
 */
export function isSecretFieldPath(path: DocumentFieldPath): boolean {
  const name = path.findLast((part) => typeof part === "string") ?? "";
  if (name === "publicKey") return false;
  return /token$|pass$|[a-z]Key$|passphrase$|password$|^operatorCA$/i.test(String(name)) && name !== "generateKey";
}
