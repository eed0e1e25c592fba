import { validationProblem, quoteUserText, type ValidationProblem } from "./codes.ts";

/**
 * Messages about invalid trust, proxy and registry settings. They never quote a URL, because it might contain a
 * password.
 */
export const proxyRegistryTrustMessages = {
  privateKey: (): ValidationProblem =>
    validationProblem(
      "compromised",
      "the certificates include a private key: treat it as compromised",
      "generate a new key, and put only its certificate here",
    ),
  noCertificate: (): ValidationProblem =>
    validationProblem(
      "value",
      "expected PEM certificates, got none",
      "paste the certificates from BEGIN to END, not a file name",
    ),
  passwordInUrl: (): ValidationProblem =>
    validationProblem(
      "value",
      "the URL must not contain a user or password, which would be exposed wherever the URL is shown",
      "remove them from the URL, and set user with password or passwordFrom",
    ),
  proxyUrl: (): ValidationProblem =>
    validationProblem(
      "value",
      "expected the http or https URL of a proxy, without a path",
      "e.g. http://proxy.example.net:3128",
    ),
  mirrorUrl: (): ValidationProblem =>
    validationProblem(
      "value",
      "expected the https or http URL of a mirror, without a query",
      "e.g. https://mirror.example.net",
    ),
  exception: (text: string): ValidationProblem =>
    validationProblem(
      "value",
      `${quoteUserText(text)} is not a host name, IP address or range`,
      "use one per entry, without port or wildcard: example.net, .example.net, 192.0.2.7 or 192.0.2.0/24",
    ),
  registryHost: (text: string): ValidationProblem =>
    validationProblem(
      "value",
      `${quoteUserText(text)} is not a valid registry host`,
      "use the part of the image name before the first slash, e.g. docker.io or registry.example.net:5000",
    ),
  user: (): ValidationProblem =>
    validationProblem(
      "value",
      "the user name must be one line of at most 255 characters, without a colon",
      "put the password in its own field",
    ),
  longPassword: (most: number): ValidationProblem =>
    validationProblem(
      "value",
      `the password must be at most ${most} characters long`,
      "use only the password, not the whole file that contains it",
    ),
  userMissing: (): ValidationProblem =>
    validationProblem("missing", "a password is set, but user is missing", "set user too"),
  proxyMissing: (): ValidationProblem =>
    validationProblem(
      "missing",
      "at least one of http and https is required",
      "registries and most other services use https",
    ),
  duplicateHost: (host: string): ValidationProblem =>
    validationProblem("conflict", `duplicate entry for registry ${quoteUserText(host)}`, "merge the two entries"),
  plainMirror: (host: string): ValidationProblem =>
    validationProblem(
      "conflict",
      `the password for ${quoteUserText(host)} would be sent unencrypted`,
      "use an https URL for this mirror",
    ),
};
