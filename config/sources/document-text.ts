import type { Finding } from "../../lib/core/finding.ts";
import { err, type Result } from "../../lib/core/result.ts";
import { decodeLossily, decodeUserText } from "../../lib/core/text.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { yamlErrorMessages } from "../messages/decode.ts";
import { explainEncryptedFile } from "../secrets/unfilled-secret.ts";
import { MAX_DOCUMENT_BYTES } from "../yaml/compose.ts";
import { unwrapUserData } from "./user-data.ts";

/** Returns the text of the document or cluster file that a command was given. `file` is its name in findings. */
export function decodeDocumentFile(bytes: Uint8Array, file: string): Result<string, readonly Finding[]> {
  const toFinding = (problem: ValidationProblem): Finding => ({ severity: "error", path: "", ...problem, file });
  if (bytes.length > MAX_DOCUMENT_BYTES) return err([toFinding(yamlErrorMessages.tooLarge())]);
  const plain = unwrapUserData(bytes);
  if (!plain.ok) return err([toFinding(plain.error)]);
  const text = decodeUserText(plain.value);
  if (text.ok) return text;
  const { line, column } = text.error;
  const finding = { ...toFinding(yamlErrorMessages.notUtf8()), line, column };
  return err(explainEncryptedFile([finding], decodeLossily(plain.value)));
}
