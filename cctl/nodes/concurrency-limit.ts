/** This stays well below the 256 open files that macOS allows a process by default. */
export const MAX_CONCURRENT_NODES = 128;
