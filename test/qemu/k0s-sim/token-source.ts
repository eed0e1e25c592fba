/** Throws if more than one join token source is given: an argument, a file or the environment. */
import { existsSync, readFileSync } from "node:fs";
import type { ParsedPflags } from "./flags.ts";
import { resolveUnderSimRoot, SimError } from "./simulator.ts";

export function checkSingleTokenSource(parsed: ParsedPflags): void {
  const sources = [parsed.positional[0], parsed.text("token-file"), process.env["K0S_TOKEN"]];
  if (sources.filter((each) => each !== undefined && each !== "").length > 1)
    throw new SimError(
      "you can only pass one token source: either as a CLI argument, via '--token-file [path]', or via the K0S_TOKEN environment variable",
    );
}

/** Reads the join token. Only a node that still has to join may call this, because the file can be gone afterwards. */
export function readSimJoinToken(parsed: ParsedPflags): string | undefined {
  const inlineToken = parsed.positional[0] || process.env["K0S_TOKEN"];
  if (inlineToken !== undefined && inlineToken !== "") return inlineToken;
  const file = parsed.text("token-file");
  if (file === "") return undefined;
  const text = existsSync(resolveUnderSimRoot(file)) ? readFileSync(resolveUnderSimRoot(file), "utf8") : undefined;
  if (text !== undefined && text !== "") return text;
  throw new SimError(
    `token file "${file}" ${text === undefined ? "not found" : "is empty"}: obtain a new token via "k0s token create ..." and store it in the file or reinstall this node via "k0s install --force ..." or "k0sctl apply --force ..."`,
  );
}
