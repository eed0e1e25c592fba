// budget: 5400 s
// needs: arm64 tools
/** The main job on an arm64 machine with UEFI. The budget includes the first build of the image in an emulator. */
import { defineMainJobTests } from "./harness/main-job.ts";

await defineMainJobTests("arm64", "arm64");
