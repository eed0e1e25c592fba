/** Finds the host name in the files of a NoCloud seed. */
import { z } from "zod";
import { isDnsLabel } from "../../config/values/names.ts";
import type { NoCloudSeed } from "../../config/sources/source.ts";
import { isMeantForCorium, unwrapUserData } from "../../config/sources/user-data.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { decodeLossily } from "../../lib/core/text.ts";
import { parseForeignYaml, parseForeignYamlFile } from "../../config/yaml/foreign-yaml.ts";

const namesSchema = z.object({ "local-hostname": z.string().optional(), hostname: z.string().optional() });

/** Returns the first label of the seed's host name, in lower case. */
export function parseSeedHostname({ metaData, userData }: NoCloudSeed): Result<string | undefined, string> {
  const meta = parseForeignYamlFile(metaData);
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
  const text = plain.ok ? decodeLossily(plain.value) : "";
  if (isMeantForCorium(text)) return undefined;
  const parsed = parseForeignYaml(text);
  return parsed.ok ? namesSchema.safeParse(parsed.value).data?.hostname : undefined;
}
