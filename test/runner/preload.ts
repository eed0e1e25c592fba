/** Bun loads this before each test file (bunfig.toml). Without it fast-check takes its seed from the clock. */
import fc from "fast-check";
import { DEFAULT_SEED, givenSeed } from "../support/seed.ts";

fc.configureGlobal({ seed: givenSeed() ?? DEFAULT_SEED });
