/** The address of a node's API, written as `host`, `host:port`, `[v6]:port` or a bare IPv6 address. */
import { loadNetModule } from "./builtin.ts";
import { type Result, err, ok } from "./result.ts";

export interface NodeApiEndpoint {
  readonly host: string;
  readonly port: number;
}

/** Matches the certificate fingerprint that identifies a node, whatever its address. */
export const FINGERPRINT_PATTERN = /^SHA256:[A-Za-z0-9+/]{43}$/;
export const isFingerprint = (text: string): boolean => FINGERPRINT_PATTERN.test(text);

export function parseNodeAddress(text: string, defaultPort: number): Result<NodeApiEndpoint, string> {
  const bracketed = /^\[([^\]]*:[^\]]*)\](?::(.*))?$/.exec(text);
  if (bracketed !== null) return withPort(bracketed[1] ?? "", bracketed[2], defaultPort, text);
  // With two or more colons and no brackets, the whole text is an IPv6 address, because a port could not be
  // distinguished from its last group.
  if ((text.match(/:/g) ?? []).length > 1) {
    return withPort(text, undefined, defaultPort, text);
  }
  const [host = "", port] = text.split(":");
  return withPort(host, port, defaultPort, text);
}

/** Formats an address for storage and messages. The port is always included, so that each address has one spelling. */
export function formatNodeAddress({ host, port }: NodeApiEndpoint): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

function withPort(
  host: string,
  port: string | undefined,
  defaultPort: number,
  text: string,
): Result<NodeApiEndpoint, string> {
  if (host.includes(":") ? !loadNetModule().isIPv6(host) : !/^[A-Za-z0-9]([\w.-]*[A-Za-z0-9.])?$/.test(host))
    return notAnAddress(text);
  if (port === undefined) return ok({ host: host.toLowerCase(), port: defaultPort });
  if (!/^[0-9]{1,5}$/.test(port) || Number(port) < 1 || Number(port) > 65535) {
    return err(`'${text}' has an invalid port: expected a number from 1 to 65535`);
  }
  return ok({ host: host.toLowerCase(), port: Number(port) });
}

function notAnAddress(text: string): Result<NodeApiEndpoint, string> {
  return err(`'${text}' is not a valid address: expected host, host:port, [v6]:port or a bare IPv6 address`);
}
