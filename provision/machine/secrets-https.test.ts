/** Tests secret sources against a real local HTTPS server, to show which failures are retried and which are not. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { realHttp } from "../../lib/host/http.ts";
import { realRandom } from "../../lib/host/random.ts";
import { formatError } from "../../lib/core/app-error.ts";
import { createLegacyServerCertificate } from "../../test/support/mint-server.ts";
import type { CertificateAndKey } from "../../lib/pki/model.ts";
import { type FakeHost, fakeHost } from "../../test/support/fake-host.ts";
import { resolveSecrets } from "../first-boot/read-inputs.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const DAY_MS = 86_400_000;
const SYNCED = "/run/systemd/timesync/synchronized";
const servers: Bun.Server<undefined>[] = [];
let trusted: CertificateAndKey;
let untrusted: CertificateAndKey;
let future: CertificateAndKey;
let past: CertificateAndKey;

type Handler = (request: Request, count: number) => Response | Promise<Response>;

function serve(handler: Handler, tls = trusted, port = 0): string {
  let count = 0;
  const fetchOne = (request: Request): Response | Promise<Response> => handler(request, ++count);
  const server = Bun.serve({
    port,
    hostname: "127.0.0.1",
    tls: { cert: tls.certificate, key: tls.privateKey },
    fetch: fetchOne,
  });
  servers.push(server);
  return `https://localhost:${server.port}/join-token`;
}

beforeAll(async () => {
  const mint = (nowMs: number) => createLegacyServerCertificate({ hostname: "localhost", nowMs, random: realRandom });
  trusted = await mint(Date.now());
  untrusted = await mint(Date.now());
  future = await mint(Date.now() + 30 * DAY_MS);
  past = await mint(Date.now() - 60 * 365 * DAY_MS);
});
afterAll(() => Promise.all(servers.map((server) => server.stop(true))));

/** Creates a host with a fake clock, so that waits are instant, and real HTTP with a short timeout. */
function createHost(files: Readonly<Record<string, string>> = { [SYNCED]: "" }): FakeHost {
  const trust = [trusted, future, past].map(({ certificate }) => certificate).join("\n");
  return fakeHost({ files, http: (request) => realHttp({ ...request, trust, timeoutMs: 1_500 }) });
}

async function resolve(url: string, options: { waitFor?: string; host?: FakeHost; authFile?: string } = {}) {
  const host = options.host ?? createHost();
  const messages: string[] = [];
  const source = {
    url,
    ...(options.waitFor === undefined ? {} : { waitFor: options.waitFor }),
    ...(options.authFile === undefined ? {} : { authFile: options.authFile }),
  };
  const fromMs = host.clock.monotonicMs();
  const result = await resolveSecrets(host, [{ path: "join.tokenFrom", source }], {
    report: (message) => void messages.push(message),
  });
  return {
    value: result.ok ? result.value.get("join.tokenFrom")?.reveal() : undefined,
    error: result.ok ? "" : formatError(result.error),
    messages,
    waitedMs: host.clock.monotonicMs() - fromMs,
  };
}

/** Responds with `first` to the first two requests and with the token after that. */
const succeedOnThirdRequest =
  (first: Handler): Handler =>
  (request, count) =>
    count > 2 ? new Response("H4sIAAAA\n") : first(request, count);

describe("temporary failures are retried and reported", () => {
  for (const status of [404, 408, 425, 429, 502, 503, 504]) {
    test(`retries on status ${status}`, async () => {
      const url = serve(succeedOnThirdRequest(() => new Response("not yet", { status })));
      const { value, messages, waitedMs } = await resolve(url, { waitFor: "10m" });
      expect(value).toBe("H4sIAAAA");
      expect(messages[0]).toBe(`waiting up to 10m for join.tokenFrom: ${url} responded with HTTP status ${status}`);
      // The two retries wait 2 s and 4 s.
      expect(waitedMs).toBe(6_000);
    });
  }

  test("retries on blank content, because the file may exist before it is filled", async () => {
    const { value, messages } = await resolve(serve(succeedOnThirdRequest(() => new Response(" \n"))), {
      waitFor: "10m",
    });
    expect(value).toBe("H4sIAAAA");
    expect(messages[0]).toContain("is empty");
  });

  test("retries on a refused connection, because the first controller may still be booting", async () => {
    const probe = Bun.serve({ port: 0, hostname: "127.0.0.1", fetch: () => new Response() });
    const port = probe.port ?? 0;
    await probe.stop(true);
    const host = createHost();
    let tries = 0;
    const counting = {
      ...host,
      http: (request: Parameters<typeof host.http>[0]) => {
        if (++tries === 3) serve(() => new Response("H4sIAAAA"), trusted, port);
        return host.http(request);
      },
    };
    const { value, messages } = await resolve(`https://localhost:${port}/t`, { waitFor: "10m", host: counting });
    expect(value).toBe("H4sIAAAA");
    expect(messages[0]).toContain("refused the connection");
  });

  test("retries if the server accepts the connection but does not respond", async () => {
    const slow: Handler = async () => {
      await Bun.sleep(4_000);
      return new Response("late");
    };
    const { value, messages } = await resolve(serve(succeedOnThirdRequest(slow)), { waitFor: "10m" });
    expect(value).toBe("H4sIAAAA");
    expect(messages[0]).toContain("timed out");
  });

  test("retries a name that does not resolve until waitFor expires", async () => {
    // The resolver rejects a label of more than 63 characters itself, so no DNS query leaves this machine.
    const name = `${"n".repeat(64)}.invalid`;
    const { value, error, messages, waitedMs } = await resolve(`https://${name}/t`, { waitFor: "1m" });
    expect(value).toBeUndefined();
    expect(messages[0]).toContain(name);
    expect(waitedMs).toBe(60_000);
    expect(error).toContain("failed to fetch the secret for join.tokenFrom");
  });

  test("retries on a certificate that is not valid yet while the clock is not synchronised", async () => {
    const host = createHost({});
    const url = serve(() => new Response("H4sIAAAA"), future);
    const waiting = await resolve(url, { waitFor: "1m", host });
    expect(waiting.waitedMs).toBe(60_000);
    expect(waiting.messages[0]).toContain("is not valid yet");
    // With a synchronised clock the certificate error is final.
    expect((await resolve(url, { waitFor: "1m" })).waitedMs).toBe(0);
  });
});

describe("permanent failures are reported at once, regardless of waitFor", () => {
  for (const status of [400, 401, 403, 405, 410, 418, 500]) {
    test(`fails on status ${status}`, async () => {
      const { value, error, waitedMs } = await resolve(
        serve(() => new Response("no", { status })),
        { waitFor: "1h" },
      );
      expect({ value, waitedMs }).toEqual({ value: undefined, waitedMs: 0 });
      expect(error).toContain(`responded with HTTP status ${status}`);
    });
  }

  test("fails on an untrusted or expired certificate", async () => {
    for (const [pair, expectedReason] of [
      [untrusted, "is not trusted"],
      [past, "has expired"],
    ] as const) {
      const { value, error, waitedMs } = await resolve(
        serve(() => new Response("x"), pair),
        { waitFor: "1h" },
      );
      expect({ value, waitedMs }).toEqual({ value: undefined, waitedMs: 0 });
      expect(error).toContain(expectedReason);
    }
  });

  test("fails on a certificate for another name", async () => {
    const url = serve(() => new Response("x")).replace("localhost", "127.0.0.1");
    const { value, error, waitedMs } = await resolve(url, { waitFor: "1h" });
    expect({ value, waitedMs }).toEqual({ value: undefined, waitedMs: 0 });
    expect(error).toContain("is not trusted");
  });

  test("fails on a redirect to http", async () => {
    const { error, waitedMs } = await resolve(
      serve(() => Response.redirect("http://localhost:1/t", 302)),
      {
        waitFor: "1h",
      },
    );
    expect(waitedMs).toBe(0);
    expect(error).toContain("is not an https URL");
  });
});

test("makes a single attempt without waitFor", async () => {
  const url = serve(succeedOnThirdRequest(() => new Response("not yet", { status: 503 })));
  const { value, messages } = await resolve(url);
  expect({ value, messages }).toEqual({ value: undefined, messages: [] });
});

test("sends the bearer token to the named server but not to a redirect target", async () => {
  const seen: (string | null)[] = [];
  const redirectTarget = serve((request) => {
    seen.push(request.headers.get("authorization"));
    return new Response("H4sIAAAA");
  });
  const origin = serve((request) => {
    seen.push(request.headers.get("authorization"));
    return Response.redirect(redirectTarget, 307);
  });
  const host = createHost({ [SYNCED]: "", "/etc/corium/auth": "s3cret-bearer\n" });
  const { value, messages } = await resolve(origin, { waitFor: "1m", host, authFile: "/etc/corium/auth" });
  expect(value).toBe("H4sIAAAA");
  expect(seen).toEqual(["Bearer s3cret-bearer", null]);
  expect(messages.join("\n")).not.toContain("s3cret");
});

test("four nodes that poll concurrently each report the wait and then get the secret", async () => {
  // All four nodes have made a request by then, and the hour of waiting is instant on the fake clock.
  const url = serve((_, count) => (count > 12 ? new Response("H4sIAAAA") : new Response("", { status: 404 })));
  const joining = Array.from({ length: 4 }, () => resolve(url, { waitFor: "1h" }));
  for (const { value, messages } of await Promise.all(joining)) {
    expect(value).toBe("H4sIAAAA");
    expect(messages[0]).toStartWith("waiting up to 1h for join.tokenFrom: ");
  }
});
