import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

export const MISSING_CHART_FILE_HINT =
  "the path is relative to the file that names it; download a chart with `helm pull CHART --repo URL --version VERSION`";

/** Messages about an add-on's timeout, chart file and repository credentials. */
export const addonValidationMessages = {
  inexactNumber: (): ValidationProblem =>
    problem("value", "this value is read as a number that cannot be kept exactly", "put the value in quotes"),
  secretFile: (): ValidationProblem =>
    problem(
      "value",
      "expected a path of the form /etc/corium/secrets/NAME",
      "put the file in secrets/NAME next to the document; NAME has letters, digits, dots, hyphens and underscores",
    ),
  timeoutRange: (): ValidationProblem =>
    problem("value", "the timeout must be between 10s and 6h", "use a duration such as 20m"),
  chartFilePath: (path: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(path)} is not a valid path of a chart file`,
      "start with ./ or ../ and end in .tgz; `helm pull` and `helm package` create such files",
    ),
  chartFileMissing: (path: string): ValidationProblem =>
    problem(
      "missing-file",
      `chart file ${quoteUserText(path)} not found; only a node that already has it can use it`,
      MISSING_CHART_FILE_HINT,
    ),
  unusedLogin: (): ValidationProblem =>
    problem(
      "no-effect",
      "the login is not used, because no add-on's chart comes from this URL",
      "for an oci:// chart, set url to oci://HOST, with exactly the chart's host and port",
    ),
  containerdLogin: (host: string): ValidationProblem =>
    problem(
      "no-effect",
      "helm does not use the login in registries, and pulls this chart without one",
      `add repository: { name: NAME, url: oci://${host}, user: …, passwordFrom: … } to the add-on`,
    ),
  containerdCa: (): ValidationProblem =>
    problem(
      "no-effect",
      "helm does not use the CA in registries to pull this chart",
      "add the CA to trust.certificates",
    ),
  containerdMirrors: (host: string): ValidationProblem =>
    problem(
      "no-effect",
      `helm does not use the mirrors in registries, and pulls this chart from ${quoteUserText(host)}`,
      "name the mirror in chart, or use a chart file",
    ),
  repositoryFile: (): ValidationProblem =>
    problem(
      "unusable",
      "the URL names a file, but Helm appends /index.yaml to it",
      "use the URL of the directory that contains index.yaml",
    ),
  otherKubernetes: (range: string): ValidationProblem =>
    problem(
      "unusable",
      `the chart requires Kubernetes ${quoteUserText(range)}, which excludes the default version of this Corium release`,
      "compare it with `cctl status NODE`, and use a version of the chart that supports the node's Kubernetes",
    ),
  checksumMissing: (): ValidationProblem =>
    problem("missing", "a chart file requires sha256", "get it with sha256sum FILE"),
  versionMissing: (): ValidationProblem =>
    problem("missing", "a chart file requires version", "get it with helm show chart FILE"),
  checksumWithoutFile: (): ValidationProblem =>
    problem(
      "conflict",
      "sha256 is only allowed with a chart file",
      "remove it, or set chart to a path such as ./shop.tgz",
    ),
  registryUrl: (): ValidationProblem =>
    problem("value", "the URL of an OCI registry must have only a host and a port", "use oci://registry.example.net"),
  registryAsRepository: (name: string): ValidationProblem =>
    problem(
      "conflict",
      `repository ${quoteUserText(name)} is an OCI registry`,
      "name the chart as oci://registry/path",
    ),
  loginTwice: (name: string): ValidationProblem =>
    problem(
      "conflict",
      `an earlier add-on already has credentials for repository ${quoteUserText(name)}`,
      "set them once; all add-ons use them",
    ),
  plainLogin: (name: string): ValidationProblem =>
    problem(
      "conflict",
      `the password for repository ${quoteUserText(name)} would be sent unencrypted`,
      "use an https URL, and list a private CA in trust.certificates",
    ),
};
