// budget: 3000 s
/** This is the only virtual machine that CI runs on every commit, so each further boot slows down every commit. */
import { defineMainJobTests } from "./harness/main-job.ts";

await defineMainJobTests("main-job", "amd64");
