/**
 * Opens a TLS connection to a node. The node's certificate is compared with the pinned fingerprint before any request
 * data is written, and the request uses that same socket. Hostnames, dates and certificate chains are not checked,
 * because the fingerprint is the node's identity (docs/guides/use-cctl.md).
 */
import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { type TLSSocket, connect } from "node:tls";
import { type AppError, appError, fail } from "../core/app-error.ts";
import { type Result, err, ok } from "../core/result.ts";
import type { Secret } from "../core/secret.ts";
import { fingerprintOfDer } from "../pki/fingerprint.ts";
import { LOCKED_NODE_CERTIFICATE_NAME } from "../pki/unlock-identity.ts";
import { type NodeApiEndpoint, formatNodeAddress } from "../core/node-address.ts";
import { correctConnectError } from "./connect-error.ts";
import {
  type NodeHttpRequest,
  type NodeHttpResponse,
  describeFailure,
  STALLED_CONNECTION_HINT,
  runCall,
} from "./exchange.ts";
import { PROBE_TIMEOUT_MS, SILENCE_LIMIT_MS, waitUntilNodeIsGone } from "./liveness.ts";

export type { NodeHttpRequest, NodeHttpResponse };

export interface NodeConnectOptions {
  readonly address: NodeApiEndpoint;
  /** The name of the node in messages. Defaults to its address. */
  readonly label?: string;
  /**
   * The expected `SHA256:…` fingerprint. It is absent only during enrollment, where the user verifies it before
   * anything is sent.
   */
  readonly fingerprint?: string;
  /** Without this, a locked node is refused, so that its temporary identity is never offered for pinning. */
  readonly acceptsLockedNode?: true;
  readonly credentials?: { readonly certificate: string; readonly key: Secret };
  readonly timeoutMs: number;
  /**
   * A shorter limit for the TCP handshake alone. The node's kernel completes that even while the daemon is busy. The
   * limit does not apply to a host name, because resolving it may take longer.
   */
  readonly tcpTimeoutMs?: number | undefined;
  readonly signal?: AbortSignal;
  /** Is called while a request waits for a node that neither sends data nor accepts a new connection. */
  readonly onSilence?: () => void;
  /** Tells whether a node that was silent has rebooted since the request was sent, or returns undefined if unknown. */
  readonly hasRebooted?: () => Promise<boolean | undefined>;
}

export interface NodeConnection {
  /** The fingerprint of the certificate that the peer presented. */
  readonly fingerprint: string;
  /** The peer's certificate in DER. */
  readonly certificate: Uint8Array;
  /** True if an unpinned peer claims to be a locked node. Anyone can make that claim. */
  readonly isLocked: boolean;
  /** Sends one request and then closes the connection. */
  readonly call: (call: NodeHttpRequest) => Promise<Result<NodeHttpResponse, AppError>>;
  readonly close: () => void;
}

export type OpenNodeConnection = (options: NodeConnectOptions) => Promise<Result<NodeConnection, AppError>>;

/** After this idle time, ten probes follow one second apart. They also reveal a node that has rebooted meanwhile. */
const KEEPALIVE_DELAY_MS = 10_000;

/**
 * Connects to a node and verifies its fingerprint. Error codes are `unreachable`, `wrong-peer`, `locked`,
 * `not-authorised`, `protocol` and `interrupted`.
 */
export async function openNodeConnection(options: NodeConnectOptions): Promise<Result<NodeConnection, AppError>> {
  const { address, credentials } = options;
  if (options.signal?.aborted === true) return fail("interrupted", "interrupted");
  const where = options.label ?? formatNodeAddress(address);
  const opened = Promise.withResolvers<Result<NodeConnection, AppError>>();
  const socket = connect({
    host: address.host,
    port: address.port,
    ...(isIP(address.host) === 0 ? { servername: address.host } : {}),
    ...(credentials === undefined ? {} : { cert: credentials.certificate, key: credentials.key.reveal() }),
    ALPNProtocols: ["http/1.1"],
    minVersion: "TLSv1.3",
    // The certificate chain is irrelevant here. The fingerprint is verified below, before the first write.
    rejectUnauthorized: false,
  });
  const give = (result: Result<NodeConnection, AppError>): void => {
    clearTimeout(timer);
    clearTimeout(tcpTimer);
    options.signal?.removeEventListener("abort", interrupt);
    socket.off("error", onError);
    if (!result.ok) socket.destroy();
    opened.resolve(result);
  };
  const onError = (error: Error): void =>
    void correctConnectError(error, address).then((cause) => give(err(describeFailure(cause, where))));
  const interrupt = (): void => give(fail("interrupted", "interrupted"));
  let isConnected = false;
  const expire = (): void =>
    give(
      fail("unreachable", `${where} did not respond`, {
        hint: isConnected
          ? `it accepted the connection, but the TLS handshake timed out; ${STALLED_CONNECTION_HINT}`
          : "check that the node is powered on and that the address is correct",
      }),
    );
  const timer = setTimeout(expire, options.timeoutMs);
  const tcpTimeoutMs = isIP(address.host) === 0 ? undefined : options.tcpTimeoutMs;
  const tcpTimer = tcpTimeoutMs === undefined ? undefined : setTimeout(expire, tcpTimeoutMs);
  socket.once("connect", () => {
    isConnected = true;
    clearTimeout(tcpTimer);
  });
  options.signal?.addEventListener("abort", interrupt);
  // A late error on an abandoned socket must not crash the program.
  socket.on("error", () => undefined);
  socket.on("error", onError);
  socket.once("secureConnect", () => {
    const peerCertificate = socket.getPeerCertificate(true)?.raw;
    if (peerCertificate === undefined) {
      give(fail("protocol", `${where} did not present a certificate`));
      return;
    }
    const fingerprint = fingerprintOfDer(peerCertificate);
    const isLocked = fingerprint !== options.fingerprint && isLockedNodeCertificate(peerCertificate);
    if (isLocked && (options.acceptsLockedNode !== true || options.fingerprint !== undefined)) {
      give(err(lockedNodeError(where, formatNodeAddress(address))));
      return;
    }
    if (options.fingerprint !== undefined && fingerprint !== options.fingerprint) {
      give(
        fail(
          "wrong-peer",
          `${where} presented a different certificate fingerprint than expected; no request was sent`,
          {
            details: [`expected ${options.fingerprint}`, `got      ${fingerprint}`],
            hint: "if the node was reset or replaced, compare the fingerprint with the one on its console, then enroll it again",
          },
        ),
      );
      return;
    }
    const close = (): void => void socket.destroy();
    socket.setKeepAlive(true, KEEPALIVE_DELAY_MS);
    give(
      ok({
        fingerprint,
        certificate: peerCertificate,
        isLocked,
        call: (call) => callWhileNodeIsAlive(socket, where, call, options),
        close,
      }),
    );
  });
  return opened.promise;
}

async function callWhileNodeIsAlive(
  socket: TLSSocket,
  where: string,
  call: NodeHttpRequest,
  options: NodeConnectOptions,
): Promise<Result<NodeHttpResponse, AppError>> {
  const ended = new AbortController();
  const { signal } = ended;
  const response = runCall(socket, { where, host: formatNodeAddress(options.address) }, call, options.signal).finally(
    () => ended.abort(),
  );
  // A short idle timeout reveals a silent node as quickly as probes would.
  if (call.idleTimeoutMs <= 2 * PROBE_TIMEOUT_MS) return response;
  const gone = await waitUntilNodeIsGone({
    sleep: (ms) => delay(ms, undefined, { signal }).catch(() => undefined),
    signal,
    countReceivedBytes: () => socket.bytesRead,
    onSilence: options.onSilence,
    hasRebooted: options.hasRebooted,
    async probe() {
      const opened = await openNodeConnection({
        ...options,
        timeoutMs: PROBE_TIMEOUT_MS,
        tcpTimeoutMs: undefined,
        signal,
      });
      if (opened.ok) opened.value.close();
      return opened.ok;
    },
  });
  if (gone === undefined) return response;
  socket.destroy();
  if (gone === "rebooted") return fail("unreachable", `${where} rebooted before it responded`);
  return fail("unreachable", `${where} has not responded for ${SILENCE_LIMIT_MS / 60_000} min`, {
    hint: "check the node's power and network",
  });
}

/** `node` is the argument that selects the node on the command line. */
export const lockedNodeError = (label: string, node: string): AppError =>
  appError("locked", `${label} appears to be locked: its TPM did not unlock the encrypted system disk`, {
    hint: `run cctl luks unlock-system ${node}, or enter the recovery key at the node's console`,
  });

function isLockedNodeCertificate(der: Uint8Array): boolean {
  try {
    const { subject, subjectAltName } = new X509Certificate(der);
    const names = [...(subject?.split("\n") ?? []), ...(subjectAltName?.split(", ") ?? [])];
    return ["CN=", "DNS:"].some((prefix) => names.includes(`${prefix}${LOCKED_NODE_CERTIFICATE_NAME}`));
  } catch {
    return false;
  }
}
