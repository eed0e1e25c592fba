import { nodeCrypto } from "../kit/builtin.ts";
import type { Random } from "../kit/ports.ts";

export const realRandom: Random = {
  bytes: (count) => new Uint8Array(nodeCrypto().randomBytes(count)),
  uuid: () => nodeCrypto().randomUUID(),
};
