/** The runtime's settings for the daemon. They are in its systemd unit, because Bun reads them only from the environment. */
export const DAEMON_ENVIRONMENT: Readonly<Record<string, string>> = {
  // These two trigger a collection when the heap has grown by 70%, even on machines with 16 GiB or more, where it would
  // otherwise triple. At 50%, every collection would be a full one and requests would cost 50% more.
  BUN_JSC_smallHeapGrowthFactor: "1.7",
  BUN_JSC_heapGrowthFunctionThresholdInMB: "99999999",
  // The threads of the compiler and the collector end when they are idle, and Bun aborts if the machine has no PID left
  // to start them again. These settings do without those threads.
  BUN_JSC_useConcurrentJIT: "0",
  BUN_JSC_useConcurrentGC: "0",
  BUN_JSC_numberOfGCMarkers: "1",
  BUN_JSC_useWarmUpMarkedBlocks: "0",
};
