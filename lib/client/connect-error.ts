/** Finds out why a TCP connection failed. Bun's sockets report ECONNREFUSED for every cause, even for a machine that is off. */
import { type NodeApiEndpoint, formatNodeAddress } from "../core/node-address.ts";

/** A machine that is up refuses a connection within one round trip. */
const REFUSAL_TIMEOUT_MS = 1_000;

/** Returns the socket's error with its real code. Bun's `fetch` reports that code, so it repeats the attempt. */
export async function correctConnectError(error: Error, address: NodeApiEndpoint): Promise<Error> {
  if (process.versions.bun === undefined || codeOf(error) !== "ECONNREFUSED") return error;
  const where = formatNodeAddress(address);
  // No certificate is trusted, so a server that has started in the meantime gets no request.
  const options = { proxy: false, tls: { checkServerIdentity: () => error } } as const;
  const signal = AbortSignal.timeout(REFUSAL_TIMEOUT_MS);
  const thrown = await fetch(`https://${where}/`, { ...options, signal }).catch((failure: unknown) => failure);
  const code = signal.aborted ? "ETIMEDOUT" : codeOf(thrown);
  if (code !== "ETIMEDOUT" && code !== "EHOSTUNREACH" && code !== "ENETUNREACH") return error;
  return Object.assign(new Error(`connect ${code} ${where}`), { code });
}

const codeOf = (thrown: unknown): unknown => (thrown instanceof Error && "code" in thrown ? thrown.code : undefined);
