/** Declares the flags that tell cctl which keys the operator has for `backup.recipients`. */
import type { FlagSpec, ParsedArguments } from "../../lib/core/arguments.ts";

export const KEY_ELSEWHERE_FLAG: FlagSpec = {
  name: "key-elsewhere",
  help: "Allow new backup.recipients whose private keys are not on this computer",
};

export interface RecipientOptions {
  /** The key file that stands in for the one in the store. */
  readonly keyFile?: string | undefined;
  readonly isKeyElsewhere?: boolean | undefined;
}

export const readRecipientFlags = ({ flags }: Pick<ParsedArguments, "flags">): RecipientOptions => ({
  keyFile: flags.get("key"),
  isKeyElsewhere: flags.has(KEY_ELSEWHERE_FLAG.name),
});
