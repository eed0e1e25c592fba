import { type ServerRequest, selfSigned } from "../../lib/pki/issue.ts";
import type { KeyPair } from "../../lib/pki/model.ts";

/** Called by its host name alone and valid from a day before, as the nodes of the first release are. */
export const mintServer = (input: ServerRequest): Promise<KeyPair> =>
  selfSigned(input, { name: input.hostname, also: [], notBeforeMs: input.nowMs - 86_400_000 });
