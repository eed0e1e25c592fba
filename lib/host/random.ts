import { loadCryptoModule } from "../core/builtin.ts";
import type { RandomSource } from "../core/ports.ts";

export const realRandom: RandomSource = {
  bytes: (count) => new Uint8Array(loadCryptoModule().randomBytes(count)),
  uuid: () => loadCryptoModule().randomUUID(),
};
