// budget: 3000 s
/** This is the only virtual machine that CI runs on every commit, so each further boot slows down every commit. */
import { defineMainJobTests } from "./harness/main-job.ts";
import { ORDINARY_MINI_PC, setDefaultVmTraits } from "../../sandbox/qemu/traits.ts";

setDefaultVmTraits(ORDINARY_MINI_PC);

await defineMainJobTests("main-job", "amd64");
