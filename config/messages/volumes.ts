import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

const PATH_HINT = "use a directory such as /srv/data/volumes, or omit path to use the data partition";

/** Messages about the `volumes` block. */
export const volumesValidationMessages = {
  invalidPath: (path: string): ValidationProblem =>
    problem(
      "value",
      `expected a directory under /var, /srv, /mnt or /opt, got ${quoteUserText(path)}`,
      "use up to 200 letters, digits and ._-/ without a trailing slash, as in /srv/data/volumes",
    ),
  reservedPath: (path: string, reserved: string): ValidationProblem =>
    problem("value", `${quoteUserText(path)} overlaps ${reserved}, which the system manages and may erase`, PATH_HINT),
  pathMissing: (mountPoint: string, defaultPath: string): ValidationProblem =>
    problem(
      "missing",
      `path is required, because the volumes would be on the system disk and not on ${mountPoint}`,
      `set path to a directory on an array or encrypted volume, or to ${defaultPath} for the system disk`,
    ),
  /** The value is not quoted, because it might contain a password. */
  invalidImage: (): ValidationProblem =>
    problem(
      "value",
      "expected an image name with a tag or a digest",
      "write it like registry.example.net/library/busybox:1.37.0, without https:// or credentials",
    ),
};
