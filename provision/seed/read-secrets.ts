/** Secrets in a folder beside a seed's document, read by programs like all of a medium. */
import {
  BESIDE_DOCUMENT,
  isSecretName,
  MAX_SECRET_BYTES,
  MAX_SECRETS,
  secretProblem,
} from "../../config/secret-files.ts";
import type { ExecResult } from "../../lib/core/ports.ts";
import { Secret } from "../../lib/core/secret.ts";
import { type ListedFile, LISTING_FORMAT, parseListing } from "./select.ts";

export interface MediumSecrets {
  readonly secrets: ReadonlyMap<string, Secret>;
  /** Files that are none, by name, with the reason. */
  readonly notes: readonly string[];
  /** The program that failed. */
  readonly failed?: ExecResult;
}

type Run = (argv: readonly string[]) => Promise<ExecResult>;

const NONE: MediumSecrets = { secrets: new Map(), notes: [] };

/** `top`: what lies beside the document. FAT and ISO 9660 may have written the folder's name in capitals. */
export async function readMediumSecrets(run: Run, folder: string, top: readonly ListedFile[]): Promise<MediumSecrets> {
  const own = top.find(({ type, name }) => type === "d" && name.toLowerCase() === BESIDE_DOCUMENT);
  if (own === undefined) return NONE;
  const inside = `${folder}/${own.name}`;
  const listed = await run(["find", inside, "-mindepth", "1", "-maxdepth", "1", "-printf", LISTING_FORMAT]);
  if (listed.exitCode !== 0) return { ...NONE, failed: listed };
  const secrets = new Map<string, Secret>();
  const notes: string[] = [];
  for (const file of parseListing(listed.stdout)) {
    // What systems leave on every stick: .DS_Store, ._vrrp.
    if (file.name.startsWith(".")) continue;
    const why = secrets.size >= MAX_SECRETS ? `there are more than ${MAX_SECRETS}` : notTaken(file);
    if (why !== undefined) {
      notes.push(`${BESIDE_DOCUMENT}/${file.name} is not taken: ${why}`);
      continue;
    }
    const read = await run(["base64", "--wrap=0", `${inside}/${file.name}`]);
    if (read.exitCode !== 0) return { ...NONE, failed: read };
    const text = Buffer.from(read.stdout, "base64").toString();
    const problem = secretProblem(file.name, text);
    if (problem === undefined) secrets.set(file.name, new Secret(file.name, text));
    else notes.push(`${BESIDE_DOCUMENT}/${file.name} is not taken: ${problem.message}`);
  }
  return { secrets, notes };
}

function notTaken({ type, name, sizeBytes }: ListedFile): string | undefined {
  if (type !== "f") return "it is not a plain file";
  if (!isSecretName(name)) return "a document can't name it so";
  return sizeBytes > MAX_SECRET_BYTES ? `it is larger than ${MAX_SECRET_BYTES / 1024} KiB` : undefined;
}
