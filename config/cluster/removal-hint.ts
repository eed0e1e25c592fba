/** Ends a hint about a lost member with the commands that remove it from a cluster that has a cluster file. */
export const formatClusterFileRemovalHint = (member: string): string =>
  `with a cluster file, run \`cctl cluster apply -f FILE --replace ${member}\` or \`--remove ${member}\` instead`;
