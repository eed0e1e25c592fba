/** Starts the API's two listeners: the TLS port and the local Unix socket. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { ConnectionRegistry } from "./connections.ts";
import {
  type ApiListener,
  listenOnSocket,
  listenOnTls,
  listOwnAddresses,
  readSmallFileSync,
  type TlsListenerOptions,
} from "./listener.ts";
import { type ApiAllowlistDependencies, withClientIpAllowlist } from "./address-filter.ts";
import type { ServeOptions } from "./serve-options.ts";

/** Opens the port first, so that a second daemon fails before it can take over the first one's socket. */
export async function startListeners(
  { paths, port, address }: Pick<ServeOptions, "paths" | "port" | "address">,
  tls: Omit<TlsListenerOptions, "port" | "address"> & { readonly connections: ConnectionRegistry },
  reach: Pick<ApiAllowlistDependencies, "wasReKeyed">,
): Promise<Result<{ readonly remote: ApiListener; readonly local: ApiListener }, AppError>> {
  let remote: ApiListener | undefined;
  try {
    const handle = withClientIpAllowlist(tls.handle, {
      ...reach,
      ownAddresses: listOwnAddresses,
      readFileNow: readSmallFileSync,
    });
    remote = await listenOnTls({ ...tls, handle, port, ...(address === undefined ? {} : { address }) });
    return ok({
      remote,
      local: await listenOnSocket({ path: paths.socket, handle: tls.handle, connections: tls.connections }),
    });
  } catch (thrown) {
    await remote?.close();
    const code = thrown instanceof Error && "code" in thrown ? String(thrown.code) : String(thrown);
    if (code === "EADDRINUSE" && remote === undefined) return fail("port", `port ${port} is in use`);
    return fail("listen", `failed to listen on ${remote === undefined ? `port ${port}` : paths.socket} (${code})`);
  }
}
