/** `./dev secure-boot-keys DIR` creates the keys for `./dev image --secure-boot-keys DIR`. */
import { join, resolve } from "node:path";
import { findOptionRomCaWarning } from "./option-rom-ca.ts";
import { BuildError } from "./run.ts";
import { createSecureBootKeys } from "./secure-boot-keys.ts";

const [directory, ...rest] = process.argv.slice(2);
if (directory === undefined || directory.startsWith("-") || rest.length > 0) {
  process.stderr.write("usage: ./dev secure-boot-keys DIR\n\nCreates Secure Boot keys in the new directory DIR.\n");
  process.exit(directory === "--help" ? 0 : 2);
}
try {
  const path = resolve(directory);
  if (path.startsWith(join(import.meta.dir, "../../")))
    throw new BuildError(
      `${path} is inside the checkout, where the keys could be committed or deleted; name a directory such as ~/corium-keys`,
    );
  createSecureBootKeys(path);
  process.stdout
    .write(`Created Secure Boot keys in ${path}. Back them up and keep them secret: you need them for every upgrade,
and anyone who has them can unlock a stolen node.
${findOptionRomCaWarning(path) ?? ""}
Next: sudo ./dev image --secure-boot-keys ${path}
`);
} catch (error) {
  if (!(error instanceof BuildError)) throw error;
  process.stderr.write(`secure-boot-keys: ${error.message}\n`);
  process.exitCode = 1;
}
