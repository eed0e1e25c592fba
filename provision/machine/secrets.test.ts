import { describe, expect, test } from "bun:test";
import { appError, formatError } from "../../lib/core/app-error.ts";
import { err, ok } from "../../lib/core/result.ts";
import { makeDocument } from "../../test/support/document-fixture.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { resolveSecrets } from "../first-boot/read-inputs.ts";
import {
  secretRetryBackoffMs,
  isUrlBehindOverlay,
  classifySecretHttpError,
  classifySecretResponse,
  toSecretFetchAttempt,
} from "./secrets.ts";

describe("classifying an attempt to fetch a secret", () => {
  test("retries temporary failures and no others", () => {
    for (const status of [404, 408, 425, 429, 502, 503, 504])
      expect(classifySecretResponse(status, "", "u").kind).toBe("later");
    for (const status of [400, 401, 403, 405, 410, 500])
      expect(classifySecretResponse(status, "", "u").kind).toBe("never");
    for (const code of ["dns", "refused", "timeout"] as const)
      expect(classifySecretHttpError(appError(code, "x"), "u", true).kind).toBe("later");
    for (const code of ["tls", "too-large", "redirect"] as const)
      expect(classifySecretHttpError(appError(code, "x"), "u", false).kind).toBe("never");
    expect(toSecretFetchAttempt(" \n", "u").kind).toBe("later");
    expect(toSecretFetchAttempt("token\n", "u")).toEqual({ kind: "value", text: "token" });
  });

  test("retries a certificate that is not valid yet only while the clock is unsynchronised", () => {
    const error = appError("tls-not-yet-valid", "x");
    expect(classifySecretHttpError(error, "u", false).kind).toBe("later");
    expect(classifySecretHttpError(error, "u", true).kind).toBe("never");
  });

  test("backs off from 2 s, doubling up to 32 s", () => {
    expect([0, 1, 2, 3, 4, 5, 50].map(secretRetryBackoffMs)).toEqual([
      2000, 4000, 8000, 16_000, 32_000, 32_000, 32_000,
    ]);
  });

  test("treats a URL as behind the overlay only if all its addresses are routed into the tunnel", () => {
    const document = makeDocument({
      wireguard: [
        {
          name: "wg0",
          address: ["10.10.0.2/24"],
          nodeAddress: false,
          generateKey: true,
          peers: [{ publicKey: "k", allowedIPs: ["10.10.0.0/24", "10.20.0.0/16", "0.0.0.0/0"] }],
        },
      ],
    });
    expect(isUrlBehindOverlay("https://10.20.1.1/token", document)).toBe(true);
    expect(isUrlBehindOverlay("https://192.0.2.1/token", document)).toBe(false);
    expect(isUrlBehindOverlay("https://vault.example/token", document)).toBe(false);
    const named = (...addresses: string[]) =>
      isUrlBehindOverlay("https://vault.example/token", document, [{ name: "vault.example", addresses }]);
    expect([named("10.20.1.1"), named("10.20.1.1", "192.0.2.1"), named("192.0.2.1"), named()]).toEqual([
      true,
      false,
      false,
      false,
    ]);
  });
});

describe("resolving secrets", () => {
  const field = (path: string, source: object) => ({ path, source });

  test("waits for a file that appears late and reports the wait", async () => {
    const host = fakeHost();
    const messages: string[] = [];
    const resolving = resolveSecrets(host, [field("join.tokenFrom", { file: "/etc/corium/token", waitFor: "5m" })], {
      report: (message) => {
        messages.push(message);
        if (messages.length === 3) host.put("/etc/corium/token", "abc\n");
      },
    });
    const result = await resolving;
    expect(result.ok ? result.value.get("join.tokenFrom")?.reveal() : "").toBe("abc");
    expect(messages[0]).toContain("waiting up to 5m for join.tokenFrom: /etc/corium/token does not exist");
  });

  test("notices a file at once, however long it has waited", async () => {
    const host = fakeHost();
    const arrivalMs = host.clock.monotonicMs() + 100_000;
    const sleep: typeof host.clock.sleep = async (ms, signal) => {
      await host.clock.sleep(ms, signal);
      if (host.clock.monotonicMs() >= arrivalMs) host.put("/token", "abc\n");
    };
    const fields = [field("join.tokenFrom", { file: "/token", waitFor: "1h" })];
    const result = await resolveSecrets({ ...host, clock: { ...host.clock, sleep } }, fields, { report: () => {} });
    expect([result.ok, host.clock.monotonicMs()]).toEqual([true, arrivalMs]);
  });

  test("explains how to supply a secret that is awaited or missing", async () => {
    const host = fakeHost();
    const messages: string[] = [];
    const report = (message: string): void => void messages.push(message);
    const file = "/etc/corium/secrets/join-token";
    const result = await resolveSecrets(host, [field("join.tokenFrom", { file, waitFor: "1s" })], { report });
    expect(messages[0]).toBe(
      `waiting up to 1s for join.tokenFrom: ${file} does not exist; upload the secret with \`cctl apply NODE --secret join-token=FILE\``,
    );
    expect(result.ok ? "" : formatError(result.error)).toContain(
      "\n  hint: upload the secret with `cctl apply NODE --secret join-token=",
    );
    const both = [field("a", { file }), field("ha.authPassFrom", { file: "/etc/corium/secrets/vrrp" })];
    const missed = await resolveSecrets(host, both, { report });
    expect(missed.ok ? "" : formatError(missed.error)).toContain("--secret vrrp=FILE");
    // `--secret` cannot supply a file outside the secrets directory.
    const elsewhere = await resolveSecrets(host, [field("a", { file: "/srv/token" })], { report });
    expect(elsewhere.ok ? "" : formatError(elsewhere.error)).not.toContain("--secret");
  });

  test("makes one attempt without waitFor, and stops at the limit with it", async () => {
    const once = fakeHost();
    expect((await resolveSecrets(once, [field("a", { file: "/x" })], { report: () => {} })).ok).toBe(false);
    const limited = fakeHost();
    const beforeMs = limited.clock.monotonicMs();
    expect((await resolveSecrets(limited, [field("a", { file: "/x", waitFor: "90s" })], { report: () => {} })).ok).toBe(
      false,
    );
    expect(limited.clock.monotonicMs() - beforeMs).toBe(90_000);
  });

  test("falls back to a token that was fetched earlier, but prefers a new one from the source", async () => {
    const host = fakeHost({ files: { "/etc/k0s/join-token": "stored\n" } });
    const join = {
      path: "join.tokenFrom",
      source: { file: "/token", waitFor: "1h" },
      fallbackFile: "/etc/k0s/join-token",
    };
    const get = async (): Promise<string | undefined> => {
      const result = await resolveSecrets(host, [join], { report: () => {} });
      return result.ok ? result.value.get("join.tokenFrom")?.reveal() : undefined;
    };
    const beforeMs = host.clock.monotonicMs();
    expect(await get()).toBe("stored");
    expect(host.clock.monotonicMs()).toBe(beforeMs);
    host.put("/token", "fresh\n");
    expect(await get()).toBe("fresh");
  });

  test("does not retry on 401, and names every failing field without revealing a secret", async () => {
    const host = fakeHost({ files: { "/auth": "bearer-secret\n" } });
    let sentBearer = "";
    host.setHttp(async ({ bearer }) => {
      sentBearer = bearer?.reveal() ?? "";
      return ok({ status: 401, body: new TextEncoder().encode("bearer-secret"), url: "" });
    });
    const fields = [
      field("join.tokenFrom", { url: "https://v.example/t?key=s3cret", authFile: "/auth", waitFor: "1h" }),
      field("ha.authPassFrom", { file: "/nope" }),
    ];
    const result = await resolveSecrets(host, fields, { report: () => {} });
    expect(sentBearer).toBe("bearer-secret");
    const text = JSON.stringify(result);
    expect(text).toContain("join.tokenFrom");
    expect(text).toContain("ha.authPassFrom");
    expect(text).not.toContain("bearer-secret");
    expect(text).not.toContain("s3cret");
  });

  test("trusts the site's CA certificates from the installation for a secret's server", async () => {
    const host = fakeHost({ files: { "/etc/corium/site-ca.pem": "PEM of the site" } });
    const trusted: (string | undefined)[] = [];
    host.setHttp(async ({ trust }) => {
      trusted.push(trust);
      return ok({ status: 200, body: new TextEncoder().encode("t\n"), url: "" });
    });
    const get = () => resolveSecrets(host, [field("a", { url: "https://v/" })], { report: () => {} });
    await get();
    await host.files.remove("/etc/corium/site-ca.pem");
    await get();
    expect(trusted).toEqual(["PEM of the site", undefined]);
  });

  test("retries a refused connection until the server is up", async () => {
    const host = fakeHost();
    let tries = 0;
    host.setHttp(async () =>
      ++tries < 4
        ? err(appError("refused", "connection refused"))
        : ok({ status: 200, body: new TextEncoder().encode("t\n"), url: "" }),
    );
    const result = await resolveSecrets(host, [field("a", { url: "https://v/", waitFor: "1m" })], { report: () => {} });
    expect(result.ok ? result.value.get("a")?.reveal() : "").toBe("t");
  });
});
