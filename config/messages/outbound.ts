import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

/**
 * Messages about invalid trust, proxy and registry settings. They never quote a URL, because it might contain a
 * password.
 */
export const outboundMessages = {
  privateKey: (): ValidationProblem =>
    problem(
      "compromised",
      "a private key stands among the certificates: treat it as compromised",
      "make a new one, and put only its certificate here",
    ),
  noCertificate: (): ValidationProblem =>
    problem("value", "wanted PEM certificates, got none", "the text itself from BEGIN to END, not the name of a file"),
  passwordInUrl: (): ValidationProblem =>
    problem(
      "value",
      "a user or password in an address would be shown wherever the address is",
      "take it out, and give it as user with password or passwordFrom",
    ),
  proxyUrl: (): ValidationProblem =>
    problem("value", "wanted the http or https address of a proxy, without a path", "http://proxy.example.net:3128"),
  mirrorUrl: (): ValidationProblem =>
    problem("value", "wanted the https or http address of a mirror, without a query", "https://mirror.example.net"),
  exception: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is no name, address or range`,
      "one in each entry, without port or star: example.net, .example.net, 192.0.2.7 or 192.0.2.0/24",
    ),
  registryHost: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not the host of a registry`,
      "what stands before the first slash in the name of an image: docker.io, registry.example.net:5000",
    ),
  user: (): ValidationProblem =>
    problem("value", "wanted one line of at most 255 characters without a colon", "the password has its own field"),
  longPassword: (most: number): ValidationProblem =>
    problem("value", `wanted at most ${most} characters`, "give the password alone, not a file that holds it"),
  userMissing: (): ValidationProblem => problem("missing", "a password needs a user", "give user too"),
  proxyMissing: (): ValidationProblem =>
    problem("missing", "one of http and https is required", "registries and most else are reached by https"),
  duplicateHost: (host: string): ValidationProblem =>
    problem("conflict", `a second entry for ${quoteUserText(host)}`, "put what both say into one"),
  plainMirror: (host: string): ValidationProblem =>
    problem(
      "conflict",
      `the password of ${quoteUserText(host)} would go there unencrypted`,
      "reach this mirror by https",
    ),
};
