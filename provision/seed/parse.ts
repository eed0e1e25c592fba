/** Parses the YAML files of a NoCloud seed, and finds the host name in them. */
import { LineCounter, parseDocument } from "yaml";
import { z } from "zod";
import { isDnsLabel } from "../../config/names.ts";
import type { NoCloudSeed } from "../../config/source.ts";
import { isMeantForCorium, unwrapUserData } from "../../config/user-data.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { decodeUserText } from "../../lib/core/text.ts";

/** Every scalar stays a string, so that a name such as 0123 keeps its spelling. An empty file is an empty map. */
export function parseSeedYaml(bytes: Uint8Array): Result<unknown, string> {
  const lineCounter = new LineCounter();
  try {
    const options = { schema: "failsafe", merge: true, uniqueKeys: false, logLevel: "error", lineCounter } as const;
    const document = parseDocument(decodeUserText(bytes), options);
    const [error] = document.errors;
    // The library's message quotes the text, which may hold a password.
    if (error !== undefined) return err(`invalid YAML on line ${lineCounter.linePos(error.pos[0]).line}`);
    return ok(document.toJS() || {});
  } catch {
    return err("the YAML is nested too deeply, or has unknown or too many aliases");
  }
}

const namesSchema = z.object({ "local-hostname": z.string().optional(), hostname: z.string().optional() });

/** Returns the first label of the seed's host name, in lower case. */
export function parseSeedHostname({ metaData, userData }: NoCloudSeed): Result<string | undefined, string> {
  const meta = parseSeedYaml(metaData ?? new Uint8Array());
  if (!meta.ok) return err(`meta-data: ${meta.error}`);
  const names = namesSchema.safeParse(meta.value).data;
  if (names === undefined) return err("meta-data: expected a line such as 'local-hostname: node1'");
  const name = findUserDataHostname(userData) || names["local-hostname"] || names.hostname;
  if (!name) return ok(undefined);
  const [label = ""] = name.toLowerCase().split(".");
  return isDnsLabel(label) ? ok(label) : err("expected up to 63 letters, digits and hyphens");
}

/** Proxmox writes the name only to the user-data that it generates. Beside a document, that key is ignored with a warning. */
function findUserDataHostname(userData: Uint8Array = new Uint8Array()): string | undefined {
  const plain = unwrapUserData(userData);
  if (!plain.ok || isMeantForCorium(decodeUserText(plain.value))) return undefined;
  const parsed = parseSeedYaml(plain.value);
  return parsed.ok ? namesSchema.safeParse(parsed.value).data?.hostname : undefined;
}
