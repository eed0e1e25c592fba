/**
 * Extracts the document from user-data that is wrapped for cloud-init. By default, Terraform writes a MIME multipart
 * message, compresses it with gzip and encodes that as base64. Only the document inside is sent to a node or stored.
 */
import { loadNodeZlib } from "../../lib/core/builtin.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { decodeLossily, decodeUserText } from "../../lib/core/text.ts";
import { MAX_DOCUMENT_BYTES } from "../yaml/compose.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { userDataMessages } from "../messages/user-data.ts";
import { isMultipart, type MimeEntity, parseMimeEntity, splitMimeParts } from "./mime.ts";
import { documentSchema } from "../schema/root.ts";
import type { DocumentProblem } from "../yaml/yaml.ts";

const MAX_LAYERS = 8;
/** Parts of other types, such as scripts and Jinja templates, are skipped. */
const DOCUMENT_PART_TYPE = /^(?:text|application)\/(?:x-)?(?:cloud-config|plain|not-multipart|yaml|gzip|octet-stream)$/;

type Unwrapped = Result<Uint8Array, ValidationProblem>;

/** The bytes that gzip may still produce. All layers and parts of a file share this limit. */
interface Budget {
  bytes: number;
}

/** Returns the same array if it is not wrapped, or if it is so large that the parser will refuse it. */
export const unwrapUserData = (bytes: Uint8Array): Unwrapped =>
  bytes.length > MAX_DOCUMENT_BYTES ? ok(bytes) : unwrap(bytes, 0, { bytes: MAX_DOCUMENT_BYTES });

/** Explains text that could not be parsed, if that is because it is still wrapped. The API takes only plain documents. */
export function explainWrappedText(text: string): readonly DocumentProblem[] | undefined {
  const bytes = Buffer.from(text);
  const plain = unwrapUserData(bytes);
  return plain.ok && plain.value === bytes ? undefined : [{ ...userDataMessages.stillWrapped(), path: [] }];
}

function unwrap(bytes: Uint8Array, depth: number, budget: Budget): Unwrapped {
  if (depth > MAX_LAYERS) return err(userDataMessages.tooDeep(MAX_LAYERS));
  if (isGzip(bytes)) {
    const expanded = gunzip(bytes, budget);
    return expanded.ok ? unwrap(expanded.value, depth + 1, budget) : expanded;
  }
  const decoded = decodeBase64(bytes);
  if (decoded !== undefined) return unwrap(decoded, depth + 1, budget);
  const entity = parseMimeEntity(toMimeText(bytes));
  return isMultipart(entity) ? selectDocumentPart(entity, depth + 1, budget) : ok(bytes);
}

/** Undoes what an editor, PowerShell or a template may add: UTF-16, a byte order mark and leading blank lines. */
function toMimeText(bytes: Uint8Array): string {
  const text = decodeUserText(bytes);
  // A message with a binary part is not text, and must keep its bytes.
  const utf8 = text.ok ? Buffer.from(text.value) : Buffer.from(bytes);
  return utf8.toString("latin1").replace(/^(?:\xef\xbb\xbf)?\s*/, "");
}

const isGzip = (bytes: Uint8Array): boolean => bytes[0] === 0x1f && bytes[1] === 0x8b;

function gunzip(bytes: Uint8Array, budget: Budget): Unwrapped {
  try {
    const expanded = loadNodeZlib().gunzipSync(bytes, { maxOutputLength: MAX_DOCUMENT_BYTES });
    budget.bytes -= expanded.length;
    return budget.bytes < 0 ? err(userDataMessages.tooLarge()) : ok(expanded);
  } catch (error) {
    return err(error instanceof RangeError ? userDataMessages.tooLarge() : userDataMessages.damaged("gzip"));
  }
}

/** Any word is valid base64, so the result counts only if it is gzip data or text. */
function decodeBase64(bytes: Uint8Array): Uint8Array | undefined {
  const text = decodeLossily(bytes).trim();
  if (text.length < 16 || /[^A-Za-z0-9+/=\r\n]/.test(text)) return undefined;
  const decoded = Buffer.from(text, "base64");
  return isGzip(decoded) || decodeUserText(decoded).ok ? decoded : undefined;
}

function selectDocumentPart(message: MimeEntity, depth: number, budget: Budget): Unwrapped {
  if (depth > MAX_LAYERS) return err(userDataMessages.tooDeep(MAX_LAYERS));
  const parts = splitMimeParts(message);
  if (parts === undefined) return err(userDataMessages.damaged("MIME multipart"));
  const documents: Uint8Array[] = [];
  for (const part of parts.filter((each) => isMultipart(each) || DOCUMENT_PART_TYPE.test(each.type))) {
    const content = isMultipart(part)
      ? selectDocumentPart(part, depth + 1, budget)
      : unwrap(Buffer.from(part.body, "latin1"), depth, budget);
    if (!content.ok && content.error.code !== "no-configuration") return content;
    if (content.ok && isMeantForCorium(decodeLossily(content.value))) documents.push(content.value);
  }
  if (documents.length > 1) return err(userDataMessages.severalDocuments(documents.length));
  return documents[0] === undefined ? err(userDataMessages.noDocument()) : ok(documents[0]);
}

/**
 * Recognizes a document by its top-level keys, even if it is not valid YAML. Terraform's yamlencode quotes the keys, and
 * its jsonencode writes them all on one line.
 */
export function isMeantForCorium(text: string): boolean {
  if (text.startsWith("#!")) return false;
  const [, indentation = "", first] = /^( *)([^\s#-])/m.exec(text) ?? [];
  if (first === "{" && /[{,]\s*["']?(?:corium|role)["']?\s*:/.test(text)) return true;
  // cloud-init has keys such as `ssh` and `wireguard` too.
  const keys = ["corium", ...(text.startsWith("#cloud-config") ? ["role"] : Object.keys(documentSchema.shape))];
  return [...text.matchAll(/^( *)["']?(\w+)["']? *:/gm)].some(
    ([, spaces = "", key = ""]) => spaces.length <= indentation.length && keys.includes(key),
  );
}
