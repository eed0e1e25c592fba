import type { ValidationProblem } from "../../config/messages/codes.ts";
import { volumesValidationMessages as messages } from "../../config/messages/volumes.ts";

const samples: Readonly<Record<keyof typeof messages, ValidationProblem>> = {
  invalidPath: messages.invalidPath("/data"),
  reservedPath: messages.reservedPath("/var/lib/k0s/volumes", "/var/lib/k0s"),
  invalidImage: messages.invalidImage(),
  pathMissing: messages.pathMissing("/srv/vault", "/var/lib/volumes"),
};

export const volumesSampleProblems: readonly ValidationProblem[] = Object.values(samples);
