import type { Host } from "../core/ports.ts";
import { realClock } from "./clock.ts";
import { realExec } from "./exec.ts";
import { type RealFilesOptions, realFiles } from "./files.ts";
import { realHttp } from "./http.ts";
import { realLargeFiles } from "./large-files.ts";
import { realRandom } from "./random.ts";
import { realSystemd } from "./systemd.ts";

/** The overlay directory in which the initramfs places the changes to the image's /etc. */
const ETC_UPPER = "/run/corium/etc/upper";

export interface RealHostOptions extends Pick<RealFilesOptions, "keptEtc"> {
  /** The `PATH` for child processes. */
  readonly path?: string;
}

export function realHost(options: RealHostOptions = {}): Host {
  const exec = realExec(options.path === undefined ? {} : { path: options.path });
  const files = realFiles(options.keptEtc === undefined ? {} : { keptEtc: options.keptEtc, etcUpper: ETC_UPPER });
  return {
    exec,
    files,
    large: realLargeFiles,
    http: realHttp,
    clock: realClock,
    random: realRandom,
    systemd: realSystemd(exec, files),
  };
}
