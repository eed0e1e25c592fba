/**
 * This is the only module that loads @peculiar/x509. It loads on first use, because it accounts for half of the
 * daemon's startup time and a running node needs it only when a client connects.
 *
 * The polyfill must run before the library. Imports do not guarantee that, because Bun and its bundler evaluate
 * CommonJS modules before the surrounding ES modules, but two `require` calls keep their order.
 */
import type * as types from "@peculiar/x509";

let loaded: typeof types | undefined;

/** Loads the X.509 library. Call it while idle to avoid the delay on first use. */
export function loadX509(): typeof types {
  if (loaded === undefined) {
    require("reflect-metadata");
    loaded = require("@peculiar/x509") as typeof types;
    loaded.cryptoProvider.set(crypto);
  }
  return loaded;
}

export const x509: typeof types = new Proxy({} as typeof types, {
  get: (_target, name) => Reflect.get(loadX509(), name) as unknown,
});
