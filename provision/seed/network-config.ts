/** Parses cloud-init's network-config, versions 1 and 2, as far as it describes physical interfaces. */
import { z } from "zod";
import { getValueAtPath } from "../../config/path.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { SeedField } from "./field-reader.ts";
import { getsAddress, type SeedInterface, withLineNumber } from "./model.ts";
import { readNetworkVersion1 } from "./network-v1.ts";
import { readNetworkVersion2 } from "./network-v2.ts";
import { type LinesByCollection, parseForeignYamlFile } from "../../config/yaml/foreign-yaml.ts";

/**
 * Adds each setting that is skipped to `warnings`. It fails if no address is left after that, so
 * that the machine keeps the addresses that it has.
 */
export function parseNetworkConfig(
  bytes: Uint8Array,
  warnings: string[] = [],
): Result<readonly SeedInterface[], string> {
  const linesByCollection: LinesByCollection = new Map();
  const yaml = parseForeignYamlFile(bytes, { linesByCollection });
  if (!yaml.ok) return yaml;
  const value = getValueAtPath(yaml.value, ["network"]) ?? yaml.value;
  const isEmpty = z.strictObject({}).safeParse(value).success;
  if (isEmpty || getValueAtPath(value, ["config"]) === "disabled") return ok([]);
  const root = new SeedField(value, { warnings, linesByCollection });
  const { value: version, line } = root.at("version");
  if (version !== "1" && version !== "2") return err(withLineNumber(line, "version: expected version 1 or 2"));
  const { interfaces, isComplete } = version === "1" ? readNetworkVersion1(root) : readNetworkVersion2(root);
  root.reportUnreadKeys();
  // An interface may lack its address only because the key is misspelled.
  const isUnderstood = isComplete && (interfaces.length === 0 || warnings.length === 0);
  return isUnderstood || interfaces.some(getsAddress) ? ok(interfaces) : err(warnings.slice(0, 3).join("; "));
}
