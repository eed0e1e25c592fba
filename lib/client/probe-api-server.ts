/** Requests /readyz from a Kubernetes API server, over the connection that kubectl would open with a kubeconfig. */
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { type Socket, connect as connectTcp, isIP } from "node:net";
import { connect as connectTls } from "node:tls";
import type { ApiServerProbe, ApiServerProbeRequest } from "../core/api-server-probe.ts";
import { type AppError, fail } from "../core/app-error.ts";
import type { NodeApiEndpoint } from "../core/node-address.ts";
import { type Result, ok } from "../core/result.ts";
import { correctConnectError } from "./connect-error.ts";
import { openProxyTunnel, requestHttpStatus } from "./proxy-tunnel.ts";

const DEFAULT_PORTS: Readonly<Record<string, number>> = { "http:": 80, "https:": 443, "socks5:": 1080 };

/** Registers a socket, so that its errors end the probe and it is closed afterwards. */
type TrackSocket = <S extends Socket>(socket: S) => S;

export const probeApiServer: ApiServerProbe = async (request) => {
  const { signal, timeoutMs } = request;
  if (signal.aborted) return fail("interrupted", "interrupted");
  const sockets: Socket[] = [];
  const outcome = Promise.withResolvers<Result<void, AppError>>();
  const onError = (thrown: unknown): void =>
    outcome.resolve(describeFailure(thrown).then((message) => fail("unreachable", message)));
  const interrupt = (): void => outcome.resolve(fail("interrupted", "interrupted"));
  const timer = setTimeout(() => onError(new Error(`no response within ${timeoutMs / 1000} s`)), timeoutMs);
  signal.addEventListener("abort", interrupt);
  const track: TrackSocket = (socket) => {
    sockets.push(socket.on("error", onError));
    return socket;
  };
  requestReadiness(request, track).then(outcome.resolve, onError);
  const result = await outcome.promise;
  clearTimeout(timer);
  signal.removeEventListener("abort", interrupt);
  for (const socket of sockets.toReversed()) socket.destroy();
  return result;
};

async function requestReadiness(request: ApiServerProbeRequest, track: TrackSocket): Promise<Result<void, AppError>> {
  const { identity, token, proxyUrl } = request;
  const server = URL.canParse(request.server) ? new URL(request.server) : undefined;
  if (server?.protocol !== "https:") return fail("kubeconfig", "server is not an https URL");
  const target = endpointOf(server);
  const name = request.tlsServerName ?? target.host;
  const socket = track(
    connectTls({
      ...target,
      ...(proxyUrl === undefined ? {} : { socket: await connectThroughProxy(proxyUrl.reveal(), target, track) }),
      ...serverNameOption(name),
      ...(identity === undefined ? {} : { cert: identity.certificate, key: identity.key.reveal() }),
      ca: request.authority,
      rejectUnauthorized: true,
      // The name is checked below, before the first write, in the same way on every runtime.
      checkServerIdentity: () => undefined,
    }),
  );
  await once(socket, "secureConnect");
  const peer = new X509Certificate(socket.getPeerCertificate().raw);
  if ((isIP(name) === 0 ? peer.checkHost(name, { subject: "never" }) : peer.checkIP(name)) === undefined)
    return fail("kubeconfig", `the API server's certificate is not valid for ${name}`);
  const status = await requestHttpStatus(socket, [
    `GET ${server.pathname.replace(/\/$/, "")}/readyz HTTP/1.1`,
    `Host: ${server.host}`,
    ...(token === undefined ? [] : [`Authorization: Bearer ${token.reveal().trim()}`]),
  ]);
  if (status === 200) return ok(undefined);
  return status === 401 || status === 403
    ? fail("not-authorised", `the API server rejected the credentials (HTTP status ${status})`)
    : fail("kubernetes", `the API server is not ready (HTTP status ${status})`);
}

async function connectThroughProxy(text: string, target: NodeApiEndpoint, track: TrackSocket): Promise<Socket> {
  const proxy = URL.canParse(text) ? new URL(text) : undefined;
  if (proxy === undefined || DEFAULT_PORTS[proxy.protocol] === undefined)
    throw new Error("proxy-url is not an http, https or socks5 URL");
  const endpoint = endpointOf(proxy);
  const isTls = proxy.protocol === "https:";
  const socket = track(isTls ? connectTls({ ...endpoint, ...serverNameOption(endpoint.host) }) : connectTcp(endpoint));
  await once(socket, isTls ? "secureConnect" : "connect");
  await openProxyTunnel(socket, proxy, target);
  return socket;
}

const endpointOf = ({ hostname, port, protocol }: URL): NodeApiEndpoint => ({
  host: hostname.replaceAll(/[[\]]/g, ""),
  port: Number(port === "" ? DEFAULT_PORTS[protocol] : port),
});

/** TLS does not allow an IP address as the server name. */
const serverNameOption = (name: string): { servername?: string } => (isIP(name) === 0 ? { servername: name } : {});

/** An error for a name with several addresses has a code but no message. */
async function describeFailure(thrown: unknown): Promise<string> {
  if (!(thrown instanceof Error)) return String(thrown);
  const { address, port } = thrown as { readonly address?: string; readonly port?: number };
  if (address && port) return (await correctConnectError(thrown, { host: address, port })).message;
  return thrown.message === "" && "code" in thrown ? String(thrown.code) : thrown.message;
}
