import { parse } from "yaml";

const MAX_KEPT_CONFIGS = 100;
const parsedConfigs = new Map<string, unknown>();

/** Parses a k0s.yaml in YAML 1.1, as k0s does. A power loss sweep passes the same few texts thousands of times. */
export function parseK0sConfig(text: string): unknown {
  if (parsedConfigs.size > MAX_KEPT_CONFIGS) parsedConfigs.clear();
  return parsedConfigs.getOrInsertComputed(text, () => parse(text, { version: "1.1" }));
}
