import { loadNodeCrypto } from "../core/builtin.ts";
import type { Random } from "../core/ports.ts";

export const realRandom: Random = {
  bytes: (count) => new Uint8Array(loadNodeCrypto().randomBytes(count)),
  uuid: () => loadNodeCrypto().randomUUID(),
};
