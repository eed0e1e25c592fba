/** Checks, with the guest's block trace, that md gets no request that holds both a flush and data. */
import { expect } from "bun:test";

const COMMITS = 10;
const MD_MAJOR = "9";

/** Syncs files in a directory on an array, and counts the requests with a flush and data that reach any array meanwhile. */
export async function countFlushesWithData(
  run: (script: string) => Promise<string>,
  directory: string,
): Promise<number> {
  const trace = await run(`set -e; mountpoint -q /sys/kernel/tracing || mount -t tracefs none /sys/kernel/tracing
    cd /sys/kernel/tracing; : >trace; echo 1 >events/block/block_bio_queue/enable
    for n in $(seq ${COMMITS}); do echo $n | dd of=${directory}/commit-$n conv=fsync status=none; done
    echo 0 >events/block/block_bio_queue/enable; rm ${directory}/commit-*
    grep -o 'block_bio_queue: ${MD_MAJOR},[0-9]* F[A-Z]* [0-9]* + [0-9]*' trace`);
  const requests = trace.split("\n");
  expect(requests.length).toBeGreaterThanOrEqual(COMMITS);
  return requests.filter((line) => !line.endsWith(" + 0")).length;
}
