/** `./dev secure-boot-keys DIR` creates the keys for `./dev image --secure-boot-keys DIR`. */
import { resolve } from "node:path";
import { BuildError } from "./run.ts";
import { createSecureBootKeys } from "./secure-boot-keys.ts";

const [directory, ...rest] = process.argv.slice(2);
if (directory === undefined || directory.startsWith("-") || rest.length > 0) {
  process.stderr.write("usage: ./dev secure-boot-keys DIR\n\nCreates Secure Boot keys in the new directory DIR.\n");
  process.exit(directory === "--help" ? 0 : 2);
}
try {
  createSecureBootKeys(resolve(directory));
  process.stdout
    .write(`Created Secure Boot keys in ${directory}. Back them up and keep them secret: you need them for every upgrade,
and anyone who has them can unlock a stolen node.
Next: sudo ./dev image --secure-boot-keys ${directory}
`);
} catch (error) {
  if (!(error instanceof BuildError)) throw error;
  process.stderr.write(`secure-boot-keys: ${error.message}\n`);
  process.exitCode = 1;
}
